/** Sends the changes of a tree over WebDAV, and checks the status of each answer. */

import { request } from 'node:http'
import { ApiError, type ErrorCode, errorCodeHeader } from '@quorate/client/api'
import type { Cluster } from './cluster.ts'
import { demandNow, type World } from './world.ts'

type Headers = Readonly<Record<string, string>>

/** With a fixed time, a PUT that is sent again stores the same file, and adds no version to the history. */
const FIXED_TIME = { 'x-oc-mtime': '1700000000' }
const TIMEOUT_MS = 300_000

/** By owner. A cluster serves several sequences, which share its tokens. */
const tokens = new WeakMap<Cluster, Map<string | undefined, string>>()

const authorizationOf = (token: string): Headers => ({ authorization: `Basic ${btoa(`model:${token}`)}` })

/** Returns a valid token for a tree. An earlier token may have ended with its owner or its cluster. */
export function tokenFor(world: World, owner: string | undefined): Promise<string> {
  const { cluster } = world
  const known = tokens.getOrInsert(cluster, new Map())
  async function isValid(token: string): Promise<boolean> {
    const init = { method: 'OPTIONS', headers: authorizationOf(token), signal: AbortSignal.timeout(TIMEOUT_MS) }
    const response = await fetch(`${cluster.running[0]!.daemon.api}/dav/`, init)
    await response.text()
    return response.ok
  }
  return world.eventually(async () => {
    if (!known.has(owner) || !(await isValid(known.get(owner)!)))
      known.set(owner, (await cluster.client().tokenCreate({ role: 'pin', ...(owner && { owner }) })).token)
    return known.get(owner)!
  })
}

/** The WebDAV client of one change. */
export class Dav {
  /** Whether the change was sent again, because a fault has left its outcome open. */
  isRepeated = false
  #hasSent = false
  readonly #cluster: Cluster
  readonly #at: string | undefined
  readonly #authorization: Headers

  constructor(cluster: Cluster, at: string | undefined, token: string) {
    this.#cluster = cluster
    this.#at = at
    this.#authorization = authorizationOf(token)
  }

  url(path: string): string {
    return `${this.#cluster.peer(this.#at, this.#cluster.running).daemon.api}/dav${path}`
  }

  async etag(path: string): Promise<string> {
    return (await this.#fetch('HEAD', path, [])).headers.get('etag') ?? ''
  }

  /** Sends the change, whose answer must have the status `expected`. */
  async send(method: string, path: string, expected: number, headers: Headers = {}, body?: Buffer): Promise<void> {
    this.isRepeated = this.#hasSent
    this.#hasSent = true
    // The first request may have succeeded. The checks after the step show whether it has.
    const allowed = [expected, ...(this.isRepeated && expected < 300 ? [201, 204, 404, 405, 412] : [])]
    const { status } = await this.#fetch(method, path, allowed, { ...headers, ...(body && FIXED_TIME) }, body)
    demandNow(allowed.includes(status), 'wrong-status', `${method} ${path} has the status ${status}, not ${expected}`)
  }

  /** Sends the first half of a PUT and hangs up. It resolves when the peer has closed the connection too. */
  async cut(path: string, body: Buffer, hasLength: boolean): Promise<void> {
    const headers = { ...this.#authorization, ...(hasLength && { 'content-length': body.length }) }
    const sent = request(this.url(path), { method: 'PUT', headers, agent: false, timeout: TIMEOUT_MS })
    let status: number | undefined
    sent.on('response', (response) => {
      status = response.resume().statusCode
    })
    sent.on('timeout', () => sent.destroy()).on('error', () => undefined)
    sent.write(body.subarray(0, Math.floor(body.length / 2)), () => sent.socket?.end())
    await new Promise((resolve) => sent.once('close', resolve))
    demandNow(status === undefined || status >= 400, 'wrong-status', `half a PUT of ${path} has the status ${status}`)
  }

  /** @throws {ApiError} as the REST client would, unless the status is a success or `allowed` */
  async #fetch(method: string, path: string, allowed: readonly number[], headers: Headers = {}, body?: Buffer) {
    const response = await fetch(this.url(path), {
      method,
      headers: { ...this.#authorization, ...headers },
      body: body === undefined ? null : new Uint8Array(body),
      signal: AbortSignal.timeout(TIMEOUT_MS)
    })
    const [text, { status }] = [await response.text(), response]
    if (response.ok || allowed.includes(status)) return response
    const code = response.headers.get(errorCodeHeader) as ErrorCode
    const message = `${method} ${path} has the status ${status}: ${text.trim()}`
    demandNow(status === 507 || (code !== 'over-quota' && code !== 'disk-full'), 'wrong-status', message)
    throw new ApiError(code, message, { status })
  }
}
