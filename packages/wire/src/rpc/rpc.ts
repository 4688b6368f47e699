/**
 * Remote procedure calls between peers. A request consists of a method name and bytes. A response is either bytes or a
 * stream of byte arrays. All calls from one peer to another share one libp2p stream, which is opened at the first call
 * and closed when it is idle. Opening a stream for each call would cost fifty times as much.
 *
 * By default any peer may open a stream, and `authorize` decides whether each call is allowed.
 */

import type { Connection, Stream } from '@libp2p/interface'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { asError, errorMessage } from '@quorate/base'
import { RpcTimeoutError, RpcUnreachableError } from '../errors.ts'
import { type Libp2pHost, peerAddress, peerOfAddress } from '../host.ts'
import type { Frame } from '../streams/framed-stream.ts'
import { ItemQueue } from './item-queue.ts'
import { RoundTrips } from './round-trips.ts'
import { RpcClient } from './rpc-client.ts'
import { itemCost } from './rpc-frames.ts'
import type { RpcHandler, RpcLimits } from './rpc-handler.ts'
import { RpcServer } from './rpc-server.ts'

export interface RpcInit {
  readonly libp2p: Libp2pHost
  /** The protocol ID, such as `/quorate/rpc/1`. */
  readonly protocol: string
  readonly limits?: Partial<RpcLimits>
  /**
   * Decides whether `peer` may open a stream at all. Nothing that a rejected peer sends is buffered. Must not throw.
   *
   * @default every peer is accepted
   */
  readonly accept?: (peer: string) => boolean
  /** Whether `peer` may call `method`. Must not throw. */
  readonly authorize: (peer: string, method: string) => boolean
}

export interface RpcCallOptions {
  readonly signal?: AbortSignal
  /**
   * For `call`, the time limit of the whole call. For `stream`, the time limit for opening the stream, and then for
   * each item. On a slow link, the endpoint adds a few round trips.
   *
   * @default 10000
   */
  readonly timeoutMs?: number
}

/** Makes calls to other peers, and serves their calls. */
export interface RpcEndpoint {
  /** Starts accepting calls. Outgoing calls work even before this is called. */
  start(): Promise<void>
  /** Registers the handler of `method`. @throws {Error} when the method already has one */
  handle(method: string, handler: RpcHandler): void
  /**
   * Calls a method and returns the whole response. The items of a streamed response are concatenated.
   *
   * @param peer - a peer ID, or a multiaddr that ends with one
   * @throws {RpcUnreachableError} when no stream can be opened, or the stream is lost. The error's `code` says whether
   *   the request may have arrived
   * @throws {RpcTimeoutError} when the call takes longer than `timeoutMs`
   * @throws {RpcRefusedError} when either side refused the request
   * @throws {RpcRemoteError} when the handler failed
   * @throws the reason of `signal` when it aborts. The remote handler is then cancelled
   */
  call(peer: string, method: string, request: Frame, options?: RpcCallOptions): Promise<Uint8Array>
  /**
   * Calls a method, and yields the items of the answer as they arrive. Leaving the loop cancels the call. Throws the
   * same errors as `call`.
   */
  stream(peer: string, method: string, request: Frame, options?: RpcCallOptions): AsyncGenerator<Uint8Array, void>
  /**
   * Resolves when the peer has received everything that this endpoint has sent to it, when it cannot be reached, or
   * when the signal aborts. Never rejects.
   */
  ping(peer: string, signal: AbortSignal): Promise<void>
  /** The round trip to a peer, as measured during recent calls. 0 if it is unknown. */
  roundTripMs(peer: string): number
  /** Aborts all calls in progress, and stops accepting new calls. */
  stop(): Promise<void>
}

const defaultLimits: RpcLimits = {
  maxMessageBytes: 4 * 1024 * 1024,
  maxQueuedBytes: 16 * 1024 * 1024,
  maxCalls: 256,
  windowBytes: 256 * 1024,
  maxAnswerBytes: 64 * 1024 * 1024,
  idleMs: 60_000,
  dialTimeoutMs: 10_000
}

const DEFAULT_TIMEOUT_MS = 10_000
const MAX_STREAMS_PER_PEER = 8
/**
 * The first items of a response, up to this number, count towards `maxAnswerBytes` with their size only. Each further
 * item also counts with the overhead from `itemCost`.
 */
const FREE_ITEMS = 1000

/**
 * Creates an endpoint.
 *
 * @example
 * const rpc = createRpc({ libp2p, protocol: '/example/rpc/1', authorize: () => true })
 * rpc.handle('echo', async (request) => request)
 * await rpc.start()
 * const answer = await rpc.call('12D3KooW…', 'echo', new Uint8Array([1, 2, 3]), { timeoutMs: 1000 })
 */
