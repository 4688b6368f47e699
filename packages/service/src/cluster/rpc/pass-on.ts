/**
 * Lets a client call another client through a server, because two clients behind NAT routers cannot connect to each
 * other. The server makes an ordinary call as itself. Used by `peer-rpc.ts`.
 *
 * @see docs/decisions/0044-servers-pass-on.md
 */

import type { Libp2p } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { addToCount } from '@quorate/base'
import {
  type RpcEndpoint,
  type RpcRefusedCode,
  RpcRefusedError,
  RpcRemoteError,
  RpcTimeoutError,
  RpcUnreachableError
} from '@quorate/wire'
import type { CallOptions } from './method.ts'
import { rpcMethods } from './methods.ts'
import { readPayload, writePayload } from './payloads.ts'

const { peer, tracker, ipfs, health } = rpcMethods

/**
 * The methods that a server forwards. Every member may call them, and their responses do not depend on who calls.
 * `Peer.passOn` itself is not included, so forwarding cannot loop.
 */
const PASSED_ON: ReadonlySet<string> = new Set(
  [peer.info, health.links, health.check, ...Object.values(tracker), ...Object.values(ipfs)].map(({ name }) => name)
)

/**
 * Maximum number of calls that a server forwards at a time, to one client and in total. A client accepts 256 concurrent
 * calls from a server.
 */
const MAX_CALLS_OF_CLIENT = 32
const MAX_CALLS = 256
/** The same default timeout as for a direct call. */
const DEFAULT_TIMEOUT_MS = 10_000
/** How often a client tries to connect directly to a client that it calls through a server. */
const DIAL_INTERVAL_MS = 30_000
/** The error code with which a server reports that it has not forwarded the call. */
const NOT_PASSED_ON = 'not-passed-on'

export interface PassOnComponents {
  readonly libp2p: Libp2p
  readonly endpoint: RpcEndpoint
  readonly isMember: (peer: string) => boolean
  readonly isServer: (peer: string) => boolean
}

export class PassOn {
  readonly #parts: PassOnComponents
  /**
   * The number of calls that this server is currently forwarding to each client. Clients without such calls have no
   * entry.
   */
  readonly #calls = new Map<string, number>()
  #allCalls = 0
  /** The clients that were dialled within the last `DIAL_INTERVAL_MS`. */
  readonly #dialled = new Set<string>()
  /** The server through which a call most recently timed out. It is tried last. */
  #slowServer: string | undefined

  constructor(components: PassOnComponents) {
    this.#parts = components
    components.endpoint.handle(peer.passOn.name, (bytes, context) => this.#answer(bytes, context.peer, context.signal))
  }

  /** Whether a call should go through a server. */
  isNeeded(to: string, method: string): boolean {
    const { libp2p, isMember, isServer } = this.#parts
    if (!PASSED_ON.has(method) || isServer(to) || !isMember(to) || isServer(libp2p.peerId.toString())) return false
    return !this.#isConnected(to)
  }

  /** Makes a call through a server like `stream`, for a method that has a single response. */
  async call(to: string, method: string, payload: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    for await (const item of this.stream(to, method, payload, options)) return item
    return new Uint8Array(0)
  }

  /**
   * Makes a call through a server and yields the items of the response. If no server forwards the call, it is made
   * directly. The errors are the same as for a direct call.
   */
  async *stream(to: string, method: string, payload: Uint8Array, options: CallOptions): AsyncGenerator<Uint8Array> {
    const { libp2p, endpoint, isServer } = this.#parts
    this.#dial(to)
    const { timeoutMs = DEFAULT_TIMEOUT_MS } = options
    const request = writePayload({ to, method, payload, timeoutMs: Math.ceil(timeoutMs) })
    const servers = libp2p.getPeers().map(String).filter(isServer)
    for (const server of servers.sort((a, b) => Number(a === this.#slowServer) - Number(b === this.#slowServer))) {
      try {
        for await (const frame of endpoint.stream(server, peer.passOn.name, request, options)) {
          yield* readPayload(peer.passOn, 'response', frame, server)
        }
        return
      } catch (error) {
        if (error instanceof RpcTimeoutError) this.#slowServer = server
        if (!isNotPassedOn(error)) throw asErrorOf(to, method, timeoutMs, error)
      }
    }
    yield* endpoint.stream(to, method, payload, options)
  }

  #isConnected(id: string): boolean {
    return this.#parts.libp2p.getConnections(peerIdFromString(id)).length > 0
  }

  /** Tries in the background to connect to a client, so that later calls can be direct. */
  #dial(id: string): void {
    if (this.#dialled.has(id)) return
    this.#dialled.add(id)
    setTimeout(() => this.#dialled.delete(id), DIAL_INTERVAL_MS).unref()
    this.#parts.libp2p.dial(peerIdFromString(id)).catch(() => undefined)
  }

  async *#answer(bytes: Uint8Array, from: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const { endpoint, isMember } = this.#parts
    const { to, method, payload, timeoutMs } = readPayload(peer.passOn, 'request', bytes, from)
    const calls = this.#calls.get(to) ?? 0
    if (!PASSED_ON.has(method)) throw refusal(`${method} is not passed on`)
    if (!isMember(to) || !this.#isConnected(to)) throw refusal(`this server is not connected to a member ${to}`)
    if (calls >= MAX_CALLS_OF_CLIENT || this.#allCalls >= MAX_CALLS) throw refusal('too many calls are being passed on')
    this.#count(to, 1)
    try {
      for await (const item of endpoint.stream(to, method, payload, { signal, timeoutMs })) yield writePayload([item])
    } catch (error) {
      if (!(error instanceof RpcRemoteError)) throw error
      throw Object.assign(new Error(error.message), { name: error.remoteName, code: error.code })
    } finally {
      this.#count(to, -1)
    }
  }

  #count(to: string, change: number): void {
    addToCount(this.#calls, to, change)
    this.#allCalls += change
  }
}

const refusal = (message: string): Error => Object.assign(new Error(message), { code: NOT_PASSED_ON })

/** Returns whether the server did not forward the call, so that another server can be tried. */
const isNotPassedOn = (error: unknown): boolean =>
  error instanceof RpcRefusedError ||
  (error instanceof RpcUnreachableError && error.code === 'dial-failed') ||
  (error instanceof RpcRemoteError && error.code === NOT_PASSED_ON)

/** Converts the error of a forwarded call into the error that a direct call would have thrown. */
function asErrorOf(to: string, method: string, timeoutMs: number, error: unknown): unknown {
  if (error instanceof RpcTimeoutError) return new RpcTimeoutError(to, method, timeoutMs)
  if (!(error instanceof RpcRemoteError)) return error
  const { remoteName, code, message } = error
  if (remoteName === 'RpcTimeoutError') return new RpcTimeoutError(to, method, timeoutMs)
  if (remoteName === 'RpcRefusedError') return new RpcRefusedError(code as RpcRefusedCode, to, message)
  if (remoteName === 'RpcUnreachableError') return new RpcUnreachableError('connection-lost', to, message)
  return new RpcRemoteError(to, remoteName, code, message)
}
