/**
 * Tracks how far the process has started, and decides whether a request is answered, delayed or refused. The listeners
 * open first. The network and the role behind them start later, and are replaced if a server discards its data and
 * starts again. Created by `endpoints.ts`.
 */

import type { IncomingMessage } from 'node:http'
import { pause } from '@quorate/base'
import { ApiError, type PeerIdString, type PeerInfo } from '@quorate/client/api'
import type { StartGate, StartPhase } from '@quorate/http'
import type { IpfsConnector } from '@quorate/ipfs'
import type {
  AccessTokens,
  ClusterEvents,
  ClusterPeer,
  HttpAgent,
  Names,
  OwnRaftState,
  Pins,
  PublicNode
} from '@quorate/ports'

/** Maximum time that a request waits for the peer to start. A leader election takes much less. */
const HOLD_MS = 5_000
/** A start step that has taken this long is assumed to be blocked. Requests are then refused without waiting. */
const SLOW_STEP_MS = 10_000
/**
 * `Retry-After` while the start is blocked. Otherwise the value is one second, and only then does `quorate-ctl` retry.
 */
const SLOW_RETRY_MS = 5_000
const LOOK_INTERVAL_MS = 20

/** What the listeners need from a node whose network is open. */
export interface ServedNode {
  readonly agent: HttpAgent
  /** Describes the node while it has no role. */
  readonly info: () => PeerInfo
}

/** What the listeners need from a running server or client. */
export interface ServedRole {
  readonly peer: ClusterPeer
  readonly events: ClusterEvents
  /**
   * Returns the value of the metric in which another node publishes its services
   * (`cluster/monitor/informers/services.ts`).
   */
  readonly servicesOf: (peer: PeerIdString) => string | undefined
  /** Updates what this node knows about the services of other nodes. See `refresh` of `CatalogComponents`. */
  readonly refreshServices?: () => Promise<void> | undefined
  readonly pins: Pick<Pins, 'get' | 'listed' | 'scan' | 'refresh' | 'claims' | 'mayReveal'>
  /** Whether `pins` sends its reads to a server, as it does on a client. @default false */
  readonly asksServer?: boolean
  readonly tokens: AccessTokens
  readonly connector: IpfsConnector
  readonly names: Names
  readonly publicNodes: () => readonly PublicNode[]
  readonly leader: () => PeerIdString | undefined
  /** Returns the Raft state of this server. Undefined on a client. */
  readonly ownRaft?: () => OwnRaftState
  /** Returns the reason why the peer is not READY yet. Always returns undefined once the peer has become READY. */
  readonly notReady: () => string | undefined
  /** Returns the reason why the peer cannot answer requests about pins even with stale data, or undefined if it can. */
  readonly refusal: () => string | undefined
  /** Returns the reason why the IPFS node does not answer, or undefined if it does. */
  readonly ipfsFailure: () => string | undefined
}

export class StartProgress implements StartGate {
  readonly #closing: AbortSignal
  #node: ServedNode | undefined
  #isNetworkOpen = true
  #role: ServedRole | undefined
  #roleEnded = new AbortController()
  #step = 'it is starting'
  #stepSinceMs = performance.now()

  /** @param closing - aborts when the listeners close */
  constructor(closing: AbortSignal) {
    this.#closing = closing
  }

  /** The most recently served node. It stays available while the network is being reopened. */
  get node(): ServedNode | undefined {
    return this.#node
  }

  get role(): ServedRole | undefined {
    return this.#role
  }

  /** @param step - what the peer is doing, such as `it is joining its cluster` */
  setStep(step: string): void {
    this.#step = step
    this.#stepSinceMs = performance.now()
  }

  /** @param node - the node whose network has opened, or undefined when the network closes */
  setNode(node: ServedNode | undefined): void {
    this.#node = node ?? this.#node
    this.#isNetworkOpen = node !== undefined
  }

  /** @param role - the role that has started, or undefined when the role ends. Its running requests are then aborted */
  setRole(role: ServedRole | undefined): void {
    this.#role = role
    this.setStep(role === undefined ? 'it is starting again' : 'it is starting')
    if (role !== undefined) return
    // The code is not `not-ready`, because that code promises the caller that nothing was changed.
    const message = 'this peer is starting again, and has ended the request. A write may have been applied'
    this.#roleEnded.abort(new ApiError('consensus-unavailable', message, { status: 503 }))
    this.#roleEnded = new AbortController()
  }

  /** Returns the running role. @throws {ApiError} `not-ready` if no role is running */
  requireRole(): ServedRole {
    if (this.#role === undefined) throw this.#refusal(this.#notStarted())
    return this.#role
  }

  /**
   * Returns the reason why a request that needs the given start phase cannot be answered yet, or undefined if it can.
   */
  reason(need: StartPhase): string | undefined {
    if (this.#role !== undefined) {
      const { peer, refusal } = this.#role
      if (need !== 'content' && need !== 'pinset') return undefined
      if (peer.denials.isKnown()) return need === 'pinset' ? refusal() : undefined
      return refusal() ?? 'this peer is not ready yet: no server has sent it the list of denied content'
    }
    const isMet =
      need === 'network' ? this.#isNetworkOpen : (need === 'identity' || need === 'catalog') && this.#waits()
    return isMet ? undefined : this.#notStarted()
  }

  /** Returns the reason why the peer currently cannot read and write pins, or undefined if it can. */
  healthProblem(): string | undefined {
    if (this.#role === undefined) return this.#notStarted()
    const { notReady, leader, ipfsFailure } = this.#role
    const reason = notReady()
    if (reason !== undefined) return reason
    if (leader() === undefined) return 'the cluster has no leader'
    const failure = ipfsFailure()
    return failure && `the IPFS node does not answer: ${failure}`
  }

  admit(need: StartPhase, request: IncomingMessage): Promise<void> | undefined {
    const awaited = need === 'catalog' ? 'pinset' : need
    return this.reason(awaited) === undefined ? undefined : this.#hold(awaited, need, request)
  }

  interrupted(): AbortSignal {
    return this.#roleEnded.signal
  }

  isStale(): boolean {
    return this.#role?.leader() === undefined || this.#role.notReady() !== undefined
  }

  async #hold(awaited: StartPhase, need: StartPhase, { socket }: IncomingMessage): Promise<void> {
    const endMs = performance.now() + HOLD_MS
    while (this.reason(awaited) !== undefined && this.#mayEndSoon() && performance.now() < endMs) {
      await pause(LOOK_INTERVAL_MS)
      this.#closing.throwIfAborted()
      // If the caller has disconnected, the handler must not start. It would never get the event for the disconnect.
      if (socket.destroyed) throw new ApiError('not-ready', 'the client went away')
    }
    const reason = this.reason(need)
    if (reason !== undefined) throw this.#refusal(reason)
  }

  #refusal(message: string): ApiError {
    return new ApiError('not-ready', message, {
      reason: 'starting',
      ...(!this.#mayEndSoon() && { retryAfterMs: SLOW_RETRY_MS })
    })
  }

  #mayEndSoon(): boolean {
    return !this.#waits() && performance.now() < this.#stepSinceMs + SLOW_STEP_MS
  }

  /** Returns whether the node is waiting for other nodes, which can take indefinitely long. */
  #waits(): boolean {
    return this.#waitingFor() !== ''
  }

  #waitingFor(): string {
    return (this.#isNetworkOpen && this.#node?.agent.info().waitingFor) || ''
  }

  #notStarted(): string {
    return `this peer is not ready yet: ${this.#waitingFor() || this.#step}`
  }
}
