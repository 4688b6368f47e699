/**
 * The HTTP client for Kubo's RPC API (https://docs.ipfs.tech/reference/kubo/rpc/). Used by `kubo-connector.ts`.
 *
 * It uses `node:http`, because `fetch` does not expose trailers. If an error occurs after the response has begun, Kubo
 * reports it in the trailer `X-Stream-Error`. Without that trailer, `cat` of a file with a missing block would look
 * like a shorter file. In addition, `fetch` gives up if no header arrives for five minutes, does not support Unix
 * sockets, and uses extra memory.
 */

import { randomUUID } from 'node:crypto'
import { Agent, type IncomingMessage, request } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import { escapeName } from '@quorate/base/byte-names'
import { IpfsDeniedError, IpfsRequestError, IpfsTimeoutError, IpfsUnavailableError } from '../errors.ts'
import { LineParser, readParts, refusalOf } from './answers.ts'
import type { Breaker } from './breaker.ts'
import type { Endpoint } from './endpoint.ts'

/**
 * Limits on the number and the total size of the arguments of one call. The arguments are part of the URL, and many
 * proxies accept only URLs of up to 8 KiB.
 */
export const MAX_ARGUMENTS = 100
export const MAX_ARGUMENT_BYTES = 7000
/**
 * Maximum number of connections to Kubo. It must exceed `concurrent_pins` plus all other concurrent calls, because each
 * pin occupies a connection until it is complete.
 */
const MAX_SOCKETS = 256
/** The multipart boundary. It is long and random, so that it does not occur in any uploaded file. */
const BOUNDARY = `quorate-${randomUUID()}`
const FILE_HEADERS = { 'Content-Type': `multipart/form-data; boundary=${BOUNDARY}` }
const PART_HEADER = Buffer.from(
  `--${BOUNDARY}\r\nContent-Disposition: form-data; name="file"; filename="file"\r\nContent-Type: application/octet-stream\r\n\r\n`
)
const PART_END = Buffer.from(`\r\n--${BOUNDARY}--\r\n`)

export interface KuboCredentials {
  /** The value of the `Authorization` header, or undefined to send no credentials. */
  readonly authorization: string | undefined
  /** The name of the setting in which the user configures the secret. It appears in error messages. */
  readonly setting: string
}

export interface KuboCall {
  readonly args?: readonly string[] | undefined
  readonly params?: Readonly<Record<string, string>> | undefined
  readonly signal?: AbortSignal | undefined
  /** The content of a file to send as the multipart body of the request. */
  readonly file?: Uint8Array | undefined
  /** The call fails if nothing is received for this time. 0 or absent: no limit. */
  readonly idleTimeoutMs?: number | undefined
  /** The call fails if it takes longer than this. 0 or absent: no limit. */
  readonly timeoutMs?: number | undefined
}

/** A call that has been started. The caller must dispose of it. */
interface RunningCall extends Disposable {
  readonly answered: Promise<IncomingMessage>
  /** The response. Undefined until its headers have arrived. */
  response: IncomingMessage | undefined
  /** Set, with the reason, if this client has aborted the call. */
  ended: { readonly reason: unknown } | undefined
  end(reason: unknown): void
}

export class KuboRpc {
  readonly #endpoint: Endpoint
  readonly #breaker: Breaker
  readonly #credentials: KuboCredentials
  readonly #agent: Agent
  /** All unfinished calls with their commands, including calls that are still waiting for a connection. */
  readonly #running = new Map<RunningCall, string>()
  #isClosed = false

  constructor(endpoint: Endpoint, breaker: Breaker, credentials: KuboCredentials) {
    this.#endpoint = endpoint
    this.#breaker = breaker
    this.#credentials = credentials
    const options = { keepAlive: true, maxSockets: MAX_SOCKETS }
    this.#agent = endpoint.secure ? new HttpsAgent(options) : new Agent(options)
  }

