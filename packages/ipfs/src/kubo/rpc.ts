/**
 * Calls to the RPC API of Kubo (https://docs.ipfs.tech/reference/kubo/rpc/), made by `kubo-connector.ts`.
 *
 * They use `node:http`, because `fetch` has no trailers, and Kubo reports an error that comes after the first byte in the trailer `X-Stream-Error`.
 * Without it, `cat` of a file with a missing block looks like a shorter file. `fetch` also gives up when no header comes for five
 * minutes, has no Unix sockets, and costs memory of its own.
 */

import { randomUUID } from 'node:crypto'
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import { ipfsDeadline } from '../deadline.ts'
import { IpfsRequestError, IpfsTimeoutError, IpfsUnavailableError } from '../errors.ts'
import type { Breaker } from './breaker.ts'
import type { Endpoint } from './endpoint.ts'

/** Must exceed `concurrent_pins` plus all other concurrent calls, because each pin uses a connection until it is complete. */
const MAX_SOCKETS = 256
const MAX_ERROR_BYTES = 64 * 1024
/** Maximum size of one line of a response. Most have about 100 bytes, but `swarm/peers` returns all peers in one line. */
const MAX_LINE_BYTES = 4 * 1024 * 1024
/** Long and random, so that it occurs in no file. */
const BOUNDARY = `quorate-${randomUUID()}`
const PART_HEADER = Buffer.from(
  `--${BOUNDARY}\r\nContent-Disposition: form-data; name="file"; filename="file"\r\nContent-Type: application/octet-stream\r\n\r\n`
)
const PART_END = Buffer.from(`\r\n--${BOUNDARY}--\r\n`)

export interface KuboCall {
  readonly args?: readonly string[] | undefined
  readonly params?: Readonly<Record<string, string>> | undefined
  readonly signal?: AbortSignal | undefined
  /** The content of the only file in the request. */
  readonly file?: Uint8Array | undefined
  /** The call fails if nothing is received for this time. 0 or absent: no limit. */
  readonly idleTimeoutMs?: number | undefined
  /** The call fails if it takes longer than this. 0 or absent: no limit. */
  readonly timeoutMs?: number | undefined
}

export class KuboRpc {
  readonly #endpoint: Endpoint
  readonly #breaker: Breaker
  readonly #agent: Agent
  /** Including those that wait for a connection. */
  readonly #running = new Set<ClientRequest>()
  #isClosed = false

  constructor(endpoint: Endpoint, breaker: Breaker) {
    this.#endpoint = endpoint
    this.#breaker = breaker
    const options = { keepAlive: true, maxSockets: MAX_SOCKETS }
    this.#agent = endpoint.secure ? new HttpsAgent(options) : new Agent(options)
  }