export function createRpc(init: RpcInit): RpcEndpoint {
  return new Endpoint(init)
}

class Endpoint implements RpcEndpoint {
  readonly #init: RpcInit
  readonly #limits: RpcLimits
  readonly #handlers = new Map<string, RpcHandler>()
  /** The outgoing stream to each peer, which may still be opening. A closed stream is replaced at the next call. */
  readonly #clients = new Map<string, Promise<RpcClient>>()
  /** The outgoing streams that are currently open. */
  readonly #standing = new Set<RpcClient>()
  readonly #servers = new Set<RpcServer>()
  /** Number of incoming calls in progress for each peer. A peer without such calls has no entry. */
  readonly #serving = new Map<string, number>()
  readonly #roundTrips = new RoundTrips()
  readonly #stopped = new AbortController()
  #sweep: NodeJS.Timeout | undefined
  #started = false

  constructor(init: RpcInit) {
    this.#init = init
    this.#limits = { ...defaultLimits, ...init.limits }
  }

  async start(): Promise<void> {
    this.#started = true
    const { libp2p, protocol } = this.#init
    await libp2p.handle(protocol, (stream, connection) => this.#accept(stream, connection), {
      maxInboundStreams: MAX_STREAMS_PER_PEER,
      maxOutboundStreams: MAX_STREAMS_PER_PEER
    })
  }

  async stop(): Promise<void> {
    if (this.#stopped.signal.aborted) return
    this.#stopped.abort(new Error('the endpoint is stopped'))
    clearInterval(this.#sweep)
    if (this.#started) await this.#init.libp2p.unhandle(this.#init.protocol)
    await Promise.all([...this.#standing, ...this.#servers].map((end) => end.close()))
  }

  handle(method: string, handler: RpcHandler): void {
    if (this.#handlers.has(method)) throw new Error(`The method ${method} has a handler already`)
    this.#handlers.set(method, handler)
  }

  async ping(peer: string, signal: AbortSignal): Promise<void> {
    // Responses use other streams, and the ping must not overtake them.
    await Promise.all([...this.#servers].map((server) => server.flushedTo(peer, signal)))
    const client = await this.#client(peer, 'ping', this.#timeoutMs(peer, {}), signal).catch(() => undefined)
    await client?.ping(signal)
  }

  roundTripMs(peer: string): number {
    return this.#roundTrips.msOf(peer)
  }

  #timeoutMs(peer: string, { timeoutMs = DEFAULT_TIMEOUT_MS }: RpcCallOptions): number {
    return Math.round(timeoutMs + this.#roundTrips.slackMs(peer))
  }

  async call(peer: string, method: string, request: Frame, options: RpcCallOptions = {}): Promise<Uint8Array> {
    const timeoutMs = this.#timeoutMs(peer, options)
    const deadlineMs = performance.now() + timeoutMs
    const client = await this.#client(peer, method, timeoutMs, options.signal)
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>()
    const items: Uint8Array[] = []
    let bytes = 0
    let id = 0
    const fail = (error: Error) => {
      client.cancel(id)
      reject(error)
    }
    id = client.begin(method, request, {
      onItem: (item) => {
        items.push(item)
        bytes += items.length > FREE_ITEMS ? itemCost(item) : item.length
        const { maxAnswerBytes } = this.#limits
        if (bytes > maxAnswerBytes)
          fail(new RangeError(`Peer ${peer} answers ${method} with more than ${maxAnswerBytes} bytes`))
        else client.grant(id, item)
      },
      onEnd: (error) => {
        if (error !== undefined) reject(error)
        else resolve(items.length === 1 ? items[0]! : Buffer.concat(items))
      }
    })
    const onTimeout = () => fail(new RpcTimeoutError(peer, method, timeoutMs))
    const timer = setTimeout(onTimeout, Math.max(0, deadlineMs - performance.now()))
    const onAbort = () => fail(asError(options.signal?.reason))
    if (options.signal?.aborted) onAbort()
    options.signal?.addEventListener('abort', onAbort, { once: true })
    try {
      return await promise
    } finally {
      clearTimeout(timer)
      options.signal?.removeEventListener('abort', onAbort)
    }
  }

  async *stream(
    peer: string,
    method: string,
    request: Uint8Array,
    options: RpcCallOptions = {}
  ): AsyncGenerator<Uint8Array, void> {
    const timeoutMs = this.#timeoutMs(peer, options)
    const client = await this.#client(peer, method, timeoutMs, options.signal)
    const items = new ItemQueue()
    const id = client.begin(method, request, { onItem: (item) => items.push(item), onEnd: (error) => items.end(error) })
    const onAbort = () => items.end(asError(options.signal?.reason))
    if (options.signal?.aborted) onAbort()
    options.signal?.addEventListener('abort', onAbort, { once: true })
    try {
      for (;;) {
        const item = await items.next(timeoutMs, () => new RpcTimeoutError(peer, method, timeoutMs))
        if (item === undefined) return
        yield item
        // Grant new flow-control credit only after the caller has consumed the item.
        client.grant(id, item)
      }
    } finally {
      options.signal?.removeEventListener('abort', onAbort)
      client.cancel(id)
    }
  }

  /** Returns the stream to a peer. Opens one if there is none. */
  async #client(
    target: string,
    method: string,
    timeoutMs: number,
    signal: AbortSignal | undefined
  ): Promise<RpcClient> {
    signal?.throwIfAborted()
    const { peer, address } = parseTarget(target)
    if (this.#stopped.signal.aborted)
      throw new RpcUnreachableError('stopped', peer, `Cannot call ${method}: this end is stopped`)
    // A cached stream may have closed in the meantime. In that case, the second attempt opens a new stream.
    for (let tries = 0; tries < 2; tries++) {
      const opening = this.#clients.get(peer) ?? this.#open(peer, address)
      // Other calls share this dial, so this call's timeout stops only the wait, not the dial.
      const client = await raceAbort(opening, signal, timeoutMs, () => new RpcTimeoutError(peer, method, timeoutMs))
      if (!client.closed) {
        this.#roundTrips.update(peer, () => client.ping(this.#stopped.signal))
        return client
      }
      this.#forget(peer, opening)
    }
    const message = `The stream to peer ${peer} was closed before ${method} was called`
    throw new RpcUnreachableError('dial-failed', peer, message)
  }

  #open(peer: string, address: Multiaddr): Promise<RpcClient> {
    const opening = this.#dial(peer, address)
    this.#clients.set(peer, opening)
    opening.catch(() => this.#forget(peer, opening))
    return opening
  }

  #forget(peer: string, opening: Promise<RpcClient>): void {
    if (this.#clients.get(peer) === opening) this.#clients.delete(peer)
  }

  async #dial(peer: string, address: Multiaddr): Promise<RpcClient> {
    const { libp2p, protocol } = this.#init
    const signal = AbortSignal.any([this.#stopped.signal, AbortSignal.timeout(this.#limits.dialTimeoutMs)])
    let stream: Stream
    try {
      stream = await libp2p.dialProtocol(address, protocol, { signal, maxOutboundStreams: MAX_STREAMS_PER_PEER })
    } catch (error) {
      const message = `Cannot open a stream to peer ${peer}: ${errorMessage(error)}`
      throw new RpcUnreachableError('dial-failed', peer, message, { cause: error })
    }
    const client: RpcClient = new RpcClient(stream, peer, this.#limits, () => this.#standing.delete(client))
    if (this.#stopped.signal.aborted) void client.close()
    this.#standing.add(client)
    this.#sweep ??= setInterval(() => this.#closeIdle(), this.#limits.idleMs / 2).unref()
    return client
  }

  #closeIdle(): void {
    const nowMs = performance.now()
    for (const client of this.#standing) {
      if (client.idleMs(nowMs) < this.#limits.idleMs) continue
      // Removes the stream first, so that no new call uses it.
      this.#clients.delete(client.peer)
      void client.close()
    }
  }

  #accept(stream: Stream, connection: Connection): void {
    if (this.#stopped.signal.aborted) {
      stream.abort(new Error('the endpoint is stopped'))
      return
    }
    const peer = connection.remotePeer.toString()
    if (this.#init.accept?.(peer) === false) {
      stream.abort(new Error(`peer ${peer} may not call`))
      return
    }
    const server: RpcServer = new RpcServer({
      stream,
      peer,
      limits: this.#limits,
      authorize: this.#init.authorize,
      handler: (method) => this.#handlers.get(method),
      callCounts: this.#serving,
      onClose: () => this.#servers.delete(server)
    })
    this.#servers.add(server)
  }
}

function parseTarget(target: string): { peer: string; address: Multiaddr } {
  if (!target.startsWith('/')) return { peer: target, address: peerAddress(target) }
  const address = multiaddr(target)
  const peer = peerOfAddress(address)
  if (peer === undefined) throw new TypeError(`The address ${target} does not end with a peer ID (/p2p/…)`)
  return { peer, address }
}

function raceAbort<T>(
  promise: Promise<T>,
  signal: AbortSignal | undefined,
  timeoutMs: number,
  onTimeout: () => Error
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(onTimeout()), timeoutMs)
    const onAbort = () => reject(asError(signal?.reason))
    signal?.addEventListener('abort', onAbort, { once: true })
    void promise.then(resolve, reject).finally(() => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', onAbort)
    })
  })
}
