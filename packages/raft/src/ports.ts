/**
 * The interfaces between the driver and its surroundings: disk, network, clock, and the application's state machine.
 * `storage/` and `transport/` implement them, and `packages/simulator` has simulated implementations.
 */

import type { Message } from './core/messages.ts'
import type { ClusterConfig, CoreOptions, Entry, HardState, Index, LogBase, NodeId, Term } from './core/types.ts'

export type { DiskWatch, SpaceLeft } from '@quorate/base/disk'

/** The source of time. It is a parameter, so that the simulator can control it. */
export interface Clock {
  /** Monotonic time in milliseconds, possibly with a fraction. */
  now(): number
  /** Calls `callback` once after `delayMs`. The result cancels the call. The timer must not keep the process alive. */
  after(delayMs: number, callback: () => void): () => void
  /** Calls `callback` once, after the network and disk events that are already pending. */
  soon(callback: () => void): void
}

/**
 * One start of a node, and the state of its log on disk at that time. It lets peers detect that a disk was restored
 * from an older copy.
 */
export interface NodeStart {
  /** The number of this start, from 1. It is on disk before the node sends any message. Below 2^48. */
  readonly boot: number
  /** Random, created at this start: 16 hex digits. Distinguishes two starts with the same number. */
  readonly bootId: string
  /** The term on disk at the start. */
  readonly term: Term
  /**
   * The last entry on disk at the start. Undefined if the log is damaged, because its end is unknown until it is
   * repaired.
   */
  readonly lastIndex: Index | undefined
}

/** A part of the log that was durable, and can no longer be read. */
export interface LogFault {
  readonly file: string
  /** Bytes from the beginning of the file. */
  readonly offset: number
  /** The first entry that may be affected. */
  readonly fromIndex: Index
  /** A description for the operator. */
  readonly detail: string
}

/** An entry of a log, identified by its index and by the chain, a checksum over all entries up to it. */
export interface LogPlace {
  readonly index: Index
  readonly chain: number
}

/** An entry, with the chain of the entry before it, which seeds its checksum. */
export interface LinkedEntry {
  readonly entry: Entry
  readonly previousChain: number
}

/** The parts of a damaged log that can still be verified. */
export interface LogRemains {
  /** The entry with that chain, if it is intact. Includes entries that were truncated later. */
  find(index: Index, chain: number): LinkedEntry | undefined
  /** Where the log ended. Undefined if that is uncertain, because the damage may include the last entries. */
  readonly end: LogPlace | undefined
  /** Configurations that could be read. They are not verified, and only tell which peers to ask. */
  readonly configs: readonly ClusterConfig[]
}

export interface LoadedLog {
  readonly hardState: HardState
  readonly base: LogBase
  /** All entries from `base.index + 1` on, without a gap. */
  readonly entries: readonly Entry[]
  /** If it is not empty, the log is damaged, and `entries` ends before the first fault. */
  readonly faults: readonly LogFault[]
  /** Present if there are faults and the storage can read beyond them. */
  readonly remains?: LogRemains
  /** The base could not be read either, and `base` is only a placeholder. */
  readonly baseLost?: boolean
}

/** A complete log that replaces another. */
export interface LogContent {
  readonly hardState: HardState
  readonly base: LogBase
  /** All entries from `base.index + 1` on, without a gap. */
  readonly entries: readonly Entry[]
}

export interface PersistBatch {
  readonly hardState: HardState | undefined
  /** Drop entries at and above this index before `entries` are written. */
  readonly truncateFrom: Index | undefined
  /** Continue the log after the truncation, without a hole. */
  readonly entries: readonly Entry[]
}

/**
 * Log and hard state on disk. At most one call is under way at a time. An error is final for the process: no retry on
 * the same handle.
 */
export interface LogStorage {
  /**
   * Reads all there is and verifies it; a torn tail (beyond the durable mark) is dropped, damage at or below it is a
   * fault.
   */
  load(): Promise<LoadedLog>
  /** Resolves once all of the batch is durable. */
  persist(batch: PersistBatch): Promise<void>
  /** Drops entries at and below `base.index` where that frees disk; resolves once the new base is durable. */
  compact(base: LogBase): Promise<void>
  /** Replaces the whole log by an empty one that begins after `base`; the hard state stays. Resolves once durable. */
  reset(base: LogBase): Promise<void>
  /**
   * Replaces a log that was loaded with faults. After a crash, the disk has either the old log, unchanged, or the new
   * one. Resolves once the new log is durable. Then `load` a new instance. Without this method a damaged log is not
   * repaired.
   */
  replace?(content: LogContent): Promise<void>
  close(): Promise<void>
}

