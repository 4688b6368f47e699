/**
 * The state of one node, which all rules of the core share, and its two kinds of output: effects, and the one `persist` effect at the end of a step.
 *
 * The rules are functions over `CoreState` in the other files of this folder; `raft.ts` calls them. Each step collects everything that must become
 * durable, and all messages that must wait for it, in one `persist` effect.
 */

import { FIRST_LEVEL, SUPPORTED_LEVEL } from './announcements.ts'
import { campaignDelayMs, jitterShare } from './campaign-delay.ts'
import { noDigests } from './digest-marks.ts'
import { invariant } from './invariants.ts'
import type { Log } from './log.ts'
import { isOnlyVoter } from './members.ts'
import type { Message } from './messages.ts'
import { measure, newPace, silenceMs, timeoutMs } from './pace.ts'
import { Prng } from './prng.ts'
import type { Progress } from './progress.ts'
import type {
  Checksum,
  CoreInit,
  CoreOptions,
  Effect,
  Envelope,
  Health,
  Index,
  LogBase,
  NodeId,
  RefusalReason,
  Role,
  Term
} from './types.ts'

/**
 * The number of read requests that one start of a node may number. If it sends more, an answer to a request of the previous start would have to be
 * that late as well to be mistaken.
 */
const QUESTIONS_PER_START = 0x1_0000

/**
 * The most writes under way. Beyond that, messages that wait for the disk are dropped, as the network may do. Otherwise they would fill the memory
 * while a disk hangs.
 */
const MAX_PENDING_PERSISTS = 16_384

/** A persist effect that is not durable yet. */
interface PendingPersist {
  readonly seq: number
  /** The last entry that this write makes durable. Lowered when entries are cut, so that the write does not count for their successors. */
  throughIndex: Index
  /** The hard state in it, if any. */
  readonly hardState: { readonly term: Term; readonly votedFor: NodeId | undefined } | undefined
  readonly atMs: number
}

/** What is on disk or being written between two steps, as plain data (`checkpoint.ts`). */
export interface WritesCheckpoint {
  readonly durableTerm: Term
  readonly durableVote: NodeId | undefined
  readonly pending: readonly PendingPersist[]
  readonly lastSeq: number
}

/** A read that waits on the leader. It comes from this node (`ticket`) or from a follower (`from`, `id`). */
export interface LeaderRead {
  readonly ticket: number | undefined
  readonly from: NodeId | undefined
  readonly id: number
  readonly position: number
  /** The commit index when the read arrived; 0 if no entry of the leader's term was committed then. */
  readonly index: Index
}

/** The state that a node has only while it leads. */
export interface Leading {
  readonly peers: Map<NodeId, Progress>
  /** The empty entry that opened the term. If `noopIndex <= commitIndex`, this leader has committed an entry of its own term. */
  readonly noopIndex: Index
  /** The silence of peers counts from this time at the earliest: the start of the term, or the end of a pause of this node. Milliseconds. */
  quorumFloorMs: number
  /** Reads in order of their position. */
  reads: LeaderRead[]
  /** The number of reads so far. Every message to a peer carries it. */
  readPosition: number
  /** The number of pauses of this node since it last heard a quorum. */
  toleratedPauses: number
  /** An entry that the group has committed but this node's disk does not have, and since when; undefined if there is none. */
  diskBehind: { readonly index: Index; sinceMs: number } | undefined
  /** The highest read position for which a round of heartbeats was sent. */
  roundPosition: number
  /** Start of the quiet period after which the leader may hand over by itself. Every attempt postpones it. Milliseconds. */
  settledFromMs: number
  /** The number of attempts to hand over without a request. */
  handOvers: number
}

/** Reads of this node while another leads. */
export interface FollowerReads {
  /** Oldest first. `id` is the number of the first request that was sent after the read arrived; it is `lastId + 1` until then. */
  waiting: { readonly ticket: number; readonly atMs: number; readonly id: number }[]
  /** The number of the last request to the leader, and when it was sent. */
  lastId: number
  sentAtMs: number
}

