/**
 * What a leader knows of one peer, and which messages it may send next. A state machine:
 *
 * ```
 *            the peer accepts                a refusal, or the stream broke
 *  probe  ───────────────────────▶ replicate ───────────────────────▶ probe
 *    │                                 │
 *    └──── needs entries that the log no longer has ────▶ snapshot ── installed, failed or silent ──▶ probe
 * ```
 *
 * - `probe`: it is unknown up to where the logs agree. The leader sends one message with entries at a time.
 * - `replicate`: the logs agree up to `matchIndex`. The leader sends messages without waiting for answers, within the limits of `Inflight`, so
 *   `nextIndex` is ahead of the answers (paper §5.3; dissertation §10.2.1, pipelining).
 * - `snapshot`: the peer fetches a snapshot or waits for one. The leader sends no entries.
 *
 * All transitions are methods of this class. `replication.ts` and `leading.ts` call them.
 */

import type { Health, Index, LogBase, NodeId } from './types.ts'

/** The messages in flight to one peer as plain data, oldest first. */
interface InflightCheckpoint {
  readonly maxMessages: number
  readonly maxBytes: number
  readonly lastIndexes: readonly Index[]
  readonly bytes: readonly number[]
}

/** A ring of the messages with entries in flight to one peer: their number, their bytes, and the last index of each. */
class Inflight {
  readonly #lastIndexes: Float64Array
  readonly #bytes: Float64Array
  readonly #maxMessages: number
  readonly #maxBytes: number
  #start = 0
  count = 0
  bytes = 0

  constructor(maxMessages: number, maxBytes: number) {
    this.#maxMessages = maxMessages
    this.#maxBytes = maxBytes
    this.#lastIndexes = new Float64Array(maxMessages)
    this.#bytes = new Float64Array(maxMessages)
  }

  /**
   * Whether the leader must wait before it sends more. A message may exceed the byte limit if the ring was below it, so that a large entry can always
   * be sent.
   */
  get full(): boolean {
    return this.count >= this.#maxMessages || this.bytes >= this.#maxBytes
  }

