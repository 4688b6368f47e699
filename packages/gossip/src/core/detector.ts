/**
 * Notices that a neighbour does not answer. A neighbour from which nothing was heard for a while is pinged. If it stays silent, other members are asked to probe
 * it. If they do not reach it either, it is accused.
 *
 * A node that is slow itself must not accuse others. As in Lifeguard, it has a score for its own health, and waits longer when it is bad. The score gets worse
 * when the members that it asked do not respond either, and when others accuse it.
 */

import type { Link, Links, Step } from './links.ts'
import type { GossipOptions } from './options.ts'
import type { MemberTable } from './table.ts'
import type { Message } from './types.ts'

/** With the worst health, this node waits four times as long for others. */
const WORST_HEALTH = 6
const HEALTH_STEP = 0.5
/** Members that this node probes for others at the same time. */
const MAX_REQUESTS = 256
/** A new link takes longer than an answer over one that is open. */
const CONNECT_FACTOR = 3
const MAX_PATIENCE = 64

/** Another member wants to know whether `target` answers. */
interface ProbeRequest {
  readonly from: string
  readonly target: string
  readonly sinceMs: number
}

export interface DetectorActions {
  /** This node cannot reach a peer. @param closed - its connection was closed and cannot be opened again */
  accuse(link: Link, closed: boolean): void
  /** Opens a link to a peer that is no neighbour. */
  contact(peerId: string): void
  /** An unsigned 32-bit integer. */
  random(): number
}

export class Detector {
  readonly #table: MemberTable
  readonly #links: Links
  readonly #options: GossipOptions
  readonly #step: Step
  readonly #actions: DetectorActions
  #requests: ProbeRequest[] = []
  /** 0 is best. */
  #badness = 0

  constructor(table: MemberTable, links: Links, options: GossipOptions, step: Step, actions: DetectorActions) {
    this.#table = table
    this.#links = links
    this.#options = options
    this.#step = step
    this.#actions = actions
  }

  /** The health of this node: 0 is best, 6 is worst. */
  get health(): number {
    return this.#badness
  }

  worsen(): void {
    this.#badness = Math.min(WORST_HEALTH, this.#badness + 1)
  }

  /** The peer has sent something. */
  onHeard(link: Link): void {
    if (link.silentSinceMs !== undefined && this.#badness > 0) this.#badness--
    link.heardMs = this.#step.nowMs
    link.silentSinceMs = undefined
    link.asked = undefined
    if (this.#requests.length > 0) this.#respond(link.peerId)
  }

  /** @param neighbours - the peers that this node watches */
  onTick(neighbours: ReadonlySet<string>): void {
    const { nowMs } = this.#step
    for (const link of this.#links.values()) if (neighbours.has(link.peerId)) this.#watch(link)
    if (this.#requests.length === 0) return
    const { probeTimeoutMs, directTimeoutMs } = this.#options
    // The result must arrive before the member that asked gives up.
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
    const factor = (1 + HEALTH_STEP * this.#badness) * (link.up || link.lost ? 1 : CONNECT_FACTOR) * link.patience
    const silentMs = nowMs - link.silentSinceMs
    if (silentMs >= directTimeoutMs * factor && link.asked === undefined) this.#askOthers(link)
    if (silentMs < probeTimeoutMs * factor) return
    if (link.asked !== undefined && link.asked.size > 0) this.worsen()
    this.#giveUp(link, false)
  }

  /** Accuses the peer, and begins to wait again. */
  #giveUp(link: Link, closed: boolean): void {
    link.silentSinceMs = this.#step.nowMs
    link.asked = undefined
    if (!link.up && !link.lost) link.patience = Math.min(MAX_PATIENCE, link.patience * 2)
    this.#actions.accuse(link, closed)
  }

  /** A connection could not be opened. After a link was lost, this shows that the process has ended. It also confirms what others suspect. */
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
    // A client behind a router can be reached only by the servers, to which it has connected itself.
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
    // This also extends the time of a link that an earlier request has opened.
    this.#actions.contact(target)
  }

  /** A peer that others asked about has answered. */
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
    // The peer is alive, and only this link is slow or broken. TCP or libp2p close a broken one.
    link.silentSinceMs = this.#step.nowMs
    link.asked = undefined
    link.patience = 1
  }
}