  /** Aborts all running calls. */
  close(): void {
    this.#isClosed = true
    for (const [running, command] of this.#running) running.end(stopError(command))
    this.#agent.destroy()
  }

  /** Makes a call and returns the first JSON object of its response. */
  async object(command: string, call: KuboCall = {}): Promise<Readonly<Record<string, unknown>>> {
    let first: object | undefined
    await this.run(command, call, (value) => {
      if (typeof value === 'object' && value !== null) first ??= value
    })
    if (first === undefined) throw new IpfsRequestError(`Kubo answered ${command} without an object`)
    return first as Record<string, unknown>
  }

  /**
   * Makes a call and waits until it has finished. This is cheaper than `lines`, but the caller cannot apply
   * backpressure to the response.
   *
   * @param onLine - receives each JSON value of the response, and may throw an {@link IpfsRequestError}
   * @throws the same errors as `stream`
   */
  async run(command: string, call: KuboCall = {}, onLine?: (value: unknown) => void): Promise<void> {
    using running = this.#begin(command, call)
    const parser = new LineParser(command)
    const onPart = (part: Uint8Array | undefined): true => {
      for (const value of parser.parse(part)) onLine?.(value)
      return true
    }
    try {
      const response = await running.answered
      if (response.statusCode !== 200) throw await this.#refusal(command, response)
      await readParts(response, onPart)
    } catch (error) {
      throw this.#failure(command, running, error)
    }
    throwIfIncomplete(running)
    onPart(undefined)
  }

  /** Makes a call and yields each JSON value of its response. */
  async *lines(command: string, call: KuboCall = {}): AsyncGenerator<unknown> {
    const parser = new LineParser(command)
    for await (const part of this.stream(command, call)) yield* parser.parse(part)
    yield* parser.parse(undefined)
  }

  /**
   * Makes a call and yields the bytes of its response. Stopping the iteration also cancels the call in the daemon.
   *
   * @throws {IpfsRequestError} with Kubo's message, if Kubo reports an error
   * @throws {IpfsUnavailableError} if Kubo is unreachable or the response breaks off
   */
  async *stream(command: string, call: KuboCall = {}): AsyncGenerator<Uint8Array> {
    using running = this.#begin(command, call)
    try {
      const response = await running.answered
      if (response.statusCode !== 200) throw await this.#refusal(command, response)
      for await (const part of response) yield part as Uint8Array
    } catch (error) {
      throw this.#failure(command, running, error)
    }
    throwIfIncomplete(running)
  }

  /** Creates the error for a response whose status is not 200. */
  async #refusal(command: string, response: IncomingMessage): Promise<Error> {
    const { statusCode } = response
    if (statusCode !== 401 && statusCode !== 403) return new IpfsRequestError(await refusalOf(response, command))
    // The response body is left out of the message, because a proxy may repeat the credentials in it.
    const { authorization, setting } = this.#credentials
    const advice =
      authorization === undefined
        ? `Put an AuthSecret of its API.Authorizations into ${setting}`
        : `Check that ${setting} is an AuthSecret of its API.Authorizations, and that its AllowedPaths include /api/v0/${command}`
    return this.#breaker.denied(command, `status ${statusCode}. ${advice}`)
  }

  /** Converts an error that occurred during a call into the error to throw to the caller. */
  #failure(command: string, { ended, response }: RunningCall, error: unknown): unknown {
    if (ended !== undefined) return ended.reason
    if (error instanceof IpfsRequestError || error instanceof IpfsDeniedError) return error
    const cause = error as Error
    if (response === undefined) return this.#breaker.unreachable(command, cause)
    return new IpfsUnavailableError(`Kubo broke off its answer to ${command}: ${cause.message}`, { cause })
  }

  #begin(command: string, call: KuboCall): RunningCall {
    const { args = [], params, signal, file, timeoutMs = 0, idleTimeoutMs = 0 } = call
    signal?.throwIfAborted()
    this.#breaker.check()
    if (this.#isClosed) throw stopError(command)
    // The arguments are escaped separately, because `URLSearchParams` would replace any bytes in a file name that are
    // not valid UTF-8.
    const query = [String(new URLSearchParams(params)), ...args.map((arg) => `arg=${escapeName(arg)}`)]
      .filter(Boolean)
      .join('&')
    const { authorization } = this.#credentials
    const outgoing = (this.#endpoint.secure ? httpsRequest : request)({
      ...this.#endpoint,
      method: 'POST',
      path: `/api/v0/${command}?${query}`,
      headers: { ...(file && FILE_HEADERS), ...(authorization && { authorization }) },
      agent: this.#agent
    })
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>()
    const onAbort = (): void => running.end(signal?.reason)
    const onTimeout = (limitMs: number): void =>
      running.end(new IpfsTimeoutError(`Kubo did not answer ${command} within ${limitMs} ms`))
    const timer = timeoutMs > 0 ? setTimeout(onTimeout, timeoutMs, timeoutMs) : undefined
    const running: RunningCall = {
      answered: promise,
      response: undefined,
      ended: undefined,
      end: (reason) => {
        running.ended ??= { reason }
        // The promise is rejected explicitly, because a request that is still waiting for a connection does not report
        // its destruction until it gets a connection.
        reject(reason)
        outgoing.destroy()
      },
      [Symbol.dispose]: () => {
        clearTimeout(timer)
        signal?.removeEventListener('abort', onAbort)
        this.#running.delete(running)
        // Only a partly read response is destroyed. After a complete response, the connection stays open for reuse.
        if (running.response?.readableEnded === false) running.response.destroy()
      }
    }
    this.#running.set(running, command)
    // This listener is cheaper than the `signal` option of Node.js, which also watches for the end of the request.
    signal?.addEventListener('abort', onAbort)
    if (idleTimeoutMs > 0) outgoing.setTimeout(idleTimeoutMs, () => onTimeout(idleTimeoutMs))
    outgoing.on('error', reject)
    outgoing.on('response', (response) => {
      running.response = response
      this.#breaker.reached()
      resolve(response)
    })
    if (file === undefined) outgoing.end()
    else outgoing.end(Buffer.concat([PART_HEADER, file, PART_END]))
    return running
  }
}

function stopError(command: string): IpfsUnavailableError {
  return new IpfsUnavailableError(`the connector stops; ${command} was not finished`)
}

/**
 * Throws if a response that ended normally is in fact incomplete. That happens if Kubo failed after the response had
 * begun, or if this client aborted the call and Node.js discarded the rest of the response.
 */
function throwIfIncomplete({ ended, response }: RunningCall): void {
  if (ended !== undefined) throw ended.reason
  const late = response?.trailers['x-stream-error']
  if (late !== undefined) throw new IpfsRequestError(late)
}
