/**
 * Counts what a node does. `driver.ts` and its parts call the hooks, and `raft.metrics()` returns the numbers, which
 * the application exports in its own format.
 *
 * Counting must cost next to nothing: hooks run once per turn, message, write or batch, never once per entry, allocate
 * nothing, and get the time from their caller. Counters start at 0 with the process and never decrease.
 */

import type { Message } from '../core/messages.ts'
import type { CoreStatus, Effect, Entry, Health, Index, NodeId, RefusalReason, Role, Term } from '../core/types.ts'
import type { Clock, Command, LogStorage, PersistBatch, StateMachine } from '../ports.ts'
import { Histogram, type HistogramSnapshot } from './histogram.ts'

export type MessageKind = Message['type']

/** Messages of one kind, in one direction. */
export interface MessageCount {
  readonly count: number
  /** Record bytes of the entries in them. Headers and the transport's overhead are not counted. */
  readonly bytes: number
}

/** The state of one follower, as the leader knows it. */
export interface FollowerMetrics {
  readonly id: NodeId
  /** The number of entries by which the follower is behind the leader's log. */
  readonly lagEntries: number
  readonly inflightMessages: number
  readonly inflightBytes: number
}

/** Counters of a node since it was opened. Times in milliseconds. */
export interface RaftMetrics {
  readonly role: Role
  readonly term: Term
  readonly commitIndex: Index
  readonly appliedIndex: Index
  /** How fit this node is to lead, as it judges itself. */
  readonly health: Health
  /** The committed feature level of the group. */
  readonly level: number
  /** How often this node requested votes (without pre-votes), and how often it won. */
  readonly elections: { readonly started: number; readonly won: number }
  readonly roleChanges: number
  readonly sent: Readonly<Record<MessageKind, MessageCount>>
  readonly received: Readonly<Record<MessageKind, MessageCount>>
  /** Commands appended on this node, and refused calls by reason. */
  readonly proposals: { readonly accepted: number; readonly refused: Readonly<Partial<Record<RefusalReason, number>>> }
  /** The time from the turn that proposed a command until it is applied on this node. */
  readonly commitLatency: HistogramSnapshot
  /** Writes to the log: the duration, and the number of entries of each. */
  readonly persistLatency: HistogramSnapshot
  readonly persistEntries: HistogramSnapshot
  readonly persistBytes: number
  /** How long the current write has been running. 0 if there is none. */
  readonly persistAgeMs: number
  /** The duration of the calls to the state machine. */
  readonly applyLatency: HistogramSnapshot
  /** Committed entries that are not applied on this node yet. */
  readonly applyBacklog: number
  readonly snapshots: {
    /** How often this node had a snapshot ready for a peer. */
    readonly offered: number
    readonly installed: number
    readonly failed: number
    readonly sentBytes: number
    /** The bytes of the snapshots that were installed. */
    readonly receivedBytes: number
  }
  readonly compactions: number
  /** The size of the log in memory. The log on disk is the same, rounded up to whole segments. */
  readonly logEntries: number
  readonly logBytes: number
  /** The time since the oldest entry of the log was appended, as far as this process knows, accurate to about 1 %. */
  readonly oldestEntryAgeMs: number
  /** Requested read barriers. */
  readonly reads: number
  /** The time from the turn that requested a read index until a leader confirmed it. */
  readonly readLatency: HistogramSnapshot
  /** Empty unless this node is the leader. */
  readonly followers: readonly FollowerMetrics[]
  readonly alarms: Readonly<Record<string, number>>
  /** The number of inputs that waited at the start of a turn. */
  readonly inboxDepth: HistogramSnapshot
  /** Messages that were dropped because the inbox was full. */
  readonly inboxDropped: number
  /** How late ticks were. */
  readonly tickDelay: HistogramSnapshot
}

const kinds = {
  'pre-vote-request': 0,
  'pre-vote-response': 0,
  'vote-request': 0,
  'vote-response': 0,
  'append-entries-request': 0,
  'append-entries-response': 0,
  'install-snapshot-request': 0,
  'install-snapshot-response': 0,
  'timeout-now': 0,
  'read-index-request': 0,
  'read-index-response': 0,
  'digest-report': 0,
  'digest-verdict': 0
} as const satisfies Record<MessageKind, 0>