  /** Aborts all running calls. */
  close(): void {
    this.#isClosed = true
    for (const outgoing of this.#running) outgoing.destroy(new Error('the connector stops'))
    this.#agent.destroy()
  }

  /** Returns the only object of a response, or the first one. */
  async object(command: string, call: KuboCall = {}): Promise<Readonly<Record<string, unknown>>> {
    for await (const value of this.lines(command, call)) {
      if (typeof value === 'object' && value !== null) return value as Record<string, unknown>
    }
    throw new IpfsRequestError(`Kubo answered ${command} without an object`)
  }

  /** Makes a call, waits for its end, and ignores the response. */
  async run(command: string, call: KuboCall = {}): Promise<void> {
    for await (const _line of this.lines(command, call));
  }

  /** Streams the objects of a response. */
  async *lines(command: string, call: KuboCall = {}): AsyncGenerator<unknown> {
    let rest = ''
    const decoder = new TextDecoder()
    for await (const part of this.stream(command, call)) {
      const lines = (rest + decoder.decode(part, { stream: true })).split('\n')
      rest = lines.pop() ?? ''
      if (rest.length > MAX_LINE_BYTES) throw new IpfsRequestError(`Kubo answered ${command} with a line without end`)
      for (const line of lines) if (line.trim() !== '') yield parseLine(command, line)
    }
    if (rest.trim() !== '') yield parseLine(command, rest)
  }

  /**
   * Streams the bytes of a response. Stopping the iteration also cancels the call in the daemon.
   * @throws {IpfsRequestError} with Kubo's message
   * @throws {IpfsUnavailableError}
   */
  async *stream(command: string, call: KuboCall = {}): AsyncGenerator<Uint8Array> {
    call.signal?.throwIfAborted()
    this.#breaker.check()
    using deadline = ipfsDeadline(command, call.timeoutMs ?? 0, call.signal)
    const throwIfEnded = (): void => {
      deadline.signal.throwIfAborted()
      if (this.#isClosed) throw new IpfsUnavailableError(`the connector stops; ${command} was not finished`)
    }
    throwIfEnded()
    let response: IncomingMessage | undefined
    try {
      response = await this.#send(command, call, deadline.signal)
      this.#breaker.reached()
      if (response.statusCode !== 200) throw new IpfsRequestError(await errorMessage(response, command))
      for await (const part of response) yield part as Uint8Array
    } catch (error) {
      if (error instanceof IpfsRequestError) throw error
      throwIfEnded()
      if (error instanceof IpfsTimeoutError) throw error
      const cause = error as Error
      if (response === undefined) throw this.#breaker.unreachable(command, cause)
      throw new IpfsUnavailableError(`Kubo broke off its answer to ${command}: ${cause.message}`, { cause })
    } finally {
      response?.destroy()
    }
    const late = response.trailers['x-stream-error']
    if (late !== undefined) throw new IpfsRequestError(late)
  }

  #send(command: string, call: KuboCall, signal: AbortSignal): Promise<IncomingMessage> {
    const { args = [], params, file, idleTimeoutMs = 0 } = call
    const query = new URLSearchParams(params)
    for (const arg of args) query.append('arg', arg)
    return new Promise((resolve, reject) => {
      const outgoing = (this.#endpoint.secure ? httpsRequest : request)({
        ...this.#endpoint,
        method: 'POST',
        path: `/api/v0/${command}?${query}`,
        headers: file === undefined ? {} : { 'Content-Type': `multipart/form-data; boundary=${BOUNDARY}` },
        agent: this.#agent
      })
      // The option `signal` of Node costs more, because it also watches for the end of the request.
      signal.addEventListener('abort', () => outgoing.destroy(new Error('the call was aborted')))
      this.#running.add(outgoing)
      outgoing.on('close', () => this.#running.delete(outgoing))
      outgoing.setTimeout(idleTimeoutMs, () => {
        outgoing.destroy(new IpfsTimeoutError(`Kubo did not answer ${command} within ${idleTimeoutMs} ms`))
      })
      outgoing.on('error', reject)
      outgoing.on('response', resolve)
      if (file === undefined) outgoing.end()
      else outgoing.end(Buffer.concat([PART_HEADER, file, PART_END]))
    })
  }
}

function parseLine(command: string, line: string): unknown {
  let value: unknown
  try {
    value = JSON.parse(line)
  } catch (cause) {
    throw new IpfsRequestError(`Kubo answered ${command} with a line that is not JSON`, 'failed', { cause })
  }
  // Older versions of Kubo report an error after the first line as a separate line.
  const { Type, Message } = (value ?? {}) as { Type?: unknown; Message?: unknown }
  if (Type === 'error' && typeof Message === 'string') throw new IpfsRequestError(Message)
  return value
}

async function errorMessage(response: IncomingMessage, command: string): Promise<string> {
  const parts: Uint8Array[] = []
  let bytes = 0
  for await (const part of response) {
    parts.push(part as Uint8Array)
    bytes += (part as Uint8Array).length
    if (bytes > MAX_ERROR_BYTES) break
  }
  const text = Buffer.concat(parts).toString().trim()
  try {
    const { Message } = JSON.parse(text) as { Message?: unknown }
    if (typeof Message === 'string') return Message
  } catch {
    // The response is not in Kubo's error format. It may come from a proxy, or from Kubo's HTTP server.
  }
  return `Kubo refused ${command} with status ${response.statusCode}${text === '' ? '' : `: ${text.slice(0, 500)}`}`
}
