/**
 * The membership protocol. It is SWIM (Das and others, 2002) with the extensions of Lifeguard (Dadgar and others,
 * 2018), over links that stay open. The class has no clock, no source of randomness and no I/O: `step` takes an input
 * and the current time, and returns the actions to perform. `gossip.ts` runs it over libp2p, and the simulator runs it
 * in virtual time.
 *
 * Each member is monitored by its neighbours (`overlay.ts`). If a member responds neither to a neighbour nor to the
 * members that the neighbour asks to probe it, the neighbour accuses it. The accusation spreads to all members. The
 * accused member can refute it by publishing a new record, which is its signed description of itself. Otherwise each
 * member marks it as failed when its own suspicion timeout expires. No message states that a member has failed, so one
 * member cannot make the others mark a member as failed.
 */

import { Comparison } from './comparison.ts'
import { Detector } from './detector.ts'
import { mix32 } from './hash.ts'
import { Links, type Step } from './links.ts'
import type { GossipOptions } from './options.ts'
import { Overlay } from './overlay.ts'
import { mergeAccusations, suspicionTimeoutMs } from './suspicion.ts'
import { type Entry, MemberTable } from './table.ts'
import type { Accusation, Effects, Forced, Input, MemberRecord, Message } from './types.ts'

/** If more than this number of necessary ticks are missing, the process is assumed to have been stalled. */
const STALL_TICKS = 5
/**
 * Interval at which an accusation is sent again while its member is suspect. A lost message would hide an accuser, and
 * with fewer accusers the suspicion timeout is much longer.
 */
const RETELL_MS = 500
/** Interval between scans for members that failed or left long enough ago to be removed from the table. */
const FORGET_INTERVAL_MS = 60_000
/** Number of members that a node without any link tries to contact in each round. */
const ALONE_CONTACTS = 3
/** Interval between the rounds in which a node without any link tries to contact members. */
const ALONE_INTERVAL_MS = 1000
/** How often a client with an unreachable neighbour checks its link to a server. */
const SERVER_LINK_INTERVAL_MS = 500
/**
 * Number of conflicting records from one other process after which it is reported as using this node's identity. A
 * single record may be left over from an earlier start, but a process that keeps publishing must still be running.
 */
const DUPLICATE_RECORDS = 3
/** Maximum number of other processes with this node's identity that are tracked. */
const MAX_DUPLICATES = 16

const noEffects = (): Effects => ({
  messages: [],
  changed: new Set(),
  links: undefined,
  refute: false,
  duplicate: undefined
})

/** The timers of a member that is suspect. */
interface Suspect {
  /** The time from which the suspicion timeout is measured. */
  sinceMs: number
  /** When the accusation was last sent to the linked peers. */
  toldMs: number
}

const isLive = ({ status }: Entry): boolean => status === 'alive' || status === 'suspect'

export class GossipCore {
  readonly #options: GossipOptions
  readonly #step: Step
  readonly #table = new MemberTable()
  readonly #links: Links
  readonly #overlay: Overlay
  readonly #detector: Detector
  readonly #comparison: Comparison
  readonly #self: Entry
  /** Number of members that are alive or suspect, this node included. */
  #live = 1
  #neighbours: ReadonlySet<string> = new Set()
  readonly #suspects = new Map<string, Suspect>()
  /** The peers to which this node keeps a temporary link, each with the time at which that link expires. */
  readonly #contacts = new Map<string, number>()
  /** Whether the neighbours or the contacts have changed, so that the set of links must be recomputed. */
  #linksChanged = false
  #remembered: readonly string[] = []
  /**
   * For each other process that uses this node's peer ID, the number of conflicting records received from it, indexed
   * by process ID.
   */
  readonly #duplicates = new Map<number, number>()
  /**
   * The incarnation of the last conflicting record that another process published under this node's peer ID. That
   * process is usually an earlier start of this node.
   */
  #highestSeen = 0
  #random: number
  #reconnectMs: number
  #serverLinkMs = 0
  #forgetMs: number
  #dueMs = 0
  /**
   * Sequence number of the last ping that was sent before this node published its current record. A peer that
   * acknowledges a later ping has received that record.
   */
  #publishedAfter = 0