/** Buckets from 64 µs to 8.4 s. Each bound is twice the one before. */
const times = (): Histogram => new Histogram(0.064, 18)
/** Buckets from 1 to 32,768. Each bound is twice the one before. */
const sizes = (): Histogram => new Histogram(1, 16)

/** The most alarm codes that are counted separately. This package uses far fewer. */
const MAX_ALARM_CODES = 64

export class Meter {
  // The parts of the node add to these counters themselves.
  readonly snapshots = { offered: 0, installed: 0, failed: 0, sentBytes: 0, receivedBytes: 0 }
  compactions = 0
  inboxDropped = 0

  readonly #sent = countersOfKinds()
  readonly #received = countersOfKinds()
  readonly #refused: Partial<Record<RefusalReason, number>> = {}
  readonly #alarms: Record<string, number> = {}
  readonly #commitLatency = times()
  readonly #persistLatency = times()
  readonly #persistEntries = sizes()
  readonly #applyLatency = times()
  readonly #readLatency = times()
  readonly #inboxDepth = sizes()
  readonly #tickDelay = times()
  readonly #ages: EntryAges
  #role: Role = 'follower'
  #electionsStarted = 0
  #electionsWon = 0
  #roleChanges = 0
  #accepted = 0
  #persistBytes = 0
  /** When the current write began. Undefined if there is none. */
  #persistingSinceMs: number | undefined
  #reads = 0
  #lastTickMs: number | undefined

  /** @param nowMs - counts as the time when the existing entries of the log were appended */
  constructor(nowMs: number, lastIndex: Index) {
    this.#ages = new EntryAges(nowMs, lastIndex)
  }

  onSent(message: Message): void {
    const counter = this.#sent[message.type]
    counter.count++
    if (message.type === 'append-entries-request') counter.bytes += recordBytesOf(message.entries)
  }

  /** @param bytes - record bytes of the entries in the message */
  onReceived(kind: MessageKind, bytes: number): void {
    const counter = this.#received[kind]
    counter.count++
    counter.bytes += bytes
  }

  onTurn(inputs: number): void {
    this.#inboxDepth.add(inputs)
  }

