/**
 * The interface of the consensus core: it receives an `Input` and returns `Effect`s, both plain data.
 *
 * The core is a deterministic state machine. It never reads a clock, draws a random number, awaits a promise or touches a disk. The driver
 * (`../driver`) passes it one input at a time, together with the current time, and carries out the effects. The simulator (`packages/simulator`) is
 * another driver. Names follow the Raft paper (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", extended version) and
 * Ongaro's dissertation ("Consensus: Bridging Theory and Practice").
 */

import type { Checksum, ClusterConfig, Entry, HardState, Index, LogBase, NodeId, Term } from './log-data.ts'
import type { Health, Message } from './messages.ts'

export * from './log-data.ts'
export type { Health } from './messages.ts'

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

/** A message and its recipient. */
export interface Envelope {
  readonly to: NodeId
  readonly message: Message
}

/** The requested members. */
export interface MembershipChange {
  readonly voters: readonly NodeId[]
  readonly learners: readonly NodeId[]
}

/** Why a request was refused. */
export type RefusalReason =
  /** This node is not the leader. Ask `leader`, if it is known. Nothing was appended. */
  | 'not-leader'
  /** The leader is transferring leadership. Try again. Nothing was appended. */
  | 'transferring'
  /** Too many entries or bytes are not yet committed and applied. Try again later. Nothing was appended. */
  | 'busy'
  /** One of the payloads is larger than `maxEntryBytes`. */
  | 'too-large'
  /** Another membership change is under way, or no entry of this term is committed yet (Ongaro's 2015 correction). */
  | 'change-in-progress'
  /**
   * The change is not possible: it leaves no voter, names a node twice, or names one whose version does not know the group's feature level. For a
   * transfer: the target is not another voter, or no voter is fit to lead.
   */
  | 'illegal-change'
  /** The node stopped leading, or no leader confirmed in time. A read can be tried again. */
  | 'leadership-lost'
  /** The target did not take over within an election timeout. Try again, or name another one. */
  | 'transfer-failed'
  /** The disk of this node is nearly full. Nothing was appended. Try again when another node leads, or when there is space. */
  | 'disk-full'
  /** The node is stopping, or has halted. */
  | 'stopped'

/** Everything that can happen to a node. */
export type Input =
  /** Time has passed. Send it at least every `heartbeatMs / 3`. */
  | { readonly type: 'tick' }
  /** A message arrived. The transport has authenticated `from`. */
  | { readonly type: 'receive'; readonly from: NodeId; readonly message: Message }
  /** Append commands, one entry each, all or none. Answered by `proposed` or `refused`. */
  | { readonly type: 'propose'; readonly ticket: number; readonly payloads: readonly Uint8Array[] }
  /**
   * Change the membership. Adding or removing exactly one voter, or changing learners only, takes one config entry. Any other change uses a joint
   * configuration, which the current leader leaves by itself once it is committed.
   *
   * The answer is `refused`, or `proposed` with `first` = `last` = the index of the first (joint or only) entry. The change is finished with the
   * first committed `config-changed` at or past `first` that has an empty `outgoing`. If its voters and learners are not the requested ones, another
   * leader replaced the change.
   */
  | { readonly type: 'change-members'; readonly ticket: number; readonly change: MembershipChange }
  /** Request an index such that a state at or past it contains every write acknowledged before (dissertation §6.4). Works in any role. */
  | { readonly type: 'read'; readonly ticket: number }
  /** Transfer leadership to `to`, or to the best voter (dissertation §3.10). The answer is `transferred` or `refused`. */
  | { readonly type: 'transfer'; readonly ticket: number; readonly to: NodeId | undefined }
  /** All `persist` effects up to and including `seq` are durable. */
  | { readonly type: 'persisted'; readonly seq: number }
  /** The state machine has applied everything up to `index`. `digest` is the digest of its state there, at indexes at which all nodes compute one. */
  | { readonly type: 'applied'; readonly index: Index; readonly digest?: number | undefined }
  /** This node no longer needs the log up to `index`, because its state is durable at or past it. */
  | { readonly type: 'compactable'; readonly index: Index }
  /** A snapshot of the state at `base` can be fetched from this node. Answers `need-snapshot`. */
  | { readonly type: 'snapshot-ready'; readonly base: LogBase }
  /** The snapshot of `install-snapshot` is durable, the state machine has its state, and the log was reset to `base`. */
  | { readonly type: 'snapshot-installed'; readonly base: LogBase }
  /** The snapshot of `install-snapshot` could not be installed. */
  | { readonly type: 'snapshot-failed'; readonly index: Index }
  /** The driver's judgement of this node changed. It is `good` at the start. */
  | { readonly type: 'health'; readonly health: Health }
  /**
   * The stream to a peer came up or went down. This is a hint, not a proof. `featureLevel` is the highest level that the peer reports to know, if it
   * reports one.
   */
  | { readonly type: 'peer-up'; readonly peer: NodeId; readonly featureLevel?: number }
  | { readonly type: 'peer-down'; readonly peer: NodeId }