/** One chunk of a snapshot: its length, at most 1 MiB, and its checksum, unsigned 32 bit. */
export interface SnapshotChunk {
  readonly bytes: number
  readonly crc32: number
}

/** Describes a snapshot: its chunks, and the base of the log that continues after it. */
export interface SnapshotManifest {
  readonly version: 1
  /** Unique name of the snapshot, and part of the name of its folder. Only letters, digits and `-`. */
  readonly id: string
  readonly base: LogBase
  readonly chunks: readonly SnapshotChunk[]
  readonly totalBytes: number
}

/** Writes one snapshot. The snapshot does not exist for others before `commit`. */
export interface SnapshotWriter {
  /** Appends a chunk of at most 1 MiB. */
  write(chunk: Uint8Array): Promise<void>
  /**
   * The number of verified chunks that an interrupted transfer of the same snapshot left. Writing continues after them.
   */
  readonly resumedChunks: number
  /** Syncs the data, writes and syncs the manifest, makes it visible by rename, syncs the folder. */
  commit(): Promise<SnapshotManifest>
  /** Keeps the written chunks for a later transfer, or removes them. */
  abort(options: { keep: boolean }): Promise<void>
}

export interface SnapshotStore {
  /** The newest snapshot, by index, with an undamaged manifest. */
  latest(): Promise<SnapshotManifest | undefined>
  create(base: LogBase): Promise<SnapshotWriter>
  /** Starts or continues to write a snapshot that another node described. */
  receive(manifest: SnapshotManifest): Promise<SnapshotWriter>
  open(id: string): Promise<SnapshotManifest | undefined>
  /** One chunk, verified against the manifest. @throws {SnapshotDamagedError} when its checksum is wrong */
  readChunk(manifest: SnapshotManifest, chunk: number): Promise<Uint8Array>
  /** Removes all snapshots except the newest, and incomplete ones that are older. */
  prune(): Promise<void>
  /** Removes a damaged snapshot, so that another one is made or fetched. Without this method it stays. */
  discard?(manifest: SnapshotManifest): Promise<void>
}

/** The members that a node knows. */
export interface KnownMembers {
  /** The node knows every configuration that was committed up to this index. */
  readonly index: Index
  /** Names of the members, or their peer IDs. */
  readonly members: readonly NodeId[]
}

/**
 * A member's signed statement that another peer was a member at an index. The signature was checked. Both are peer IDs.
 */
export interface Grant {
  readonly issuer: string
  readonly subject: string
  readonly index: Index
}

/** The options that determine the largest message. */
export type MessageLimits = Pick<CoreOptions, 'maxEntryBytes' | 'maxAppendBytes'>

/**
 * Carries messages between nodes. Never blocks. Messages beyond the queue limit are dropped, and Raft sends them again.
 */
export interface Transport {
  /** @throws {RangeError} when the transport cannot carry the largest message that a node with these limits sends */
  start(handler: TransportHandler, limits: MessageLimits): Promise<void>
  /**
   * Sets the peers to connect to.
   *
   * @param known - the members. The node accepts messages from them, and from peers that they added. Undefined while a
   *   node is being repaired: it does not know up to which index its log is correct, and `peers` count as the members.
   */
  setPeers(peers: readonly NodeId[], known?: KnownMembers): void
  send(to: NodeId, message: Message): void
  /** The manifest of a snapshot that `from` offered. */
  fetchManifest(from: NodeId, base: LogBase, signal: AbortSignal): Promise<SnapshotManifest>
  fetchChunk(from: NodeId, snapshotId: string, chunk: number, signal: AbortSignal): Promise<Uint8Array>
  /** The next three calls repair a damaged node. If a transport does not have them, a damaged node stays damaged. */
  fetchLogReport?(from: NodeId, signal: AbortSignal): Promise<LogReport>
  fetchEntries?(from: NodeId, request: EntriesRequest, signal: AbortSignal): Promise<EntriesAnswer>
  /**
   * The base of a snapshot at or past `atLeast` that can be fetched from `from`. The peer makes one if necessary.
   * Rejects if the peer's state has not reached `atLeast`.
   */
  fetchOffer?(from: NodeId, atLeast: Index, signal: AbortSignal): Promise<LogBase>
  stop(): Promise<void>
}

