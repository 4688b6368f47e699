/**
 * The failure detector, which notices when a neighbour stops responding. A neighbour that has been silent for a while
 * is pinged. If it stays silent, this node asks other members to probe it. If they cannot reach it either, this node
 * accuses it, which makes it suspect.
 *
 * A node that is itself slow must not accuse healthy members. As in Lifeguard, each node therefore keeps a score of its
 * own health, and extends its timeouts when the score is bad. The score gets worse when the members that were asked to
 * probe do not respond either, and when other members accuse this node.
 */

import type { Link, Links, Step } from './links.ts'
import type { GossipOptions } from './options.ts'
import type { MemberTable } from './table.ts'
import type { Message } from './types.ts'

/**
 * The worst health score. Each point adds `HEALTH_STEP` times the normal timeout, so at this score the timeouts are
 * four times as long.
 */
const WORST_HEALTH = 6
const HEALTH_STEP = 0.5
/** Maximum number of probes that this node runs at the same time on behalf of other members. */
const MAX_REQUESTS = 256
/**
 * Multiplies the timeouts while a link has never been up, because connecting takes longer than a round trip over an
 * open link.
 */
const CONNECT_FACTOR = 3
const MAX_TIMEOUT_FACTOR = 64

/** A pending request from the member `from` to probe `target`. */
interface ProbeRequest {
  readonly from: string
  readonly target: string
  readonly sinceMs: number
}

export interface DetectorActions {
  /**
   * Reports that this node cannot reach a peer.
   *
   * @param closed - whether the peer's connection was closed and could not be reopened
   */
  accuse(link: Link, closed: boolean): void
  /** Opens a temporary link to a peer that is not a neighbour. */
  contact(peerId: string): void
  /** Returns a random unsigned 32-bit integer. */
  random(): number
}

export class Detector {
  readonly #table: MemberTable
  readonly #links: Links
  readonly #options: GossipOptions
  readonly #step: Step
  readonly #actions: DetectorActions
  #requests: ProbeRequest[] = []
  /** The health score of this node, from 0 (healthy) to `WORST_HEALTH`. */
  #badness = 0

  constructor(table: MemberTable, links: Links, options: GossipOptions, step: Step, actions: DetectorActions) {
    this.#table = table
    this.#links = links
    this.#options = options
    this.#step = step
    this.#actions = actions
  }

  /** The health score of this node, from 0 (healthy) to 6 (worst). */
  get health(): number {
    return this.#badness
  }

  worsen(): void {
    this.#badness = Math.min(WORST_HEALTH, this.#badness + 1)
  }