  /** @param intervalMs - the expected time between two ticks */
  onTick(nowMs: number, intervalMs: number): void {
    if (this.#lastTickMs !== undefined) this.#tickDelay.add(nowMs - this.#lastTickMs - intervalMs)
    this.#lastTickMs = nowMs
  }

  onRole({ role }: Extract<Effect, { type: 'role-changed' }>): void {
    if (role === this.#role) return
    this.#role = role
    this.#roleChanges++
    if (role === 'candidate') this.#electionsStarted++
    if (role === 'leader') this.#electionsWon++
  }

  onAccepted(commands: number): void {
    this.#accepted += commands
  }

  onRefused(reason: RefusalReason): void {
    this.#refused[reason] = (this.#refused[reason] ?? 0) + 1
  }

  onCommitted(latencyMs: number): void {
    this.#commitLatency.add(latencyMs)
  }

  /** @param callers - the number of barriers that share the request */
  onReadAsked(callers: number): void {
    this.#reads += callers
  }

  onReadConfirmed(latencyMs: number): void {
    this.#readLatency.add(latencyMs)
  }

  onAlarm(code: string): void {
    const known = Object.hasOwn(this.#alarms, code) || Object.keys(this.#alarms).length < MAX_ALARM_CODES
    const key = known ? code : 'other'
    this.#alarms[key] = (this.#alarms[key] ?? 0) + 1
  }

  /** Returns the same storage, and measures its writes. */
  meterWrites(storage: Pick<LogStorage, 'persist'>, clock: Clock): Pick<LogStorage, 'persist'> {
    return {
      persist: async (batch: PersistBatch) => {
        const sinceMs = clock.now()
        this.#persistingSinceMs = sinceMs
        await storage.persist(batch)
        const nowMs = clock.now()
        this.#persistingSinceMs = undefined
        this.#persistLatency.add(nowMs - sinceMs)
        this.#persistEntries.add(batch.entries.length)
        this.#persistBytes += recordBytesOf(batch.entries)
        const last = batch.entries.at(-1)
        if (last !== undefined) this.#ages.note(last.index, nowMs)
      }
    }
  }

  /** Returns the same state machine, and measures its batches. */
  meterApply<Result>(machine: Pick<StateMachine<Result>, 'apply'>, clock: Clock): Pick<StateMachine<Result>, 'apply'> {
    return {
      apply: async (commands: readonly Command[], throughIndex: Index) => {
        const sinceMs = clock.now()
        const results = await machine.apply(commands, throughIndex)
        this.#applyLatency.add(clock.now() - sinceMs)
        return results
      }
    }
  }

  snapshot(status: CoreStatus, nowMs: number): RaftMetrics {
    return {
      role: status.role,
      term: status.term,
      commitIndex: status.commitIndex,
      appliedIndex: status.appliedIndex,
      health: status.health,
      level: status.level,
      elections: { started: this.#electionsStarted, won: this.#electionsWon },
      roleChanges: this.#roleChanges,
      sent: structuredClone(this.#sent),
      received: structuredClone(this.#received),
      proposals: { accepted: this.#accepted, refused: { ...this.#refused } },
      commitLatency: this.#commitLatency.snapshot(),
      persistLatency: this.#persistLatency.snapshot(),
      persistEntries: this.#persistEntries.snapshot(),
      persistBytes: this.#persistBytes,
      persistAgeMs: this.#persistingSinceMs === undefined ? 0 : nowMs - this.#persistingSinceMs,
      applyLatency: this.#applyLatency.snapshot(),
      applyBacklog: status.commitIndex - status.appliedIndex,
      snapshots: { ...this.snapshots },
      compactions: this.compactions,
      logEntries: status.lastIndex - status.baseIndex,
      logBytes: status.logBytes,
      oldestEntryAgeMs: status.lastIndex === status.baseIndex ? 0 : nowMs - this.#ages.timeOf(status.baseIndex + 1),
      reads: this.#reads,
      readLatency: this.#readLatency.snapshot(),
      followers: status.peers.map(({ id, matchIndex, inflightMessages, inflightBytes }) => ({
        id,
        lagEntries: Math.max(0, status.lastIndex - matchIndex),
        inflightMessages,
        inflightBytes
      })),
      alarms: { ...this.#alarms },
      inboxDepth: this.#inboxDepth.snapshot(),
      inboxDropped: this.inboxDropped,
      tickDelay: this.#tickDelay.snapshot()
    }
  }
}

function countersOfKinds(): Record<MessageKind, { count: number; bytes: number }> {
  const counters = Object.keys(kinds).map((kind) => [kind, { count: 0, bytes: 0 }])
  return Object.fromEntries(counters) as Record<MessageKind, { count: number; bytes: number }>
}

export function recordBytesOf(entries: readonly Entry[]): number {
  let bytes = 0
  for (const { record } of entries) bytes += record.length
  return bytes
}

/** The shortest time between two notes. */
const NOTE_EVERY_MS = 250
/** The most notes. When there are more, every second one is removed, and new notes are made half as often. */
const MAX_NOTES = 256

/**
 * Remembers when entries were appended, accurate to about 1 % of their age, in bounded memory. Notes are in ascending
 * order of index and time.
 */
class EntryAges {
  #notes: { readonly index: Index; readonly atMs: number }[]
  #everyMs = NOTE_EVERY_MS

  constructor(nowMs: number, lastIndex: Index) {
    this.#notes = [{ index: lastIndex, atMs: nowMs }]
  }

  note(index: Index, nowMs: number): void {
    if (nowMs - this.#notes.at(-1)!.atMs < this.#everyMs) return
    // The log was truncated, so the notes at and above this index are of removed entries.
    while (this.#notes.length > 0 && this.#notes.at(-1)!.index >= index) this.#notes.pop()
    this.#notes.push({ index, atMs: nowMs })
    if (this.#notes.length <= MAX_NOTES) return
    this.#notes = this.#notes.filter((_, at) => at % 2 === 0)
    this.#everyMs *= 2
  }

  /**
   * The time of the first note at or after `index`, the first entry of the log. Earlier notes are not needed any more,
   * and are removed.
   */
  timeOf(index: Index): number {
    let from = 0
    while (from < this.#notes.length - 1 && this.#notes[from]!.index < index) from++
    this.#notes.splice(0, from)
    const spanMs = this.#notes.at(-1)!.atMs - this.#notes[0]!.atMs
    this.#everyMs = Math.max(NOTE_EVERY_MS, Math.min(this.#everyMs, (2 * spanMs) / MAX_NOTES))
    return this.#notes[0]!.atMs
  }
}
