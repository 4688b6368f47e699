/** The interface of a running node, which `openRaft` (`driver/driver.ts`) returns to the application. */

import type { TextLogger as RaftLogger } from '@quorate/base'
import type {
  ClusterConfig,
  CoreOptions,
  CoreStatus,
  HardState,
  Index,
  LogBase,
  MembershipChange,
  NodeId,
  Role,
  Term
} from './core/types.ts'
import type { RaftMetrics } from './driver/metrics.ts'
import type {
  Clock,
  DiskWatch,
  FlightRecordStore,
  KnownMembers,
  LogStorage,
  SnapshotStore,
  SpaceLeft,
  StateMachine,
  Transport
} from './ports.ts'

export interface AbortOptions {
  /** Ends the wait when it aborts. The request may still take effect. */
  readonly signal?: AbortSignal
}

/** The place of a committed command in the log, and the result of the state machine of this node. */
export interface Committed<Result> {
  readonly index: Index
  readonly term: Term
  readonly result: Result
}

/** The identity and options of a node. */
export interface RaftInit {
  /**
   * The node's name in the configuration, which never changes: 1 to 256 ASCII characters, the `nodeId` of its
   * transport.
   */
  readonly id: NodeId
  /**
   * Ends the start when it aborts, with its reason. Without it a damaged node waits for its peers without a limit. Has
   * no effect once the node is started.
   */
  readonly signal?: AbortSignal
  /** Further peers that may help to repair damaged data, beyond the members that the log still names. */
  readonly knownPeers?: readonly NodeId[]
  /**
   * The members at the time when this node was added, for a node that joined later. Until the node has received the log
   * up to that point, it accepts messages from these members only. Pass it at each start. @default none: the node uses
   * the members that its log names
   */
  readonly joined?: KnownMembers
  /**
   * The first configuration of a new group, in any order; undefined for a node that waits to be added. Ignored unless
   * the storage is empty.
   */
  readonly bootstrap?: ClusterConfig
  /** @default `defaultCoreOptions`, for each option that is left out */
  readonly options?: Partial<CoreOptions>
  /**
   * Seed of the randomized timeouts, as in {@link CoreInit}: unsigned 32 bit, a new one at each start.
   *
   * @default random
   */
  readonly seed?: number
  /**
   * The highest feature level that this node supports, from 1 to 255. Set it lower than the version's own only to try
   * out an upgrade, and set `featureLevel` of the transport to the same. @default the version's own
   */
  readonly supportedLevel?: number
  /**
   * Returns a reason of the application why this node is unfit to lead, or undefined. The reason completes the sentence
   * "This node is unfit, because …". It is called at every tick. @default there is none
   */
  readonly handicap?: () => string | undefined
  /**
   * The feature level that a leader appends before any command, without waiting for absent members. At most
   * `supportedLevel`. If it is above 1, a new group begins at the highest level that all its connected members know.
   * Refuse nodes below the group's level with `refuse` of the transport. @default 1
   */
  readonly minLevel?: number
}

/** The adapters of a node. `close` of the node also closes storage and transport. */
export interface RaftComponents<Result> {
  readonly storage: LogStorage
  readonly snapshots: SnapshotStore
  readonly transport: Transport
  readonly stateMachine: StateMachine<Result>
  readonly clock?: Clock
  readonly logger?: RaftLogger
  /** Where a node stores its flight record when it halts, or on request. Without it nothing is recorded. */
  readonly flightRecords?: FlightRecordStore
  /** Watches the space for the log. When it runs out, the node refuses proposals and hands leadership over. */
  readonly disk?: DiskWatch
}

export type { RaftLogger }

/** The events of a node, in the order in which they happened. An error of a listener is logged. */
export interface RaftEvents {
  /** Role, term or leader changed; `leader` is undefined while none is known. */
  role: { role: Role; term: Term; leader: NodeId | undefined }
  /** The active configuration, which is that of the entry at `index`, changed or became committed. */
  config: { config: ClusterConfig; index: Index; committed: boolean }
  /** The state machine has applied a batch that ends at `index`. */
  applied: { index: Index }
  /** A snapshot at `index` replaced the state. Copies of the state elsewhere must be refreshed. */
  restored: { index: Index }
  /**
   * Something an operator should know. `code` is the code of an `alarm` in {@link Effect}, or `snapshot-not-made` or
   * `snapshot-not-fetched`; `detail` explains it; `peer` is the peer concerned, if there is one.
   */
  alarm: { code: string; detail: string; peer?: NodeId }
  /** The node stopped permanently. */
  halt: { reason: string }
}