/** A transfer of leadership under way. It is kept after this node stopped leading, until the new leader is known. */
export interface Transfer {
  /** The request to answer; undefined if the leader began the transfer by itself. */
  readonly ticket: number | undefined
  to: NodeId
  /** The request named this target, so its health does not matter. */
  readonly named: boolean
  readonly deadlineMs: number
  sent: boolean
}

export class CoreState {
  readonly id: NodeId
  readonly options: CoreOptions
  readonly checksum: Checksum
  readonly prng: Prng
  readonly log: Log

  /** The effects of the current step. */
  out: Effect[] = []
  /** The time of the current step. Milliseconds. */
  nowMs = 0
  lastTickMs: number | undefined
  halted = false

  term: Term
  votedFor: NodeId | undefined
  role: Role = 'follower'
  /** The leader of `term`, if it is known. */
  leader: NodeId | undefined
  /** When the leader was last heard. Milliseconds. */
  leaderContactMs = Number.NEGATIVE_INFINITY
  /** The time at which a node in good health and of normal priority campaigns; undefined before the first step. Milliseconds. */
  electionDeadlineMs: number | undefined
  /** The number of pauses in a row after which this node restarted its election timeout. */
  toleratedPauses = 0
  /** The number of further campaigns that need not wait for an election timeout, because the stream to the leader broke. */
  earlyCampaigns = 0
  /** The end of the wait after the last pause. Milliseconds. */
  stallWaitEndMs = Number.NEGATIVE_INFINITY
  readonly pace = newPace()
  /** Votes or pre-votes of the current election. */
  readonly votes = new Map<NodeId, boolean>()
  /** Set exactly while `role` is `leader`. */
  leading: Leading | undefined
  /**
   * Each start of a node numbers its requests from another place, so that an answer to a request of the previous start is not mistaken for a new
   * one. The first number is below 2^47, which leaves 2^47 more within the 48 bits of the wire format.
   */
  readonly followerReads: FollowerReads
  transfer: Transfer | undefined
  /** Digests of the members' states. */
  readonly digests = noDigests()
  /** How fit this node is to lead, as judged by its driver. */
  health: Health = 'good'
  /** Since when `health` has its value. Milliseconds. */
  healthSinceMs = Number.NEGATIVE_INFINITY
  /** The pause of a leader whose entries reached no majority, and the number of such pauses lately (`lost-entries.ts`). */
  readonly setback = {
    count: 0,
    untilMs: Number.NEGATIVE_INFINITY,
    noCampaignUntilMs: Number.NEGATIVE_INFINITY,
    deposedAtMs: Number.NEGATIVE_INFINITY
  }
  /** The highest feature level that this version knows. */
  readonly supportedLevel: number
  /** The feature level that every member knows, connected or not. `minLevel <= supportedLevel`. */
  readonly minLevel: number
  /** The highest feature level that each connected peer knows. */
  readonly peerLevels = new Map<NodeId, number>()
  /** The snapshot being installed. Meanwhile the log accepts no entries, because the snapshot will replace it. */
  installing: LogBase | undefined

  /** The hard state on disk. */
  #durableTerm: Term
  #durableVote: NodeId | undefined
  #hardStateChanged = false
  #truncateFrom: Index | undefined
  #release: Envelope[] = []
  /** In order of `seq`. Short, because a driver merges the effects that gather while one write runs. */
  readonly #pending: PendingPersist[] = []
  #lastSeq = 0