  /** Records that a message has arrived from the peer, which proves that the peer is alive. */
  onHeard(link: Link): void {
    if (link.silentSinceMs !== undefined && this.#badness > 0) this.#badness--
    link.heardMs = this.#step.nowMs
    link.silentSinceMs = undefined
    link.asked = undefined
    if (this.#requests.length > 0) this.#respond(link.peerId)
  }

  /**
   * Pings or accuses the neighbours that are silent, and advances the probes that other members have requested.
   *
   * @param neighbours - the peers that this node monitors
   */
  onTick(neighbours: ReadonlySet<string>): void {
    const { nowMs } = this.#step
    for (const link of this.#links.values()) if (neighbours.has(link.peerId)) this.#watch(link)
    if (this.#requests.length === 0) return
    const { probeTimeoutMs, directTimeoutMs } = this.#options
    // A requested probe gets half of the time for which the requester waits, so that a negative result arrives before
    // the requester times out.
    const limitMs = (probeTimeoutMs - directTimeoutMs) / 2
    this.#requests = this.#requests.filter(({ from, target, sinceMs }) => {
      if (nowMs - sinceMs < limitMs) {
        const link = this.#links.get(target)
        if (link?.up === true) this.#links.ping(link)
        return true
      }
      this.#report(from, target, false)
      return false
    })
  }

  /** Returns the earliest time at which `onTick` can have work, unless another input arrives. */
  dueMs(neighbours: ReadonlySet<string>): number {
    let dueMs = this.#requests.length > 0 ? 0 : Number.POSITIVE_INFINITY
    for (const { peerId, silentSinceMs, heardMs } of this.#links.values()) {
      if (!neighbours.has(peerId)) continue
      dueMs = Math.min(dueMs, silentSinceMs === undefined ? heardMs + this.#options.probeIntervalMs : 0)
    }
    return dueMs
  }

  onMessage(from: Link, { body }: Message): void {
    if (body.type === 'probe-request') this.#onRequest(from, body.target)
    else if (body.type === 'probe-result') this.#onResult(from, body.target, body.reached)
  }

  #watch(link: Link): void {
    const { nowMs } = this.#step
    const { probeIntervalMs, pingRetryMs, directTimeoutMs, probeTimeoutMs } = this.#options
    if (link.silentSinceMs === undefined) {
      if (nowMs - link.heardMs >= probeIntervalMs) this.#links.ping(link)
      return
    }
    if (link.up && nowMs - link.pingedMs >= pingRetryMs) this.#links.ping(link)
    const factor = (1 + HEALTH_STEP * this.#badness) * (link.up || link.lost ? 1 : CONNECT_FACTOR) * link.timeoutFactor
    const silentMs = nowMs - link.silentSinceMs - 2 * link.roundTripMs
    if (silentMs >= directTimeoutMs * factor && link.asked === undefined) this.#askOthers(link)
    if (silentMs < probeTimeoutMs * factor) return
    if (link.asked !== undefined && link.asked.size > 0) this.worsen()
    this.#giveUp(link, false)
  }

  /** Accuses the peer, and restarts its timeout. */
  #giveUp(link: Link, closed: boolean): void {
    link.silentSinceMs = this.#step.nowMs
    link.asked = undefined
    if (!link.up && !link.lost) link.timeoutFactor = Math.min(MAX_TIMEOUT_FACTOR, link.timeoutFactor * 2)
    this.#actions.accuse(link, closed)
  }

  /**
   * Handles a refused connection, and accuses the peer immediately in two cases. If the link was up before, the refusal
   * shows that the peer's process has exited. If the peer is already suspect, the refusal confirms the suspicion.
   */
  onUnreachable(link: Link): void {
    const isSuspect = this.#table.get(link.peerId)?.status === 'suspect'
    if (link.silentSinceMs !== undefined && (link.lost || isSuspect)) this.#actions.accuse(link, true)
  }

  #askOthers(link: Link): void {
    const candidates = [...this.#links.values()].filter(
      (other) => other.up && other !== link && other.silentSinceMs === undefined
    )
    link.asked = new Set()
    link.isIndirect = !link.up
    // If the link is not up, one of the members that are asked is a server. A client behind a NAT router can be reached
    // only by the servers to which it has connected itself.
    const servers = candidates.filter(({ peerId }) => {
      const entry = this.#table.get(peerId)
      return !link.up && entry?.record.role === 'server' && entry.status === 'alive'
    })
    if (servers.length > 0) {
      const server = servers[this.#actions.random() % servers.length]!
      candidates.splice(candidates.indexOf(server), 1)
      link.asked.add(server.peerId)
      this.#links.send(server, { type: 'probe-request', target: link.peerId })
    }
    while (link.asked.size < this.#options.indirectProbes && candidates.length > 0) {
      const [helper] = candidates.splice(this.#actions.random() % candidates.length, 1)
      link.asked.add(helper!.peerId)
      this.#links.send(helper!, { type: 'probe-request', target: link.peerId })
    }
  }

  #onRequest(from: Link, target: string): void {
    const { nowMs } = this.#step
    if (this.#table.get(target) === undefined || this.#requests.length >= MAX_REQUESTS) return
    this.#requests.push({ from: from.peerId, target, sinceMs: nowMs })
    const link = this.#links.get(target)
    if (link?.up === true) this.#links.ping(link)
    // If an earlier request has already opened a temporary link, this extends the lifetime of that link.
    this.#actions.contact(target)
  }

  /** Reports success to every member that asked this node to probe `target`. */
  #respond(target: string): void {
    this.#requests = this.#requests.filter((request) => {
      if (request.target !== target) return true
      this.#report(request.from, target, true)
      return false
    })
  }

  #report(to: string, target: string, reached: boolean): void {
    const link = this.#links.get(to)
    if (link !== undefined) this.#links.send(link, { type: 'probe-result', target, reached })
  }

  #onResult(from: Link, target: string, reached: boolean): void {
    const link = this.#links.get(target)
    if (link?.asked?.delete(from.peerId) !== true) return
    if (!reached || link.silentSinceMs === undefined) return
    // Another member has reached the peer, so the peer is alive and only this link is slow or broken. TCP or libp2p
    // will close the link if it is broken.
    link.silentSinceMs = this.#step.nowMs
    link.asked = undefined
    link.timeoutFactor = 1
  }
}
