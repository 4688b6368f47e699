/**
 * Keeps the state of this node's links to other members, and builds the messages that are sent over them. Each link has
 * a queue of *news*: the members whose changes the peer has not been told about. The queued news is attached to the
 * next message to that peer, whatever its type, so pings carry news too.
 */

import type { GossipOptions } from './options.ts'
import type { Entry, MemberTable } from './table.ts'
import type { Effects, Message, MessageBody, Update } from './types.ts'

/** The time and the effects of the step that is being processed. All parts of the core share this one object. */
export interface Step {
  nowMs: number
  effects: Effects
}

/** Approximate limit on the total size of the updates in one message. */
const MAX_UPDATE_BYTES = 48 * 1024
/** Maximum number of updates in one message. One member can take two updates: its record and an accusation. */
export const MAX_UPDATES = 500
/**
 * Maximum number of `news` messages that are sent to one peer in one burst, which is enough for 5,000 members. The
 * remaining news is sent in a later step.
 */
const MAX_BURST = 64
/** Estimated size of an encoded accusation. */
const ACCUSATION_BYTES = 300

/** A longer delay is an outage, and not a property of the link. */
const LONGEST_ROUND_TRIP_MS = 5000

/** What a linked peer needs to be told about a member. With `record`, any accusation against the member is sent too. */
type Lacks = 'record' | 'accusation'

export interface Link {
  readonly peerId: string
  /** Whether the link is open, so that messages can be sent. */
  up: boolean
  /** Whether the link was up earlier and is down now. */
  lost: boolean
  /** When the last message from the peer arrived, or when the link came up if none has arrived since. */
  heardMs: number
  /** When this node began to wait for a message from the peer. Undefined while it is not waiting. */
  silentSinceMs: number | undefined
  pingedMs: number
  /**
   * The members that were asked to probe the peer and have not responded yet. Undefined if nobody has been asked during
   * the current period of silence.
   */
  asked: Set<string> | undefined
  /**
   * Whether the link failed to come up in time, so that other members were asked to probe the peer. Reset when the link
   * comes up.
   */
  isIndirect: boolean
  /**
   * A multiplier for the timeouts of this link. It doubles each time this node accuses a peer to which it has not
   * managed to connect, so that such accusations become less frequent.
   */
  timeoutFactor: number
  /** The ping whose acknowledgement is being timed. */
  timed: { readonly sequence: number; readonly atMs: number } | undefined
  /**
   * The shorter of the last two round trips, so that a single pause does not count. All timeouts of the link allow for
   * it.
   */
  roundTripMs: number
  lastRoundTripMs: number
  readonly news: Map<string, Lacks>
  newsSentMs: number
  /** The highest sequence number of a ping that the peer has acknowledged. */
  acknowledged: number
  /** When the peer's table hash began to differ from this node's. Undefined while the hashes are equal. */
  differsSinceMs: number | undefined
  /** When the tables were last compared. Undefined if they have not been compared since the link came up. */
  comparedMs: number | undefined
  /**
   * The sequence number of the ping that followed this node's `want` message. When the peer acknowledges that ping, all
   * requested records have arrived.
   */
  exchangePing: number | undefined
  /** Whether the peer has sent all records that this node lacked since the link came up. */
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

  /** Returns the state of the link to a peer, creating it if necessary. A new link is not up yet. */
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
        timeoutFactor: 1,
        timed: undefined,
        roundTripMs: 0,
        lastRoundTripMs: 0,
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

  /**
   * Queues news about a member on every link that is up.
   *
   * @param from - the peer from which the news came, which does not need to be told
   */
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
    if (link.up) link.timed ??= { sequence: this.#sequence, atMs: nowMs }
  }

  onAcknowledged(link: Link, sequence: number): void {
    link.acknowledged = Math.max(link.acknowledged, sequence)
    if (link.timed === undefined || sequence < link.timed.sequence) return
    const sampleMs = Math.min(this.#step.nowMs - link.timed.atMs, LONGEST_ROUND_TRIP_MS)
    if (sequence === link.timed.sequence) {
      link.roundTripMs = Math.min(sampleMs, link.lastRoundTripMs)
      link.lastRoundTripMs = sampleMs
    }
    link.timed = undefined
    // A long sample is checked at once, before the peer is accused for it again.
    if (sampleMs > link.roundTripMs + this.#options.directTimeoutMs) this.ping(link)
  }

  /** The sequence number of the most recent ping. */
  get sequence(): number {
    return this.#sequence
  }

  /** Sends a message, and attaches as much of the link's queued news as fits. */
  send(link: Link, body: MessageBody): void {
    if (!link.up) return
    if (link.news.size > 0) link.newsSentMs = this.#step.nowMs
    const message: Message = { body, tableHash: this.#table.hash, updates: this.#takeUpdates(link) }
    this.#step.effects.messages.push({ to: link.peerId, message })
  }

  /** Whether `flush` has news left to send. */
  get hasNews(): boolean {
    for (const link of this.#links.values()) if (link.up && link.news.size > 0) return true
    return false
  }

  /** Sends the queued news on each link, unless that link sent news within the last `newsIntervalMs`. */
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