/** Everything that a node can ask of its driver. Start the effects in the given order. */
export type Effect =
  /**
   * Make durable, in order: the hard state, the truncation, the entries. Consecutive effects may be merged into one write with one sync (group
   * commit). When this effect and all before it are durable, send the messages in `release`, then step `persisted`. An effect may contain only
   * messages that wait for earlier writes.
   */
  | {
      readonly type: 'persist'
      /** 1, 2, 3, … in the order of the effects. */
      readonly seq: number
      readonly hardState: HardState | undefined
      /** Drop all entries at and above this index first. */
      readonly truncateFrom: Index | undefined
      readonly entries: readonly Entry[]
      readonly release: readonly Envelope[]
    }
  /** Send now. The message may be lost, delayed, duplicated or reordered. */
  | { readonly type: 'send'; readonly to: NodeId; readonly message: Message }
  /** Apply these entries in order, then step `applied`. They are committed, and durable on this node. */
  | { readonly type: 'apply'; readonly entries: readonly Entry[] }
  /**
   * The log no longer has the entries that `to` needs. Make a snapshot at or past the log's base, or choose a recent one, then step
   * `snapshot-ready`.
   */
  | { readonly type: 'need-snapshot'; readonly to: NodeId }
  /**
   * Fetch the snapshot at `base` from `from`, make it durable, reset the log to `base` after all earlier `persist` effects, restore the state, then
   * step `snapshot-installed`. If this fails, step `snapshot-failed`, soon if the source is gone. Until then the node accepts and applies no
   * entries, requests no other snapshot and does not campaign. It still votes.
   */
  | { readonly type: 'install-snapshot'; readonly from: NodeId; readonly base: LogBase }
  /** Entries up to `base.index` may be deleted from disk. */
  | { readonly type: 'compact'; readonly base: LogBase }
  /** The proposal is in the log of this leader from `first` to `last`. It is committed if these indexes are applied with this `term`. */
  | {
      readonly type: 'proposed'
      readonly ticket: number
      readonly first: Index
      readonly last: Index
      readonly term: Term
    }
  | {
      readonly type: 'refused'
      readonly ticket: number
      readonly reason: RefusalReason
      readonly leader: NodeId | undefined
      readonly detail: string
    }
  /** A read of a state at or past `index` is linearizable. */
  | { readonly type: 'read-ready'; readonly ticket: number; readonly index: Index }
  /** Leadership went to another node. */
  | { readonly type: 'transferred'; readonly ticket: number }
  | { readonly type: 'role-changed'; readonly role: Role; readonly term: Term; readonly leader: NodeId | undefined }
  /** The configuration in force changed, or the one in force became committed. */
  | {
      readonly type: 'config-changed'
      readonly config: ClusterConfig
      readonly index: Index
      readonly committed: boolean
    }
  /**
   * The state machine's state is wrong: a majority has another one at `index`. Do not serve, keep or copy it. The node has stopped permanently and
   * answers nothing more.
   */
  | { readonly type: 'state-diverged'; readonly index: Index; readonly detail: string }
  /**
   * Something an operator should know; the node continues. Codes: `bad-append`, `bad-answer`, `bad-snapshot` and `second-leader` (a peer sent a
   * message that cannot be right, and it was dropped), `commit-lost` (the same, and the leader lacks entries that are committed here), `disk-stalled`,
   * `entries-lost`, `peer-lost-log`, `state-diverged`.
   */
  | {
      readonly type: 'alarm'
      readonly code: string
      readonly detail: string
      /** The peer concerned, if there is one. */
      readonly peer?: NodeId
    }
  /** An invariant is broken; the node has stopped permanently and answers nothing more. */
  | { readonly type: 'halt'; readonly reason: string }

