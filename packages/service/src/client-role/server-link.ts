/**
 * Chooses the server for each call of a client. The client keeps using one server until that server fails. Running
 * calls are then aborted and retried at the next server, so every call made through this file must be safe to repeat.
 */

import { type AbortOptions, Backoff, errorMessage, type Logger } from '@quorate/base'
import {
  type ApiError,
  ConsensusUnavailableError,
  createApiError,
  type ErrorCode,
  errorCodes,
  type PeerIdString
} from '@quorate/client/api'
import { nameOfPeer } from '../cluster/peer-names.ts'
import type { RpcRequest, RpcResponse, StreamMethod, UnaryMethod } from '../cluster/rpc/methods.ts'
import type { PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import type { CallPolicy } from '../cluster/rpc/relayed.ts'
import { FeatureOffError } from '../state/feature-levels.ts'
import { OtherClusterError, type SameCluster } from './same-cluster.ts'

/** Default for how long a call keeps trying servers. It is much longer than a leader election takes. */
const FIND_SERVER_MS = 10_000
const PAUSE_FIRST_MS = 20
const PAUSE_LONGEST_MS = 500

export interface ServerLinkComponents {
  readonly rpc: Pick<PeerRpc, 'call' | 'stream'>
  /** Returns the servers that the client knows. */
  readonly servers: () => readonly PeerIdString[]
  readonly logger: Logger
  /** @default no server is checked */
  readonly sameCluster?: Pick<SameCluster, 'beforeRequest' | 'afterResponse'>
  /**
   * Returns a random number in [0, 1).
   *
   * @default Math.random
   */
  readonly random?: () => number
}

type Ask<T> = (server: PeerIdString, signal: AbortSignal) => Promise<T>

/** A request, or a function that creates a fresh request for each attempt. */
type Asked<M extends UnaryMethod | StreamMethod> = RpcRequest<M> | (() => RpcRequest<M>)

const requestOf = <Q>(asked: Q | (() => Q)): Q => (asked instanceof Function ? asked() : asked)

/**
 * Aborts a call because the client has switched to another server. The old server may already have carried out the
 * call.
 */
class ServerChangedError extends Error {
  static override readonly name = 'ServerChangedError'
  override readonly name = ServerChangedError.name
}

/** Error codes that describe a temporary condition of one server, so that another server may succeed. */
const passingCodes: ReadonlySet<unknown> = new Set([
  'not-ready',
  'shutting-down',
  'no-leader',
  'consensus-unavailable',
  // A server that stops closes its databases a moment before its network.
  'LEVEL_DATABASE_NOT_OPEN',
  'LEVEL_ITERATOR_NOT_OPEN',
  'LEVEL_SNAPSHOT_NOT_OPEN'
])

/** Whether the server may have received and carried out the request, despite this error. */
export function mayHaveArrived(error: unknown): boolean {
  const { name, code } = error as { name?: unknown; code?: unknown }
  return name !== 'RpcRefusedError' && code !== 'dial-failed' && code !== 'not-ready'
}

/** Whether the error is specific to one server, so that the call is worth retrying at another. */
export function isOfServer(error: unknown): boolean {
  const { name, code } = error as { name?: unknown; code?: unknown }
  switch (name) {
    case 'RpcUnreachableError':
    case 'RpcTimeoutError':
    case ServerChangedError.name:
    case OtherClusterError.name:
      return true
    case 'RpcRefusedError':
      return code !== 'too-large'
    case 'RpcRemoteError':
      return passingCodes.has(code)
    default:
      return false
  }
}

/** Rebuilds an API error from the code and message that a server has sent. An unknown code gives a plain `Error`. */
export const asApiError = (code: string, message: string, cause?: unknown): Error =>
  Object.hasOwn(errorCodes, code)
    ? createApiError(code as ErrorCode, message, { cause })
    : new Error(message, { cause })

/**
 * Throws the error if retrying at another server would not help. An error from the server's handler is thrown as the
 * original API error.
 */
function throwIfFinal(error: unknown): void {
  const { name, code, remoteName } = error as { name?: unknown; code?: unknown; remoteName?: unknown }
  if (remoteName === FeatureOffError.name) throw new FeatureOffError(errorMessage(error), { cause: error })
  if (isOfServer(error)) return
  throw name === 'RpcRemoteError' ? asApiError(String(code), errorMessage(error), error) : error
}

/**
 * Chooses which of two failures to report. An error that a server has sent, such as a list of missing voters, is more
 * useful than a timeout of another server.
 */
const moreTelling = (earlier: unknown, latest: unknown): unknown =>
  [latest, earlier].find(
    (error) => error instanceof OtherClusterError || (error as Error | undefined)?.name === 'RpcRemoteError'
  ) ?? latest

export class ServerLink {
  readonly #parts: ServerLinkComponents
  /**
   * The servers in order of preference. The first is the current server, and a server that fails is moved to the end.
   */
  #order: PeerIdString[] = []
  /** Servers that have failed and have not answered since. This set ensures that each outage is logged only once. */
  readonly #silent = new Set<PeerIdString>()
  #inUse = new AbortController()

  constructor(components: ServerLinkComponents) {
    this.#parts = components
  }

  /** Returns the current server, or undefined if the client knows no servers. */
  server(): PeerIdString | undefined {
    const { servers, random = Math.random } = this.#parts
    const known = servers()
    const order = this.#order.filter((server) => known.includes(server))
    const added = known.filter((server) => !order.includes(server))
    // Add new servers in random order, so that the clients spread evenly over the servers.
    for (let left = added.length; left > 0; left--) order.push(...added.splice(Math.floor(random() * left), 1))
    if (this.#order[0] !== undefined && this.#order[0] !== order[0])
      this.#change(`${this.#order[0]} is no server any more`)
    this.#order = order
    return order[0]
  }

  /** Switches to the next server because `server` has failed. Does nothing unless `server` is the current server. */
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

  /** Records that a server has answered, so that its next failure is logged again. */
  answered(server: PeerIdString): void {
    this.#silent.delete(server)
  }

  /** A signal that aborts when the client switches to another server. */
  get inUse(): AbortSignal {
    return this.#inUse.signal
  }

  #change(reason: string): void {
    this.#inUse.abort(new ServerChangedError(reason))
    this.#inUse = new AbortController()
  }

  /** Calls a method at a server, with the retries of {@link ask}. */
  call<M extends UnaryMethod>(
    what: string,
    method: M,
    request: Asked<M>,
    options: AbortOptions,
    policy: CallPolicy = {}
  ): Promise<RpcResponse<M>> {
    return this.ask(what, { ...options, ...policy }, (server, signal) =>
      this.#parts.rpc.call(server, method, requestOf(request), { ...policy, signal })
    )
  }

  /** Reads a whole stream into an array. If the server fails, the stream is read from the start at the next server. */
  collect<M extends StreamMethod>(
    what: string,
    method: M,
    request: RpcRequest<M>,
    options: AbortOptions,
    policy: CallPolicy = {}
  ): Promise<RpcResponse<M>[number][]> {
    return this.ask(what, { ...options, ...policy }, (server, signal) =>
      Array.fromAsync(this.#parts.rpc.stream(server, method, request, { ...policy, signal }))
    )
  }

  /**
   * Calls the function `ask` with the current server, and retries with the next server if that one fails.
   *
   * @param what - the action, for the error message, such as `read the pins`
   * @throws {ConsensusUnavailableError} if no server answers
   * @throws {ApiError} the error that a server has answered with
   */
  async ask<T>(
    what: string,
    { signal, findMs = FIND_SERVER_MS }: AbortOptions & Omit<CallPolicy, 'timeoutMs'>,
    ask: Ask<T>
  ): Promise<T> {
    const endMs = performance.now() + findMs
    let failure: unknown
    /**
     * Number of servers that this call skips. They were reachable but could not carry out this call, so other calls
     * keep using the current server.
     */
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
        throwIfFinal(error)
        failure = moreTelling(failure, error)
        const { name } = error as Error
        if (name === 'RpcUnreachableError' && server === current) this.leave(server!, error)
        else if (name !== ServerChangedError.name) passed++
      }
      if (performance.now() + backoff.ms > endMs) throw this.#unanswered(what, failure)
    }
  }

  /** Makes one attempt. An attempt at the current server is aborted when the client switches to another server. */
  async #attempt<T>(server: PeerIdString, signal: AbortSignal | undefined, ask: Ask<T>): Promise<T> {
    const limits = [signal, server === this.#order[0] ? this.#inUse.signal : undefined]
    const answer = await this.askChecked(server, AbortSignal.any(limits.filter((one) => one !== undefined)), ask)
    this.answered(server)
    return answer
  }

  /**
   * Calls `ask` once, and returns its answer only if the server belongs to this client's cluster.
   *
   * @throws {OtherClusterError} if it does not. A stream that `ask` has opened is then aborted
   */
  async askChecked<T>(server: PeerIdString, signal: AbortSignal, ask: Ask<T>): Promise<T> {
    const { sameCluster } = this.#parts
    if (sameCluster === undefined) return await ask(server, signal)
    await sameCluster.beforeRequest(server, signal)
    const discarded = new AbortController()
    const answer = await ask(server, AbortSignal.any([signal, discarded.signal]))
    await sameCluster.afterResponse(server, signal).catch((error: unknown) => {
      discarded.abort(error)
      throw error
    })
    return answer
  }

  #unanswered(what: string, failure: unknown): ApiError {
    const known = this.#parts.servers().length
    const reason =
      known === 0
        ? 'this client knows no servers yet'
        : `none of the ${known} known servers responds. The last attempt failed with: ${errorMessage(failure)}`
    return new ConsensusUnavailableError(`cannot ${what}: ${reason}`, { cause: failure })
  }

  /**
   * Yields the rows of a stream from a server. If the server fails, the request is sent to the next server. So either
   * the request must ask to continue after the last row, or the consumer must skip rows that arrive twice.
   */
  async *stream<M extends StreamMethod>(
    what: string,
    method: M,
    request: Asked<M>,
    options: AbortOptions,
    policy: CallPolicy = {}
  ): AsyncGenerator<RpcResponse<M>[number]> {
    for (;;) {
      const { server, items, first } = await this.ask(what, { ...options, ...policy }, async (server, inUse) => {
        const rows = this.#parts.rpc.stream(server, method, requestOf(request), { ...policy, signal: inUse })
        const items = rows[Symbol.asyncIterator]()
        return { server, items, first: await items.next() }
      })
      try {
        for (let item = first; item.done !== true; item = await items.next()) yield item.value
        return
      } catch (error) {
        options.signal?.throwIfAborted()
        throwIfFinal(error)
        this.leave(server, error)
      } finally {
        await items.return?.()
      }
    }
  }
}
