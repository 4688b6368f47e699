/**
 * Finds a server for each call of a client. The client stays with one server. When it fails, the calls to it end and are repeated at the next one.
 * So every call through this file must be safe to repeat. Used by the `remote-*.ts` files and `follower.ts`.
 */

import { type AbortOptions, Backoff, errorCode, errorMessage, type Logger } from '@quorate/base'
import {
  ApiError,
  ConsensusUnavailableError,
  createApiError,
  type ErrorCode,
  errorCodes,
  olderPeers,
  type PeerIdString
} from '@quorate/client/api'
import { nameOfPeer } from '../cluster/peer-names.ts'
import type { RpcRequest, RpcResponse, StreamMethod, UnaryMethod } from '../cluster/rpc/methods.ts'
import type { PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import { FeatureOffError } from '../state/feature-levels.ts'

/** No attempt begins after this time, unless the caller has more. It is much longer than an election. */
const FIND_SERVER_MS = 10_000
/** A server that has just started refuses all calls of clients for a moment. */
const REFUSED_MS = 3_000
const PAUSE_FIRST_MS = 20
const PAUSE_LONGEST_MS = 500

export interface ServerLinkComponents {
  readonly rpc: Pick<PeerRpc, 'call' | 'stream'>
  /** The servers that the client knows. */
  readonly servers: () => readonly PeerIdString[]
  readonly logger: Logger
  /** In [0, 1). @default Math.random */
  readonly random?: () => number
}

export interface Terms {
  /** For each attempt. */
  readonly timeoutMs?: number
  /** No attempt begins after this time. */
  readonly findMs?: number
  /** The message of the `not-ready` error if a server does not know the method. @default the next server is asked */
  readonly ifUnknown?: string
  /**
   * For a feature that is off while a server runs an older release. The call fails with this message, as `not-ready`, when a server says that the feature is off, or
   * when all servers keep refusing it. A server of an older release refuses a method that it does not know.
   */
  readonly ifOff?: string
}

type Ask<T> = (server: PeerIdString, signal: AbortSignal) => Promise<T>

/** A request, or a function that creates one for each attempt. */
type Asked<M extends UnaryMethod | StreamMethod> = RpcRequest<M> | (() => RpcRequest<M>)

const requestOf = <Q>(asked: Q | (() => Q)): Q => (asked instanceof Function ? asked() : asked)

/** The client uses another server now. The call may have been carried out. */
class ServerChangedError extends Error {
  static override readonly name = 'ServerChangedError'
  override readonly name = ServerChangedError.name
}

/** Errors of a server that another server may not have. */
const passingCodes: ReadonlySet<unknown> = new Set(['not-ready', 'shutting-down', 'no-leader', 'consensus-unavailable'])

/** Whether the server had the request and may have carried it out. */
export function mayHaveArrived(error: unknown): boolean {
  const { name, code } = error as { name?: unknown; code?: unknown }
  return name !== 'RpcRefusedError' && code !== 'dial-failed' && code !== 'not-ready'
}

/** Whether another server may answer. */
export function isOfServer(error: unknown): boolean {
  const { name, code } = error as { name?: unknown; code?: unknown }
  switch (name) {
    case 'RpcUnreachableError':
    case 'RpcTimeoutError':
    case ServerChangedError.name:
      return true
    case 'RpcRefusedError':
      return code !== 'too-large'
    case 'RpcRemoteError':
      return passingCodes.has(code)
    default:
      return false
  }
}

/** Whether a server has answered that the feature is off. */
const saysFeatureIsOff = (error: unknown): boolean =>
  (error as { remoteName?: unknown }).remoteName === FeatureOffError.name ||
  olderPeers.reasonOf(errorCode(error), errorMessage(error)) === 'feature-off'

/** The error of the API that a server has sent. */
export const asApiError = (code: string, message: string, cause?: unknown): Error =>
  Object.hasOwn(errorCodes, code)
    ? createApiError(code as ErrorCode, message, { cause })
    : new Error(message, { cause })

/** Throws an error that no other server would avoid, as the server has thrown it. */
function throwIfFinal(error: unknown, ifUnknown: string | undefined): void {
  const { name, code } = error as { name?: unknown; code?: unknown }
  if (ifUnknown !== undefined && code === 'unknown-method') throw new ApiError('not-ready', ifUnknown, { cause: error })
  if (isOfServer(error)) return
  throw name === 'RpcRemoteError' ? asApiError(String(code), errorMessage(error), error) : error
}

/** The answer of a server, such as the missing voters, says more than the silence of another. */
const moreTelling = (earlier: unknown, latest: unknown): unknown =>
  [latest, earlier].find((error) => (error as Error | undefined)?.name === 'RpcRemoteError') ?? latest

export class ServerLink {
  readonly #parts: ServerLinkComponents
  /** The server in use is the first. One that fails becomes the last. */
  #order: PeerIdString[] = []
  /** Servers that have failed and not answered since. The log names each once. */
  readonly #silent = new Set<PeerIdString>()
  #inUse = new AbortController()

  constructor(components: ServerLinkComponents) {
    this.#parts = components
  }

  /** The server in use; undefined if the client knows none. */
  server(): PeerIdString | undefined {
    const { servers, random = Math.random } = this.#parts
    const known = servers()
    const order = this.#order.filter((server) => known.includes(server))
    const added = known.filter((server) => !order.includes(server))
    // Shuffled, so that the clients spread over the servers.
    for (let left = added.length; left > 0; left--) order.push(...added.splice(Math.floor(random() * left), 1))
    if (this.#order[0] !== undefined && this.#order[0] !== order[0])
      this.#change(`${this.#order[0]} is no server any more`)
    this.#order = order
    return order[0]
  }

  /** Uses another server from now on, if this one is in use. */
  leave(server: PeerIdString, reason: unknown): void {
    if (this.#order[0] !== server) return
    this.#order = [...this.#order.slice(1), server]
    this.#change(`server ${nameOfPeer(server)} has failed: ${errorMessage(reason)}`)
    if (this.#silent.has(server)) return
    this.#silent.add(server)
    this.#parts.logger.info(
      { server, reason: errorMessage(reason), next: this.#order[0] },
      'this client changes to another server'
    )
  }

  /** Tells that a server has answered. */
  answered(server: PeerIdString): void {
    this.#silent.delete(server)
  }

  /** Aborts when the client uses another server. */
  get inUse(): AbortSignal {
    return this.#inUse.signal
  }

  #change(reason: string): void {
    this.#inUse.abort(new ServerChangedError(reason))
    this.#inUse = new AbortController()
  }

  /** Calls a method as `ask` does. */
  call<M extends UnaryMethod>(
    what: string,
    method: M,
    request: Asked<M>,
    options: AbortOptions,
    terms: Terms = {}
  ): Promise<RpcResponse<M>> {
    return this.ask(what, { ...options, ...terms }, (server, signal) =>
      this.#parts.rpc.call(server, method, requestOf(request), { ...terms, signal })
    )
  }

  /** Reads a whole stream from one server. If that server fails, the next one begins again. */
  collect<M extends StreamMethod>(
    what: string,
    method: M,
    request: RpcRequest<M>,
    options: AbortOptions,
    terms: Terms = {}
  ): Promise<RpcResponse<M>[number][]> {
    return this.ask(what, { ...options, ...terms }, (server, signal) =>
      Array.fromAsync(this.#parts.rpc.stream(server, method, request, { ...terms, signal }))
    )
  }

  /**
   * Calls `ask` with the server in use. If that server fails, calls it again with the next one.
   *
   * @param what - for the error message, like `read the pins`
   * @throws {ConsensusUnavailableError} when no server answers
   * @throws {ApiError} the error of a server that answered
   */
  async ask<T>(
    what: string,
    { signal, findMs = FIND_SERVER_MS, ifUnknown, ifOff }: AbortOptions & Omit<Terms, 'timeoutMs'>,
    ask: Ask<T>
  ): Promise<T> {
    const endMs = performance.now() + findMs
    const isOff = this.#offTest(ifOff)
    let failure: unknown
    /** Servers that this call passes over. They answer, and could not carry it out, so other calls stay with them. */
    let passed = 0
    const backoff = new Backoff(PAUSE_FIRST_MS, PAUSE_LONGEST_MS)
    for (; ; await backoff.wait(signal)) {
      signal?.throwIfAborted()
      const current = this.server()
      const server = this.#order[passed % this.#order.length]
      try {
        if (server !== undefined) return await this.#attempt(server, signal, ask)
      } catch (error) {
        signal?.throwIfAborted()
        throwIfFinal(error, ifUnknown)
        if (isOff(server!, error)) throw new FeatureOffError(ifOff!, { cause: error })
        failure = moreTelling(failure, error)
        const { name } = error as Error
        if (name === 'RpcUnreachableError' && server === current) this.leave(server!, error)
        else if (name !== ServerChangedError.name) passed++
      }
      if (performance.now() + backoff.ms > endMs) throw this.#unanswered(what, failure)
    }
  }

  /** Returns the test for the failures of one call. See `Terms.ifOff`. */
  #offTest(ifOff: string | undefined): (server: PeerIdString, error: unknown) => boolean {
    const startMs = performance.now()
    const refusing = new Set<PeerIdString>()
    return (server, error) => {
      if (ifOff === undefined) return false
      if (errorCode(error) !== 'forbidden') return saysFeatureIsOff(error)
      refusing.add(server)
      return performance.now() - startMs >= REFUSED_MS && this.#order.every((known) => refusing.has(known))
    }
  }

  /** A call to the server in use ends when the client changes to another one. */
  async #attempt<T>(server: PeerIdString, signal: AbortSignal | undefined, ask: Ask<T>): Promise<T> {
    const limits = [signal, server === this.#order[0] ? this.#inUse.signal : undefined]
    const answer = await ask(server, AbortSignal.any(limits.filter((one) => one !== undefined)))
    this.answered(server)
    return answer
  }

  #unanswered(what: string, failure: unknown): ConsensusUnavailableError {
    const known = this.#parts.servers().length
    const reason =
      known === 0
        ? 'this client knows no servers yet'
        : `none of ${known} servers answers. The last one failed with: ${errorMessage(failure)}`
    return new ConsensusUnavailableError(`cannot ${what}: ${reason}`, { cause: failure })
  }

  /**
   * Yields the rows that a server answers. If the server fails, the next one is asked. So the request has to continue after the last row, or the
   * caller has to skip the rows that come again.
   */
  async *stream<M extends StreamMethod>(
    what: string,
    method: M,
    request: Asked<M>,
    options: AbortOptions,
    terms: Terms = {}
  ): AsyncGenerator<RpcResponse<M>[number]> {
    for (;;) {
      const { server, items, first } = await this.ask(what, { ...options, ...terms }, async (server, inUse) => {
        const rows = this.#parts.rpc.stream(server, method, requestOf(request), { ...terms, signal: inUse })
        const items = rows[Symbol.asyncIterator]()
        return { server, items, first: await items.next() }
      })
      try {
        for (let item = first; item.done !== true; item = await items.next()) yield item.value
        return
      } catch (error) {
        options.signal?.throwIfAborted()
        throwIfFinal(error, terms.ifUnknown)
        this.leave(server, error)
      } finally {
        await items.return?.()
      }
    }
  }
}
