/**
 * The links of this node, and what is sent over them. News, which are the members that changed, wait at each link until the next message to that peer. So they
 * are carried by probes, too. Used by `gossip-core.ts`.
 */

import type { GossipOptions } from './options.ts'
import type { Entry, MemberTable } from './table.ts'
import type { Effects, Message, MessageBody, Update } from './types.ts'

/** The step at hand. One object, which the parts of the core share. */
export interface Step {
  nowMs: number
  effects: Effects
}

/** Updates in one message have at most about so many bytes. */
const MAX_UPDATE_BYTES = 48 * 1024
/** Most updates in one message. A record can have an accusation with it. */
export const MAX_UPDATES = 500
/** Messages with updates that leave for one peer within one step: enough for 5,000 members. The rest waits for the next tick. */
const MAX_BURST = 64
/** About the size of an accusation. */
const ACCUSATION_BYTES = 300

/** What the peer at the other end of a link lacks about a member. A record includes the accusation. */
type Lacks = 'record' | 'accusation'

export interface Link {
  readonly peerId: string
  /** Messages can be sent. */
  up: boolean
  /** It was up before and is not now. */
  lost: boolean
  /** Last message from the peer, or when the link came up. */
  heardMs: number
  /** Since when this node has waited for any message from the peer. Undefined while it does not wait. */
  silentSinceMs: number | undefined
  pingedMs: number
  /** The members that were asked to probe the peer, and did not respond yet. Undefined if none was asked in this silence. */
  asked: Set<string> | undefined
  /** The link did not come up in time, so other members were asked to probe the peer. Reset when it comes up. */
  isIndirect: boolean
  /** Grows while this node alone cannot reach the peer: it accuses it less often then. */
  patience: number
  readonly news: Map<string, Lacks>
  newsSentMs: number
  /** Highest sequence number that the peer has acknowledged. */
  acknowledged: number
  /** Since when the tables have differed. */
  differsSinceMs: number | undefined
  /** When the tables were compared last, since the link came up. */
  comparedMs: number | undefined
  /** This ping was sent after the request for what this node lacked: when it is acknowledged, all of that has arrived. */
  exchangePing: number | undefined
  /** The peer has sent all that this node lacked since the link came up. */
  exchanged: boolean
}

export class Links {
  readonly #table: MemberTable
  readonly #options: GossipOptions
  readonly #step: Step
  readonly #links = new Map<string, Link>()
  #sequence = 0

  constructor(table: MemberTable, options: GossipOptions, step: Step) {
    this.#table = table
    this.#options = options
    this.#step = step
  }

  get(peerId: string): Link | undefined {
    return this.#links.get(peerId)
  }

  values(): IterableIterator<Link> {
    return this.#links.values()
  }

  /** The link to a peer, which is made if there is none. */
  open(peerId: string): Link {
    const { nowMs } = this.#step
    let link = this.#links.get(peerId)
    if (link === undefined) {
      link = {
        peerId,
        up: false,
        lost: false,
        heardMs: nowMs,
        silentSinceMs: nowMs,
        pingedMs: nowMs,
        asked: undefined,
        isIndirect: false,
        patience: 1,
        news: new Map(),
        newsSentMs: Number.NEGATIVE_INFINITY,
        acknowledged: 0,
        differsSinceMs: undefined,
        comparedMs: undefined,
        exchangePing: undefined,
        exchanged: false
      }
      this.#links.set(peerId, link)
    }
    return link
  }

  drop(peerId: string): void {
    this.#links.delete(peerId)
  }

  /** All links must tell about this member. @param from - knows it already */
  spread(peerId: string, lacks: Lacks, from: string | undefined): void {
    for (const link of this.#links.values()) {
      if (link.peerId === from) link.news.delete(peerId)
      else if (link.up) this.tell(link, peerId, lacks)
    }
  }

  tell(link: Link, peerId: string, lacks: Lacks): void {
    if (link.news.get(peerId) !== 'record') link.news.set(peerId, lacks)
  }

  ping(link: Link): void {
    const { nowMs } = this.#step
    link.pingedMs = nowMs
    link.silentSinceMs ??= nowMs
    this.send(link, { type: 'ping', sequence: ++this.#sequence })
  }

  /** The number of the last ping. */
  get sequence(): number {
    return this.#sequence
  }

  /** Sends a message with as many news as fit. */
  send(link: Link, body: MessageBody): void {
    if (!link.up) return
    if (link.news.size > 0) link.newsSentMs = this.#step.nowMs
    const message: Message = { body, tableHash: this.#table.hash, updates: this.#takeUpdates(link) }
    this.#step.effects.messages.push({ to: link.peerId, message })
  }

  /** Sends news that wait, unless the last ones left a moment ago. */
  flush(): void {
    const { nowMs } = this.#step
    for (const link of this.#links.values()) {
      if (link.up && link.news.size > 0 && nowMs - link.newsSentMs >= this.#options.newsIntervalMs) this.sendNews(link)
    }
  }

  sendNews(link: Link): void {
    for (let i = 0; i < MAX_BURST && link.news.size > 0; i++) this.send(link, { type: 'news' })
  }

  #takeUpdates(link: Link): Update[] {
    const { nowMs } = this.#step
    const updates: Update[] = []
    let bytes = 0
    for (const [peerId, lacks] of link.news) {
      if (bytes > MAX_UPDATE_BYTES || updates.length >= MAX_UPDATES - 1) break
      link.news.delete(peerId)
      const entry = this.#table.get(peerId)
      if (entry === undefined) continue
      const { record, accusation } = entry
      if (lacks === 'record') {
        updates.push({ type: 'record', record, ageSeconds: record.departure === 'none' ? 0 : ageOf(entry, nowMs) })
        bytes += record.signed.length
      }
      if (accusation === undefined) continue
      updates.push({ type: 'accusation', accusation, ageSeconds: ageOf(entry, nowMs) })
      bytes += ACCUSATION_BYTES
    }
    return updates
  }
}

const ageOf = (entry: Entry, nowMs: number): number => Math.max(0, Math.floor((nowMs - entry.sinceMs) / 1000))
