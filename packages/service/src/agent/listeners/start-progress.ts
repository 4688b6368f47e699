/**
 * How far the start of this process has come, as its listeners see it. The listeners open once. The network and the role behind them come later,
 * and are replaced if the peer starts again without its data. Created by `endpoints.ts`.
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

/** How long a request waits for the start. An election is much shorter. */
const HOLD_MS = 5_000
/** When a step has taken this long, it waits for something, and requests are refused at once. */
const SLOW_STEP_MS = 10_000
/** `Retry-After` of a peer that waits for something. During a short step it is one second, and `quorate-ctl` tries again only then. */
const SLOW_RETRY_MS = 5_000
const LOOK_INTERVAL_MS = 20

/** A node whose network is open. */
export interface ServedNode {
  readonly agent: HttpAgent
  /** Describes the node while it has no role. */
  readonly info: () => PeerInfo
}

/** A server or a client that runs. */
export interface ServedRole {
  readonly peer: ClusterPeer
  readonly events: ClusterEvents
  /** What another node has published about its services, as `informers/services.ts` writes it. */
  readonly servicesOf: (peer: PeerIdString) => string | undefined
  /** See `CatalogComponents`. */
  readonly refreshServices?: () => Promise<void> | undefined
  readonly pins: Pick<Pins, 'get' | 'refresh'>
  /** Whether `pins` asks a server, as on a client. @default false */
  readonly asksServer?: boolean
  readonly tokens: AccessTokens
  readonly connector: IpfsConnector
  readonly names: Names
  readonly publicNodes: () => readonly PublicNode[]
  readonly leader: () => PeerIdString | undefined
  /** Missing on a client. */
  readonly ownRaft?: () => OwnRaftState
  /** Why the peer is not READY; undefined once it was. */
  readonly notReady: () => string | undefined
  /** Why the peer cannot answer requests about pins, not even with stale ones; undefined when it can. */
  readonly refusal: () => string | undefined
  /** Why the IPFS node does not answer; undefined if it does. */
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

  /** The latest one, also while the network is opened again. */
  get node(): ServedNode | undefined {
    return this.#node
  }

  get role(): ServedRole | undefined {
    return this.#role
  }

  /** @param step - what the peer does now, such as `it is joining its cluster` */
  setStep(step: string): void {
    this.#step = step
    this.#stepSinceMs = performance.now()
  }

  /** @param node - undefined: the network closes */
  setNode(node: ServedNode | undefined): void {
    this.#node = node ?? this.#node
    this.#isNetworkOpen = node !== undefined
  }

  /** @param role - undefined: the role ends, and its running requests with it */
  setRole(role: ServedRole | undefined): void {
    this.#role = role
    this.setStep(role === undefined ? 'it is starting again' : 'it is starting')
    if (role !== undefined) return
    // Not `not-ready`, which promises that nothing was changed.
    const message = 'this peer is starting again, and has ended the request. A write may have been applied'
    this.#roleEnded.abort(new ApiError('consensus-unavailable', message, { status: 503 }))
    this.#roleEnded = new AbortController()
  }

  /** @throws {ApiError} `not-ready` if no role runs */
  requireRole(): ServedRole {
    if (this.#role === undefined) throw this.#refusal(this.#notStarted())
    return this.#role
  }

  /** Why a request with this need cannot be answered now; undefined if it can. */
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

  /** Why the peer cannot read and write pins now. */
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
      // A handler that begins after the caller has gone would never learn of it.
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

  /** Whether the node waits for other nodes, without a time limit. */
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