export interface ProposeOptions extends AbortOptions {
  /**
   * Appends the commands even if the disk is full, out of its reserve. For the few commands that free space.
   *
   * @default false
   */
  readonly usesReserve?: boolean
}

/**
 * A running node. After `halt` or `close` it refuses all requests; `status` and `metrics` still return its last state.
 */
export interface Raft<Result> {
  /** As in its `RaftInit`. */
  readonly id: NodeId
  /**
   * Appends a command. Resolves once it is committed and applied on this node; do not change the bytes before.
   *
   * @throws {NotLeaderError} when this node is not the leader; nothing was appended
   * @throws {ProposalRefusedError} when it was not appended for another reason
   * @throws {ProposalLostError} when it was appended and replaced by another leader's entry: it will never be applied
   * @throws {OutcomeUnknownError} when the signal aborts, or the node stops, before the outcome is known, or is not all
   *   of one kind
   */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<Committed<Result>>
  /**
   * Appends several commands at once, all or none, at most 64 MiB. Resolves with the results in order when the last one
   * is applied. If the leader fails in between, some of them may be committed and others not; the call then rejects
   * with `OutcomeUnknownError`. Errors as of `propose`.
   */
  proposeMany(commands: readonly Uint8Array[], options?: ProposeOptions): Promise<readonly Committed<Result>[]>
  /**
   * Resolves once the local state includes every write acknowledged before the call. Works on any node (ReadIndex).
   *
   * @returns the applied index that satisfies it
   * @throws {ReadUnavailableError} when no leader confirmed it before the signal aborted, or for ten election timeouts
   *   without a signal; when the node stops
   */
  readBarrier(options?: AbortOptions): Promise<Index>
  /**
   * Resolves once the local state has reached `index`. There is no time limit.
   *
   * @throws {ReadUnavailableError} when the signal aborts or the node stops first
   */
  waitApplied(index: Index, options?: AbortOptions): Promise<void>
  /**
   * Tells the node how much disk space is left for its log. With `low` it campaigns later than others, with `none` it
   * hands leadership over. The node's own measurements of writes and event loop count as well.
   */
  reportSpace(space: SpaceLeft): void
  /**
   * Changes the membership; resolves once the new configuration is committed. Uses a joint configuration if more than
   * one voter changes. Leader only. Errors as of `propose`, or the reason of a signal that has aborted before the call.
   */
  changeMembers(change: MembershipChange, options?: AbortOptions): Promise<void>
  /**
   * Transfers leadership; resolves once another node leads. Leader only.
   *
   * @param to - a voter. @default the fittest one
   * @throws {NotLeaderError} when this node is not the leader
   * @throws {ProposalRefusedError} when the target cannot lead (`illegal-change`), did not take over in time
   *   (`transfer-failed`), or another transfer is under way (`transferring`)
   * @throws {OutcomeUnknownError} when the signal aborts, or the node stops, before it is known
   */
  transferLeadership(to?: NodeId, options?: AbortOptions): Promise<void>
  /** The current state of the node, as a copy. */
  status(): CoreStatus
  /** Counters since the node was opened. Cheap enough to be read every second. */
  metrics(): RaftMetrics
  /** Calls `listener` for each event. The result removes the listener. */
  on<K extends keyof RaftEvents>(event: K, listener: (event: RaftEvents[K]) => void): () => void
  /**
   * Stores the recent inputs of the core, for a replay (`npm run replay`). A node that halts does so by itself. The
   * record contains the proposed commands.
   *
   * @returns the place of the record
   * @throws {Error} when nothing is recorded, or the record could not be written
   */
  dumpFlightRecord(reason: string): Promise<string>
  /**
   * Makes the state durable, and then compacts the log as far as its limits allow. The node also does this by itself
   * from time to time. Never rejects: if the state cannot be made durable, the node halts.
   */
  checkpoint(): Promise<void>
  /**
   * Stops the node and closes storage and transport. With `handOverMs` a leader first tries to transfer leadership, for
   * at most that time. A second call returns the promise of the first. Rejects with the first error, once everything is
   * closed. @default 0
   */
  close(options?: { handOverMs?: number }): Promise<void>
}

/** What the log on disk contains. Can be read before the node starts. */
export interface StoredGroup {
  /** The feature level at the end of the log. Only `inspectGroup` sets it. */
  readonly level?: number
  readonly hardState: HardState
  /** Where the log begins. */
  readonly base: LogBase
  readonly lastIndex: Index
  /** The configuration in the last config entry, committed or not. */
  readonly config: ClusterConfig
  /** Parts of the log cannot be read; `lastIndex` is the last readable entry before them. */
  readonly damaged: boolean
}