  add(lastIndex: Index, bytes: number): void {
    const at = (this.#start + this.count) % this.#maxMessages
    this.#lastIndexes[at] = lastIndex
    this.#bytes[at] = bytes
    this.count++
    this.bytes += bytes
  }

  /** Removes all messages that end at or below `index`, because they have arrived. */
  freeThrough(index: Index): void {
    while (this.count > 0 && this.#lastIndexes[this.#start]! <= index) {
      this.bytes -= this.#bytes[this.#start]!
      this.#start = (this.#start + 1) % this.#maxMessages
      this.count--
    }
  }

  clear(): void {
    this.count = 0
    this.bytes = 0
  }

  /** Returns the content as plain data, for `restore`. */
  capture(): InflightCheckpoint {
    const lastIndexes: number[] = []
    const bytes: number[] = []
    for (let i = 0; i < this.count; i++) {
      const at = (this.#start + i) % this.#maxMessages
      lastIndexes.push(this.#lastIndexes[at]!)
      bytes.push(this.#bytes[at]!)
    }
    return { maxMessages: this.#maxMessages, maxBytes: this.#maxBytes, lastIndexes, bytes }
  }

  /** Replaces the content of a ring with the same limits. The position within the ring does not matter. */
  restore({ lastIndexes, bytes }: InflightCheckpoint): void {
    this.clear()
    for (const [at, lastIndex] of lastIndexes.entries()) this.add(lastIndex, bytes[at]!)
  }
}

export type ProgressState = 'probe' | 'replicate' | 'snapshot'

export class Progress {
  readonly id: NodeId
  state: ProgressState = 'probe'
  /** The last index up to which the peer's durable log is known to agree. Only an answer of the peer raises it. Never decreases. */
  matchIndex: Index = 0
  /** The next entry to send. `matchIndex < nextIndex`. In `probe` it is a guess; in `replicate` it is ahead of the answers. */
  nextIndex: Index
  readonly inflight: Inflight
  /** In `probe`: a message with entries was sent. The next one follows after an answer or with the next heartbeat. */
  probeSent = false
  /** In `snapshot`: the snapshot that the peer should fetch. Undefined while the leader is making it. */
  snapshot: LogBase | undefined
  /** In `snapshot`: when this state began, or the peer last reported that the transfer continues. Milliseconds. */
  snapshotAtMs = 0
  /** The number of failed transfers in a row. */
  failedSnapshots = 0
  /** The leader offers no snapshot to this peer before this time, because the last transfer failed. Milliseconds. */
  snapshotNotBeforeMs = Number.NEGATIVE_INFINITY
  /** The highest commit index that a message to this peer carried. */
  sentCommitIndex: Index = 0
  /** When a message was last sent. Milliseconds. */
  sentAtMs = Number.NEGATIVE_INFINITY
  /** When an answer of this term last arrived. Milliseconds. */
  contactAtMs = Number.NEGATIVE_INFINITY
  /** When this leader began to track the peer. Its silence is measured from this time at the earliest. Milliseconds. */
  readonly knownSinceMs: number
  /** The health that the peer last reported. */
  health: Health = 'good'
  /** The peer gets no leadership without a request before this time, because it was unfit lately. Milliseconds. */
  doubtedUntilMs = Number.NEGATIVE_INFINITY
  priority = 0
  /** The highest read position that the peer confirmed. */
  readPosition = 0
  /** How often in a row the peer refused entries that it had acknowledged. A few such refusals may be late ones; many mean that it lost its log. */
  lostLogRefusals = 0
  /** Entries that were sent may be lost, and the peer has not answered since (`lost-entries.ts`). */
  mayHaveLost = false
  /** How often entries did not reach the peer since it last received some, and when that first happened. */
  losses = 0
  firstLossMs = 0
  /** When an answer last made the leader send entries again. Milliseconds. */
  resentAtMs = 0
  /** The peer has accepted nothing, not even a heartbeat, since it refused a message. That is no loss unless it falls silent. */
  hasJustRefused = false
  /** Until this time the leader tells the removed peer that its removal is committed. Undefined for members. Milliseconds. */
  removalNoticeUntilMs: number | undefined

  constructor(id: NodeId, nextIndex: Index, nowMs: number, maxMessages: number, maxBytes: number) {
    this.id = id
    this.nextIndex = nextIndex
    this.knownSinceMs = nowMs
    this.inflight = new Inflight(maxMessages, maxBytes)
  }

  /** Whether entries must wait for an answer to a probe, for room in the ring, or for a snapshot. */
  get paused(): boolean {
    return this.state === 'probe' ? this.probeSent : this.state === 'snapshot' || this.inflight.full
  }

  get #hasEntriesUnderWay(): boolean {
    return this.probeSent || this.inflight.count > 0
  }

  /** Searches for the last index at which the logs agree, from `nextIndex` down. */
  becomeProbe(nextIndex: Index): void {
    this.state = 'probe'
    this.probeSent = false
    this.snapshot = undefined
    this.nextIndex = Math.max(nextIndex, this.matchIndex + 1)
    this.inflight.clear()
  }

  /** The logs agree up to `matchIndex`. Sends entries without waiting for answers from now on. */
  becomeReplicate(): void {
    this.state = 'replicate'
    this.failedSnapshots = 0
    this.probeSent = false
    this.snapshot = undefined
    this.nextIndex = this.matchIndex + 1
    this.inflight.clear()
  }

  /** The peer needs a snapshot, which the leader has not chosen yet. */
  becomeSnapshot(nowMs: number): void {
    this.state = 'snapshot'
    this.snapshot = undefined
    this.snapshotAtMs = nowMs
    this.inflight.clear()
    // No entries are sent in this state, so none can be lost.
    this.probeSent = false
    this.mayHaveLost = false
    this.hasJustRefused = false
    this.losses = 0
  }

  /** The stream to the peer broke or was opened. Messages in flight may be lost, so the leader probes again from the last known position. */
  streamChanged(): void {
    if (this.#hasEntriesUnderWay) this.mayHaveLost = true
    if (this.state === 'replicate') this.becomeProbe(this.matchIndex + 1)
    else if (this.state === 'probe') this.becomeProbe(this.nextIndex)
  }

  /** Records a message with entries up to `lastIndex`. */
  sent(lastIndex: Index, bytes: number): void {
    if (this.state === 'replicate') {
      this.nextIndex = lastIndex + 1
      this.inflight.add(lastIndex, bytes)
    } else {
      this.probeSent = true
    }
  }

  /**
   * Records that the peer's durable log agrees up to `index`.
   *
   * @returns whether this was not known before
   */
  agreed(index: Index): boolean {
    this.lostLogRefusals = 0
    this.hasJustRefused = false
    const news = index > this.matchIndex
    if (news) {
      this.matchIndex = index
      this.mayHaveLost = false
      this.losses = 0
    }
    if (this.nextIndex <= this.matchIndex) this.nextIndex = this.matchIndex + 1
    if (this.state === 'replicate') this.inflight.freeThrough(index)
    return news
  }

  /**
   * Records that the peer refused a message which followed `refusedIndex`. `agreeIndex` is the highest index at which the logs can agree. A late
   * refusal, which a newer answer has overtaken, changes only `lostLogRefusals`. `nextIndex` always stays above `matchIndex`.
   *
   * @returns whether there is a new position to probe
   */
  refused(refusedIndex: Index, agreeIndex: Index): boolean {
    if (this.state === 'snapshot') return false
    if (refusedIndex <= this.matchIndex) {
      this.lostLogRefusals++
      return false
    }
    if (this.state === 'probe' && refusedIndex !== this.nextIndex - 1) return false
    if (this.state === 'replicate') this.mayHaveLost = true
    this.hasJustRefused = true
    this.becomeProbe(Math.min(refusedIndex, agreeIndex + 1))
    return true
  }
}