  constructor(init: CoreInit, log: Log) {
    this.id = init.id
    this.options = init.options
    this.checksum = init.checksum
    this.prng = new Prng(init.seed)
    this.followerReads = { waiting: [], sentAtMs: 0, lastId: (init.seed >>> 1) * QUESTIONS_PER_START }
    this.supportedLevel = init.supportedLevel ?? SUPPORTED_LEVEL
    this.minLevel = init.minLevel ?? FIRST_LEVEL
    this.log = log
    this.term = init.hardState.term
    this.votedFor = init.hardState.votedFor
    this.#durableTerm = this.term
    this.#durableVote = this.votedFor
  }

  /** Moves to a term, or records a vote in it. Term and vote are always written together. A new term begins without a vote. */
  setHardState(term: Term, votedFor: NodeId | undefined): void {
    invariant(term >= this.term, () => `the term would fall from ${this.term} to ${term}`)
    invariant(
      term > this.term || this.votedFor === undefined || this.votedFor === votedFor,
      () => `a second vote in term ${term}: ${votedFor} after ${this.votedFor}`
    )
    this.term = term
    this.votedFor = votedFor
    this.#hardStateChanged = true
  }

  get isHardStateDurable(): boolean {
    return this.#durableTerm === this.term && this.#durableVote === this.votedFor
  }

  /** Whether this node's vote for itself in this term is on disk. Only then does it count. */
  get ownVoteDurable(): boolean {
    return this.#durableTerm === this.term && this.#durableVote === this.id
  }

  /**
   * Sends a message that relies on this node's term and vote, and on the entries up to `throughIndex`, being durable. If they are, it is sent at
   * once, otherwise together with the persist effect that makes them durable. No other code decides when a message may be sent.
   */
  send(to: NodeId, message: Message, throughIndex: Index = 0): void {
    if (this.isHardStateDurable && throughIndex <= this.log.durableIndex) {
      this.out.push({ type: 'send', to, message })
    } else {
      this.#release.push({ to, message })
    }
  }

  /** Cuts the log where it conflicts with the leader's. Writes under way then no longer count for the cut indexes. */
  truncateLog(from: Index): void {
    this.log.truncate(from)
    this.#truncateFrom = from
    this.#lowerPending(from - 1)
  }

  /** A snapshot at `base` replaced the log on disk. */
  resetLog(base: LogBase): void {
    this.#lowerPending(base.index)
    this.log.reset(base)
  }

  #lowerPending(index: Index): void {
    for (const persist of this.#pending) persist.throughIndex = Math.min(persist.throughIndex, index)
  }

  /** Ends a step: returns everything that must become durable as one effect. */
  flushPersist(): void {
    const log = this.log
    const hasEntries = log.stagedIndex < log.lastIndex
    if (!this.#hardStateChanged && this.#truncateFrom === undefined && !hasEntries) {
      if (this.#pending.length >= MAX_PENDING_PERSISTS) this.#release = []
      if (this.#release.length === 0) return
    }
    const seq = ++this.#lastSeq
    const { term, votedFor } = this
    const hardState = this.#hardStateChanged ? { term, votedFor } : undefined
    const entries = hasEntries ? log.range(log.stagedIndex + 1, log.lastIndex) : []
    this.out.push({
      type: 'persist',
      seq,
      hardState,
      truncateFrom: this.#truncateFrom,
      entries,
      release: this.#release
    })
    this.#pending.push({
      seq,
      throughIndex: log.lastIndex,
      hardState,
      atMs: this.nowMs
    })
    log.stagedIndex = log.lastIndex
    this.#hardStateChanged = false
    this.#truncateFrom = undefined
    this.#release = []
  }

