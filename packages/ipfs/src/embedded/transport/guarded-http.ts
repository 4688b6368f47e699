/**
 * Sends HTTP requests to gateways and delegated routers, and applies `AddressGuard` to each connection. It uses
 * `node:http`, because `fetch` does not expose the IP address that it connects to.
 */

import { Agent, type IncomingMessage, request } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import { readUpTo } from '@quorate/base'
import type { AddressGuard, Trust } from './address-guard.ts'
import { socketHost, type WebAddress } from './web-address.ts'

const MAX_REDIRECTS = 3
const REDIRECTS = [301, 302, 303, 307, 308]
/** A request fails if nothing is received for this time. */
const IDLE_TIMEOUT_MS = 15_000

/** A server's response is unusable. The error message never contains text from that server. */
export class BadAnswerError extends Error {
  static override readonly name = 'BadAnswerError'
  override readonly name = 'BadAnswerError'
  readonly code = 'bad-answer'
  /** The HTTP status code, if the status is what made the response unusable. */
  status: number | undefined
}

export interface HttpRequest extends WebAddress {
  readonly trust: Trust
  readonly headers: Readonly<Record<string, string>>
  /** The request body. The method is PUT if there is a body, and GET otherwise. */
  readonly body?: Uint8Array
  readonly signal: AbortSignal
}

export class GuardedHttp {
  readonly #guard: AddressGuard
  /**
   * One agent for each trust level and protocol. Trust levels must not share an agent, because an agent reuses open
   * connections without checking their address again.
   */
  readonly #agents = new Map<string, Agent>()

  constructor(guard: AddressGuard) {
    this.#guard = guard
  }

  close(): void {
    for (const agent of this.#agents.values()) agent.destroy()
  }

  /**
   * Sends a request and follows redirects. A redirect to another server gets the lowest trust level, `stranger`.
   *
   * @returns a successful response, which the caller must read or destroy, or undefined for status 404
   * @throws {BadAnswerError} for any other status
   */
  async send(first: HttpRequest): Promise<IncomingMessage | undefined> {
    let next = first
    for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
      const response = await this.#sendOne(next)
      const { statusCode = 0, headers } = response
      if (statusCode >= 200 && statusCode < 300) return response
      response.destroy()
      if (statusCode === 404) return undefined
      const url = REDIRECTS.includes(statusCode) && headers.location ? URL.parse(headers.location, next.url.href) : null
      if (url === null || !/^https?:$/.test(url.protocol))
        throw Object.assign(new BadAnswerError(`answered with status ${statusCode}`), { status: statusCode })
      next =
        url.origin === next.url.origin ? { ...next, url } : { ...next, url, trust: 'stranger', servername: undefined }
    }
    throw new BadAnswerError(`redirected more than ${MAX_REDIRECTS} times`)
  }

  #sendOne({ url, servername, trust, headers, body, signal }: HttpRequest): Promise<IncomingMessage> {
    signal.throwIfAborted()
    const isSecure = url.protocol === 'https:'
    const key = `${trust} ${url.protocol}`
    const agent = this.#agents.get(key) ?? new (isSecure ? HttpsAgent : Agent)({ keepAlive: true, timeout: 5000 })
    this.#agents.set(key, agent)
    const outgoing = (isSecure ? httpsRequest : request)(url, {
      method: body === undefined ? 'GET' : 'PUT',
      headers: { ...headers, ...(servername && { host: servername }) },
      lookup: this.#guard.lookupFor(socketHost(url), trust),
      timeout: IDLE_TIMEOUT_MS,
      agent,
      signal
    })
    return new Promise((resolve, reject) => {
      outgoing.on('timeout', () => outgoing.destroy(new BadAnswerError('did not answer in time')))
      // The request can close without a response or an error, for example after status 101.
      outgoing.on('close', () => reject(new BadAnswerError('closed the connection')))
      outgoing.on('error', reject).on('response', resolve).end(body)
    })
  }
}

/**
 * Reads the whole body of a response.
 *
 * @throws {BadAnswerError} as soon as the body exceeds `maxBytes`
 */
export async function readBody(response: IncomingMessage, maxBytes: number): Promise<Uint8Array> {
  const body = await readUpTo(response, maxBytes)
  if (body === undefined) throw new BadAnswerError(`sent more than ${maxBytes} bytes`)
  // The bytes are copied, because a small `Buffer` shares its memory with other buffers and so could not be transferred
  // to another thread.
  return new Uint8Array(body)
}