/** Describes the log of a node to a peer that repairs its own log. */
export interface LogReport {
  readonly term: Term
  /** Whether the node believes that it is the leader of `term`. */
  readonly leads: boolean
  /**
   * Undefined if the node is being repaired and lost its base, or if it joined and its log begins with the first entry.
   */
  readonly base: LogBase | undefined
  /** The last entry. Undefined if the node is being repaired. */
  readonly last: LogPlace | undefined
}

/**
 * Requests the entries from `from` to `to` of a log that has `chain` at `to`. If they do not fit into one answer, the
 * answer has the last of them.
 */
export interface EntriesRequest {
  readonly from: Index
  readonly to: Index
  readonly chain: number
}

/** Entries up to the requested one, without a gap. Empty if the node does not have that entry. */
export interface EntriesAnswer {
  /** The chain of the entry before the first one. */
  readonly previousChain: number
  readonly entries: readonly Entry[]
}

/** The events of a transport. The transport calls the methods synchronously when the network reports an event. */
export interface TransportHandler {
  /** A message arrived. `from` is authenticated and the message is well-formed. Nothing else was checked. */
  onMessage(from: NodeId, message: Message): void
  /**
   * @param about - from the hello of the peer. Without it the peer's feature level is unknown, so the group does not
   *   raise its level.
   */
  onPeerUp(peer: NodeId, about?: { readonly featureLevel: number }): void
  onPeerDown(peer: NodeId): void
  /** A peer was refused because it is not a member. @param peer - its peer ID */
  onNonMember?(peer: string): void
  /** The calls of the bulk protocol. The results are sent to the peer. */
  onFetchManifest(from: NodeId, base: LogBase): Promise<SnapshotManifest>
  onFetchChunk(from: NodeId, snapshotId: string, chunk: number): Promise<Uint8Array>
  onFetchLogReport?(from: NodeId): Promise<LogReport>
  onFetchEntries?(from: NodeId, request: EntriesRequest): Promise<EntriesAnswer>
  onFetchOffer?(from: NodeId, atLeast: Index): Promise<LogBase>
}

/** Stores the flight records of a node (`driver/recorder.ts`), which can be replayed later. */
export interface FlightRecordStore {
  /** Stores a record, which is generated part by part. Resolves with its location. */
  save(parts: Iterable<Uint8Array>): Promise<string>
}

/** A consistent view of the state at one index. It does not change while later entries are applied. */
export interface StateSnapshot {
  readonly index: Index
  /** Chunks of at most 1 MiB, generated on demand. */
  chunks(signal: AbortSignal): AsyncIterable<Uint8Array>
  close(): Promise<void>
}

/** One committed command for the application. */
export interface Command {
  /** The index of its entry. Indexes increase, and may have gaps. */
  readonly index: Index
  /** Shares memory with the log, so it must not be changed. */
  readonly payload: Uint8Array
}

/**
 * The replicated application. It gets one call at a time, except that a snapshot may be read while entries are applied.
 */
export interface StateMachine<Result> {
  /**
   * The index of the last applied entry. Known once the state machine is open. Entries up to it are not applied again.
   */
  appliedIndex(): Index
  /**
   * A checksum over everything that was ever applied to this state. It is equal on all nodes whose states are at the
   * same index. Store it in snapshots, and in the same atomic write as the index. For example: a CRC over what each
   * command changed, continued from command to command. The nodes compare these numbers to detect a wrong state.
   * Unsigned 32 bit, or undefined while the state has none. Without this method nothing is compared.
   */
  digest?(): number | undefined
  /**
   * Applies commands in order, and returns one result for each. Must store `throughIndex` in the same atomic write. It
   * is at or past the index of the last command, because entries without a command count too. Must be deterministic. An
   * invalid command must not throw; its error is a result.
   */
  apply(commands: readonly Command[], throughIndex: Index): Promise<readonly Result[]>
  /**
   * Makes the state durable, and returns the index at which it is durable. An error halts the node. Only after one with
   * the code `ENOSPC` or `EDQUOT`, the node continues and tries again later, so the state must still be usable then.
   */
  flush(): Promise<Index>
  snapshot(): Promise<StateSnapshot>
  /**
   * Durably discards a state that turned out to be wrong. The next time it is opened, it is empty and at index 0. This
   * instance gets no more calls. Without this method the operator must do it.
   */
  discard?(): Promise<void>
  /** Replaces the whole state by the one at `index`. Atomic, even if the process crashes. */
  restore(index: Index, chunks: AsyncIterable<Uint8Array>): Promise<void>
}