  /** All persist effects up to `seq` are durable. */
  persisted(seq: number): void {
    invariant(seq <= this.#lastSeq, () => `persist ${seq} was reported durable, but ${this.#lastSeq} is the last one`)
    let done = 0
    while (done < this.#pending.length && this.#pending[done]!.seq <= seq) {
      const persist = this.#pending[done++]!
      this.log.durableIndex = Math.max(this.log.durableIndex, persist.throughIndex)
      if (persist.hardState !== undefined) {
        this.#durableTerm = persist.hardState.term
        this.#durableVote = persist.hardState.votedFor
      }
    }
    if (done > 0) measure(this, 'write', this.#pending[0]!.atMs)
    this.#pending.splice(0, done)
  }

  /** Call it only between two steps, when all collected writes have been returned as effects. */
  captureWrites(): WritesCheckpoint {
    invariant(
      !this.#hardStateChanged && this.#truncateFrom === undefined && this.#release.length === 0,
      () => 'a state is captured in the middle of a step'
    )
    return {
      durableTerm: this.#durableTerm,
      durableVote: this.#durableVote,
      pending: this.#pending.map((persist) => ({ ...persist })),
      lastSeq: this.#lastSeq
    }
  }

  restoreWrites({ durableTerm, durableVote, pending, lastSeq }: WritesCheckpoint): void {
    this.#durableTerm = durableTerm
    this.#durableVote = durableVote
    this.#pending.splice(0, this.#pending.length, ...pending.map((persist) => ({ ...persist })))
    this.#lastSeq = lastSeq
  }

  /** Whether the disk hangs: a write has taken longer than an election timeout. */
  get diskStalled(): boolean {
    const oldest = this.#pending[0]
    return oldest !== undefined && this.nowMs - oldest.atMs > timeoutMs(this)
  }

  /** Whether this node is the only voter, so that it need not wait for others and cannot hand over. */
  get isOnlyVoter(): boolean {
    return isOnlyVoter(this.log.config.config, this.id)
  }

  /** The health that this node reports to a leader. */
  get reportedHealth(): Health {
    return this.nowMs < this.setback.untilMs ? 'unfit' : this.health
  }

  /** The additional time that this node waits before it campaigns. Milliseconds. */
  get campaignDelayMs(): number {
    if (this.isOnlyVoter) return 0
    return campaignDelayMs(this.options, this.health)
  }

  /** When this node campaigns if it does not hear a leader before. Milliseconds. */
  get campaignMs(): number {
    if (this.electionDeadlineMs === undefined) return Number.POSITIVE_INFINITY
    const heldMs = Math.max(
      this.pace.holdUntilMs,
      this.isOnlyVoter ? Number.NEGATIVE_INFINITY : this.setback.noCampaignUntilMs
    )
    return Math.max(this.electionDeadlineMs + this.campaignDelayMs, this.stallWaitEndMs, heldMs)
  }

  /** Draws the end of an election timeout that begins now (paper §5.2). Milliseconds. */
  drawWaitEndMs(): number {
    const timeout = timeoutMs(this)
    const hasLeader = this.leader !== undefined && this.leaderContactMs !== Number.NEGATIVE_INFINITY
    const least = hasLeader ? silenceMs(this) : timeout
    return this.nowMs + this.prng.between(least, least + timeout * jitterShare(this.options))
  }

  /** Restarts the election timeout (paper §5.2). The only voter does not wait, unless it still has a leader that may be adding other voters. */
  resetElectionDeadline(): void {
    this.toleratedPauses = 0
    this.stallWaitEndMs = Number.NEGATIVE_INFINITY
    const alone = this.isOnlyVoter && this.leader === undefined
    this.electionDeadlineMs = alone ? this.nowMs : this.drawWaitEndMs()
  }

  refuse(ticket: number, reason: RefusalReason, detail: string): void {
    this.out.push({ type: 'refused', ticket, reason, leader: this.leader, detail })
  }

  refuseNotLeader(ticket: number): void {
    const who = this.leader === undefined ? 'no leader is known' : `${this.leader} leads`
    this.refuse(ticket, 'not-leader', `this node is a ${this.role} in term ${this.term}; ${who}`)
  }

  /** @param peer - the peer concerned, if there is one */
  alarm(code: string, detail: string, peer?: NodeId): void {
    this.out.push({ type: 'alarm', code, detail, ...(peer === undefined ? {} : { peer }) })
  }
}