  /** @param seed - an unsigned 32-bit integer that seeds the random choices. It should differ for each process */
  constructor(self: MemberRecord, seed: number, nowMs: number, options: GossipOptions) {
    this.#options = options
    this.#step = { nowMs, effects: noEffects() }
    this.#self = this.#table.add(self, 'alive', nowMs)
    this.#links = new Links(this.#table, options, this.#step)
    this.#overlay = new Overlay({ peerId: self.peerId, idHash: this.#self.idHash }, options.rings)
    this.#comparison = new Comparison(this.#table, this.#links, self.peerId, options, this.#step)
    this.#detector = new Detector(this.#table, this.#links, options, this.#step, {
      accuse: (link, closed) => this.#accuse(link.peerId, closed, false),
      // A server is asked about a client behind a router again and again, and opening a link takes too long for a
      // probe.
      contact: (peerId) => {
        const isOwnClient = self.role === 'server' && this.#table.get(peerId)?.record.role === 'client'
        this.#contact(peerId, isOwnClient ? options.contactMs : options.probeContactMs)
      },
      random: () => this.#draw()
    })
    this.#random = seed
    this.#reconnectMs = nowMs
    this.#forgetMs = nowMs
  }

  /** Returns the entries of all members, including this node. The caller must not modify them. */
  entries(): IterableIterator<Readonly<Entry>> {
    return this.#table.values()
  }

  entry(peerId: string): Readonly<Entry> | undefined {
    return this.#table.get(peerId)
  }

  /**
   * Whether a record with this peer ID and incarnation would be accepted into the table. If not, the caller can skip
   * checking its signature.
   */
  isNews(peerId: string, incarnation: number): boolean {
    const entry = this.#table.get(peerId)
    return entry === undefined
      ? this.#table.size < this.#options.maxMembers || this.#findStale() !== undefined
      : incarnation > entry.record.incarnation
  }

  /** The lowest incarnation that the next record of this node may have. */
  get nextIncarnation(): number {
    return Math.max(this.#self.record.incarnation, this.#highestSeen) + 1
  }

  /** Whether every linked peer has acknowledged the current record of this node. */
  get published(): boolean {
    for (const link of this.#links.values()) if (link.up && link.acknowledged <= this.#publishedAfter) return false
    return true
  }

  /** Whether this node has received all records that it lacked from the peer since their link came up. */
  hasExchanged(peerId: string): boolean {
    return this.#links.get(peerId)?.exchanged === true
  }

  /** The health score of this node, as Lifeguard defines it. A healthy node has 0, and higher scores are worse. */
  get health(): number {
    return this.#detector.health
  }

  /**
   * Processes one input, and returns the actions that the caller must perform.
   *
   * @param nowMs - the current time, which must never be earlier than in the previous step
   */
  step(nowMs: number, input: Input): Effects {
    const effects = noEffects()
    const gapMs = nowMs - Math.max(this.#step.nowMs, this.#dueMs - this.#options.tickMs)
    this.#step.nowMs = nowMs
    this.#step.effects = effects
    if (gapMs > STALL_TICKS * this.#options.tickMs) this.#onStall(gapMs)
    this.#take(input)
    this.#links.flush()
    if (this.#linksChanged) this.#updateLinks()
    this.#dueMs = this.#findDueMs()
    return effects
  }

  /** Ticks before this time would do nothing, so the caller may leave them out. Each step can change the time. */
  get dueMs(): number {
    return this.#dueMs
  }

  #findDueMs(): number {
    if (this.#suspects.size > 0 || this.#contacts.size > 0 || this.#links.hasNews) return 0
    // A client that may need a link to a server has a neighbour that is silent, so the detector asks for every tick.
    return Math.min(this.#detector.dueMs(this.#neighbours), this.#reconnectMs, this.#forgetMs)
  }

  #take(input: Input): void {
    switch (input.type) {
      case 'tick':
        this.#onTick()
        break
      case 'message':
        this.#onMessage(input.from, input.message)
        break
      case 'hello':
        this.#onRecord(input.record, 0, input.record.peerId)
        break
      case 'up':
        this.#onUp(input.peerId)
        break
      case 'down':
        this.#onDown(input.peerId)
        break
      case 'unreachable': {
        const link = this.#links.get(input.peerId)
        if (link !== undefined && this.#neighbours.has(input.peerId)) this.#detector.onUnreachable(link)
        break
      }
      case 'self':
        this.#onSelf(input.record)
        break
      case 'contact':
        this.#contact(input.peerId)
        break
      case 'remember':
        this.#remembered = input.peerIds
        break
      case 'force-leave':
        this.#accuse(input.peerId, false, input.forced)
        break
    }
  }

  // --- time ----------------------------------------------------------------------------------------------------------

  #onTick(): void {
    const { nowMs } = this.#step
    if (this.#self.record.departure === 'none') this.#detector.onTick(this.#neighbours)
    for (const [peerId, suspect] of this.#suspects) this.#checkSuspect(peerId, suspect)
    for (const [peerId, untilMs] of this.#contacts) {
      if (nowMs < untilMs) continue
      this.#contacts.delete(peerId)
      this.#linksChanged = true
    }
    if (nowMs >= this.#reconnectMs) this.#reconnect()
    if (nowMs >= this.#serverLinkMs) this.#keepServerLink()
    if (nowMs >= this.#forgetMs) this.#forgetOld()
  }

  /**
   * Handles a period in which this process did not run. It could not receive messages during that period, so the
   * timeouts of all other members are extended by its length.
   */
  #onStall(gapMs: number): void {
    this.#detector.worsen()
    for (const link of this.#links.values()) {
      link.heardMs += gapMs
      if (link.silentSinceMs !== undefined) link.silentSinceMs += gapMs
    }
    for (const suspect of this.#suspects.values()) suspect.sinceMs += gapMs
  }

  #checkSuspect(peerId: string, suspect: Suspect): void {
    const entry = this.#table.get(peerId)
    if (entry?.accusation === undefined || entry.status !== 'suspect') {
      this.#suspects.delete(peerId)
      return
    }
    const { nowMs } = this.#step
    // The accusation must reach the member, and its refutation must come back.
    const slackMs = 2 * (this.#links.get(peerId)?.roundTripMs ?? 0)
    if (nowMs - suspect.sinceMs - slackMs < suspicionTimeoutMs(entry.accusation, this.#live - 1, this.#options)) {
      if (nowMs - suspect.toldMs < RETELL_MS) return
      suspect.toldMs = nowMs
      this.#links.spread(peerId, 'accusation', undefined)
      return
    }
    const link = this.#links.get(peerId)
    if (link?.up === true && link.heardMs > suspect.sinceMs && link.silentSinceMs === undefined) {
      // This node has heard from the member since the accusation, so the member is alive and will refute it. The
      // timeout restarts.
      suspect.sinceMs = link.heardMs
      return
    }
    this.#suspects.delete(peerId)
    // The failure is dated back to the time at which the member became suspect.
    this.#setStatus(entry, entry.accusation.forced ? 'left' : 'failed', nowMs - entry.sinceMs)
  }

  /**
   * Occasionally tries to reach a failed member. A node without any link tries more often, and also tries the members
   * that it remembers from before its restart.
   */
  #reconnect(): void {
    const { nowMs } = this.#step
    const alone = ![...this.#links.values()].some((link) => link.up)
    this.#reconnectMs = nowMs + (alone ? ALONE_INTERVAL_MS : this.#options.reconnectIntervalMs)
    if (this.#self.record.departure !== 'none') return
    const failed: string[] = []
    for (const entry of this.#table.values()) if (entry.status === 'failed') failed.push(entry.record.peerId)
    if (alone) {
      const candidates = [...failed, ...this.#remembered]
      for (let i = 0; i < ALONE_CONTACTS && candidates.length > 0; i++) {
        this.#contact(candidates[this.#draw() % candidates.length]!)
      }
      return
    }
    // The probability is chosen so that, across all live members, each failed member is tried about once per interval.
    if (failed.length > 0 && this.#draw() % this.#live < failed.length) {
      this.#contact(failed[this.#draw() % failed.length]!)
    }
  }

  /**
   * Makes a client keep a link to a server while it cannot connect to one of its neighbours, because both clients may
   * be behind NAT routers. The server probes that neighbour on the client's behalf. If the client can reach no
   * neighbour at all, the server also relays its updates.
   */
  #keepServerLink(): void {
    this.#serverLinkMs = this.#step.nowMs + SERVER_LINK_INTERVAL_MS
    const { role, departure } = this.#self.record
    if (role !== 'client' || departure !== 'none') return
    if (![...this.#neighbours].some((peerId) => this.#links.get(peerId)?.isIndirect)) return
    const isLiveServer = (entry: Entry | undefined): boolean => entry?.record.role === 'server' && isLive(entry)
    const linked = [...this.#links.values()].find(({ peerId, up }) => up && isLiveServer(this.#table.get(peerId)))
    // Failed servers are candidates too, because a client that has no link regards all servers as failed.
    const isServer = ({ record, status }: Entry): boolean => record.role === 'server' && status !== 'left'
    const servers = linked === undefined ? [...this.#table.values()].filter(isServer) : []
    const server = linked?.peerId ?? servers[this.#draw() % servers.length]?.record.peerId
    if (server !== undefined) this.#contact(server)
  }

  #forgetOld(): void {
    const { nowMs } = this.#step
    this.#forgetMs = nowMs + FORGET_INTERVAL_MS
    for (const entry of [...this.#table.values()]) {
      if (!isLive(entry) && nowMs - entry.sinceMs > this.#options.forgetAfterMs) this.#forget(entry)
    }
  }

  #forget(entry: Entry): void {
    this.#table.remove(entry)
    this.#step.effects.changed.add(entry.record.peerId)
  }

  // --- links ---------------------------------------------------------------------------------------------------------

  #onUp(peerId: string): void {
    const link = this.#links.open(peerId)
    link.up = true
    link.lost = false
    link.isIndirect = false
    link.timeoutFactor = 1
    link.heardMs = this.#step.nowMs
    link.silentSinceMs = undefined
    link.asked = undefined
    link.news.clear()
    link.differsSinceMs = undefined
    link.comparedMs = undefined
    link.exchangePing = undefined
    link.exchanged = false
    link.news.set(this.#self.record.peerId, 'record')
    this.#links.ping(link)
    if (this.#neighbours.has(peerId)) this.#linksChanged = true
  }

  #onDown(peerId: string): void {
    const link = this.#links.get(peerId)
    if (link === undefined) return
    link.up = false
    link.lost = true
    link.silentSinceMs = this.#step.nowMs
    link.news.clear()
    if (!this.#isWanted(peerId)) this.#links.drop(peerId)
  }

  #contact(peerId: string, forMs = this.#options.contactMs): void {
    if (peerId === this.#self.record.peerId) return
    if (!this.#contacts.has(peerId) || this.#links.get(peerId)?.up !== true) this.#linksChanged = true
    this.#contacts.set(peerId, Math.max(this.#contacts.get(peerId) ?? 0, this.#step.nowMs + forMs))
  }

  #isWanted(peerId: string): boolean {
    return this.#neighbours.has(peerId) || this.#contacts.has(peerId)
  }

  #updateLinks(): void {
    this.#linksChanged = false
    this.#neighbours = this.#chooseNeighbours()
    const wanted = new Set([...this.#neighbours, ...this.#contacts.keys()])
    for (const peerId of wanted) this.#links.open(peerId)
    for (const link of [...this.#links.values()])
      if (!link.up && !wanted.has(link.peerId)) this.#links.drop(link.peerId)
    this.#step.effects.links = wanted
  }

  /**
   * Returns the neighbours that the overlay selects, plus one former neighbour for each selected neighbour whose link
   * is not up yet. Keeping former neighbours ensures that a flood of nonexistent members cannot isolate this node from
   * the real members.
   */
  #chooseNeighbours(): ReadonlySet<string> {
    const neighbours = this.#overlay.neighbours()
    let unreached = 0
    for (const peerId of neighbours) if (this.#links.get(peerId)?.up !== true) unreached++
    for (const peerId of this.#neighbours) {
      if (unreached === 0) break
      const entry = this.#table.get(peerId)
      if (neighbours.has(peerId) || entry === undefined || !isLive(entry) || this.#links.get(peerId)?.up !== true)
        continue
      neighbours.add(peerId)
      unreached--
    }
    return neighbours
  }

  // --- messages ------------------------------------------------------------------------------------------------------

  #onMessage(from: string, message: Message): void {
    for (const update of message.updates) {
      if (update.type === 'record') this.#onRecord(update.record, update.ageSeconds, from)
      else this.#onAccusation(update.accusation, update.ageSeconds, from)
    }
    const link = this.#links.get(from)
    if (link === undefined) return
    this.#detector.onHeard(link)
    const { body } = message
    if (body.type === 'ping') this.#links.send(link, { type: 'ack', sequence: body.sequence })
    else if (body.type === 'ack') this.#links.onAcknowledged(link, body.sequence)
    this.#detector.onMessage(link, message)
    this.#comparison.onMessage(link, message)
    this.#comparison.onHash(link, message.tableHash)
  }

  #onSelf(record: MemberRecord): void {
    this.#table.update(this.#self, record, undefined)
    this.#step.effects.changed.add(record.peerId)
    this.#setStatus(this.#self, record.departure === 'none' ? 'alive' : 'left')
    this.#publishedAfter = this.#links.sequence
    this.#links.spread(record.peerId, 'record', undefined)
    for (const link of this.#links.values()) if (link.up) this.#links.ping(link)
  }

  #onRecord(record: MemberRecord, ageSeconds: number, from: string): void {
    const { peerId, incarnation } = record
    if (peerId === this.#self.record.peerId) {
      this.#onOwnRecord(record)
      return
    }
    let entry = this.#table.get(peerId)
    if (entry === undefined) {
      const ageMs = record.departure === 'none' ? 0 : ageSeconds * 1000
      if (ageMs >= this.#options.forgetAfterMs || !this.#makeRoom()) return
      entry = this.#table.add(record, record.departure === 'none' ? 'alive' : 'left', this.#step.nowMs - ageMs)
      if (isLive(entry)) this.#onLive(entry)
      this.#step.effects.changed.add(peerId)
    } else if (incarnation > entry.record.incarnation) {
      this.#table.update(entry, record, undefined)
      this.#setStatus(entry, record.departure === 'none' ? 'alive' : 'left')
      this.#step.effects.changed.add(peerId)
    } else {
      const link = this.#links.get(from)
      if (incarnation === entry.record.incarnation) link?.news.delete(peerId)
      else if (link !== undefined) this.#links.tell(link, peerId, 'record')
      return
    }
    this.#links.spread(peerId, 'record', from)
  }

  /**
   * Handles a received record that has this node's peer ID. If another process made that record and it is not older
   * than this node's own, this node must supersede it with a new record.
   */
  #onOwnRecord(record: MemberRecord): void {
    const own = this.#self.record
    if (record.incarnation < own.incarnation || record.processId === own.processId) return
    this.#highestSeen = record.incarnation
    this.#step.effects.refute = true
    if (record.departure !== 'none') return
    const times = (this.#duplicates.get(record.processId) ?? 0) + 1
    if (this.#duplicates.size < MAX_DUPLICATES || times > 1) this.#duplicates.set(record.processId, times)
    if (times >= DUPLICATE_RECORDS) this.#step.effects.duplicate = record
  }

  // --- accusations ---------------------------------------------------------------------------------------------------

  #accuse(peerId: string, closed: boolean, forced: Forced): void {
    const entry = this.#table.get(peerId)
    if (entry === undefined) return
    const { incarnation } = entry.record
    this.#onAccusation({ peerId, incarnation, accusers: [this.#self.record.peerId], closed, forced }, 0, undefined)
  }

  #onAccusation(accusation: Accusation, ageSeconds: number, from: string | undefined): void {
    const { peerId, incarnation } = accusation
    const entry = this.#table.get(peerId)
    if (entry === this.#self) {
      if (incarnation === entry.record.incarnation && entry.status === 'alive') {
        this.#step.effects.refute = true
        this.#detector.worsen()
      }
      return
    }
    const link = from === undefined ? undefined : this.#links.get(from)
    if (entry === undefined || incarnation > entry.record.incarnation) {
      // This node has missed the record that the accusation refers to, so it requests that record.
      if (link !== undefined) this.#links.send(link, { type: 'want', peerIds: [peerId] })
      return
    }
    if (incarnation < entry.record.incarnation) {
      if (link !== undefined) this.#links.tell(link, peerId, 'record')
      return
    }
    if (entry.status === 'left' && accusation.forced !== 'pruned') return
    const merged = mergeAccusations(entry.accusation, accusation)
    const isComplete = mergeAccusations(accusation, merged) === accusation
    if (merged === entry.accusation) {
      if (!isComplete && link !== undefined) this.#links.tell(link, peerId, 'accusation')
      return
    }
    this.#table.update(entry, entry.record, merged)
    if (merged.forced === 'pruned') this.#step.effects.changed.add(peerId)
    if (entry.status === 'alive') {
      this.#suspects.set(peerId, { sinceMs: this.#step.nowMs, toldMs: this.#step.nowMs })
      // The age in the message is used only if this node learned of the member in this same step. A member that was
      // already known is regarded as alive until now.
      const isNew = entry.sinceMs === this.#step.nowMs
      this.#setStatus(entry, 'suspect', isNew ? Math.min(ageSeconds * 1000, this.#options.forgetAfterMs) : 0)
    } else if (entry.status === 'failed' && merged.forced) {
      this.#setStatus(entry, 'left')
    }
    this.#links.spread(peerId, 'accusation', isComplete ? from : undefined)
    // The ping carries the accusation to the accused member, which can then refute it immediately.
    const accused = this.#links.get(peerId)
    if (accused?.up === true) this.#links.ping(accused)
  }

  // --- members -------------------------------------------------------------------------------------------------------

  #setStatus(entry: Entry, status: Entry['status'], ageMs = 0): void {
    if (entry.status === status) return
    const wasLive = isLive(entry)
    entry.status = status
    entry.sinceMs = this.#step.nowMs - ageMs
    this.#step.effects.changed.add(entry.record.peerId)
    if (entry === this.#self || wasLive === isLive(entry)) return
    if (wasLive) this.#onGone(entry)
    else this.#onLive(entry)
  }

  #onLive(entry: Entry): void {
    this.#live++
    if (this.#overlay.add(placeOf(entry))) this.#linksChanged = true
  }

  #onGone(entry: Entry): void {
    this.#live--
    if (this.#overlay.remove(entry.record.peerId, () => this.#livePlaces())) this.#linksChanged = true
  }

  *#livePlaces(): IterableIterator<{ peerId: string; idHash: number }> {
    for (const entry of this.#table.values()) if (isLive(entry)) yield placeOf(entry)
  }

  /**
   * If the table is full, evicts a member that has failed or left.
   *
   * @returns whether the table has room for one more member
   */
  #makeRoom(): boolean {
    if (this.#table.size < this.#options.maxMembers) return true
    const stale = this.#findStale()
    if (stale !== undefined) this.#forget(stale)
    return stale !== undefined
  }

  #findStale(): Entry | undefined {
    for (const entry of this.#table.values()) if (!isLive(entry) && entry !== this.#self) return entry
    return undefined
  }

  #draw(): number {
    this.#random = (this.#random + 0x9e37_79b9) >>> 0
    return mix32(this.#random)
  }
}

const placeOf = (entry: Entry): { peerId: string; idHash: number } => ({
  peerId: entry.record.peerId,
  idHash: entry.idHash
})