/** Limits and times of a node. Times in milliseconds. */
export interface CoreOptions {
  /** The shortest election timeout. A node waits at random between its current timeout and twice as long. @default 450 */
  readonly electionTimeoutMs: number
  /**
   * The timeouts grow up to this value if disks or links are slow, and after failed elections. If it is undefined, they are fixed.
   *
   * @default 30000
   */
  readonly longestTimeoutMs?: number | undefined
  /**
   * A leader is replaced, or steps down, only after a silence of at least this length. That does not apply if the stream to the leader broke. If
   * `longestTimeoutMs` is set too, a slow disk makes a leader hand over only once several writes take most of this time.
   *
   * @default electionTimeoutMs
   */
  readonly leaderSilenceMs?: number | undefined
  /** How often an idle leader sends heartbeats. Must be below electionTimeoutMs / 3. @default 75 */
  readonly heartbeatMs: number
  /** Largest payload of one entry. @default 1 MiB */
  readonly maxEntryBytes: number
  /** Most record bytes in one AppendEntries; one entry is sent even if larger. @default 1 MiB */
  readonly maxAppendBytes: number
  /** Most AppendEntries with entries in flight to one peer. @default 64 */
  readonly maxInflightMessages: number
  /** Most record bytes in flight to one peer. @default 16 MiB */
  readonly maxInflightBytes: number
  /** The most entries that a leader holds that are not yet committed and applied. Beyond that it refuses proposals with `busy`. @default 200000 */
  readonly maxUncommittedEntries: number
  /** The same limit in record bytes. @default 64 MiB */
  readonly maxUncommittedBytes: number
  /** The most entries given to `apply` and not yet reported as `applied`. @default 4096 */
  readonly maxApplyEntries: number
  /** Entries that stay in the log after compaction, so that a peer that was away briefly needs no snapshot. @default 10240 */
  readonly trailingEntries: number
  /** Most record bytes kept in the log for peers that lag. @default 64 MiB */
  readonly maxLogBytes: number
  /**
   * A whole number from -4 to 4. A node of higher priority campaigns sooner and is preferred as leader; one of lower priority waits longer. It is a
   * preference, and never prevents an election. @default 0
   */
  readonly priority: number
}

/** What a node is created from. */
export interface CoreInit {
  readonly id: NodeId
  readonly options: CoreOptions
  readonly checksum: Checksum
  /**
   * Seeds the randomized election timeouts, so it should differ between the nodes of a group. It also seeds the numbers of read requests, so it must
   * differ between two starts of one node. Unsigned 32 bit.
   */
  readonly seed: number
  readonly hardState: HardState
  /**
   * Where the stored log begins. For a new group: index 0, term 0, chain 0 and the first configuration. For a node that joins: an empty
   * configuration.
   */
  readonly base: LogBase
  /** The stored entries from `base.index + 1` on, without a gap. The core takes ownership of the array. */
  readonly entries: readonly Entry[]
  /** The state machine already stands at this index; at least `base.index`. */
  readonly appliedIndex: Index
  /** The highest feature level that this version knows, from 1 to 255. @default SUPPORTED_LEVEL of `announcements.ts` */
  readonly supportedLevel?: number
  /** The feature level that a leader appends before any command, without waiting for absent members. At most `supportedLevel`. @default 1 */
  readonly minLevel?: number
}

/** A leader's view of one peer. */
export interface PeerStatus {
  readonly id: NodeId
  readonly voter: boolean
  readonly state: 'probe' | 'replicate' | 'snapshot'
  readonly matchIndex: Index
  readonly nextIndex: Index
  readonly inflightMessages: number
  readonly inflightBytes: number
  /** Milliseconds since the last answer of any kind; Infinity if there was none in this term. */
  readonly lastContactAgoMs: number
  /** What the peer reports about itself; `good` and 0 until it has answered in this term. */
  readonly health: Health
  readonly priority: number
  /** The highest feature level that the peer's version knows; undefined if it is not connected, or did not report it. */
  readonly supportedLevel: number | undefined
}

/** The current state of a node, for display and tests. */
export interface CoreStatus {
  readonly id: NodeId
  readonly role: Role
  readonly term: Term
  readonly votedFor: NodeId | undefined
  readonly leader: NodeId | undefined
  readonly baseIndex: Index
  readonly lastIndex: Index
  /** Record bytes of the entries that the log holds. */
  readonly logBytes: number
  readonly lastTerm: Term
  /** Highest index known to be on this node's disk. */
  readonly durableIndex: Index
  readonly commitIndex: Index
  readonly appliedIndex: Index
  readonly config: ClusterConfig
  readonly configIndex: Index
  readonly configCommitted: boolean
  readonly health: Health
  readonly priority: number
  /** The committed feature level of the group, and the highest that this node's version knows. */
  readonly level: number
  readonly supportedLevel: number
  /** The current election timeout, and how long a leader may be silent. Milliseconds. */
  readonly timeouts?: { readonly electionMs: number; readonly silenceMs: number }
  /** The rest of the pause of a former leader whose entries reached no majority. Milliseconds. */
  readonly staysBackMs?: number
  /** Only on a leader. */
  readonly peers: readonly PeerStatus[]
}

/** The interface of the core for its drivers. */
export interface RaftCore {
  /**
   * Handles one input at time `nowMs`, and appends the effects to `out`. Times must never decrease. Never throws: a broken invariant causes the
   * effect `halt`, and the node then ignores every input.
   */
  step(input: Input, nowMs: number, out: Effect[]): void
  status(nowMs: number): CoreStatus
  /** The entry at `index`, if the log in memory holds it. */
  entry(index: Index): Entry | undefined
  /**
   * The base that a snapshot of the state at `index` needs. Undefined if the log does not contain that index, or if this node joined later and does
   * not know the configuration of that time.
   */
  baseAt(index: Index): LogBase | undefined
  /** The configurations of which each may be the committed one: that at the commit index of `status`, and all after it. */
  openConfigs(): readonly ClusterConfig[]
}
