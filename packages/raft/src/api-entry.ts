/**
 * The entry `@quorate/raft/api`: all that a program needs to run a node, without internals.
 *
 * @packageDocumentation
 */

export { StorageFailedError } from '@quorate/base/disk'
export * from './api.ts'
export { defaultCoreOptions } from './core/options.ts'
export type {
  ClusterConfig,
  CoreOptions,
  CoreStatus,
  Health,
  Index,
  MembershipChange,
  NodeId,
  PeerStatus,
  RefusalReason,
  Role,
  Term
} from './core/types.ts'
export { openRaft } from './driver/driver.ts'
export type { HistogramSnapshot } from './driver/histogram.ts'
export type { FollowerMetrics, MessageCount, MessageKind, RaftMetrics } from './driver/metrics.ts'
export { foundFromLog, type RecoveryComponents } from './driver/recovery.ts'
export * from './errors.ts'
export type { Command, NodeStart, StateMachine, StateSnapshot } from './ports.ts'
export { SessionClient, type SessionCommand } from './sessions/session-client.ts'
export {
  type Admission,
  defaultSessionLimits,
  type SessionLimits,
  type SessionRefusal,
  type SessionRow,
  type SessionStamp,
  SessionTable,
  type StoredSessionRow
} from './sessions/session-table.ts'
export { countBoot, type DiskPosition } from './storage/boot-counter.ts'
export * from './storage/errors.ts'
export { type FlightRecordFilesInit, openFlightRecordFiles } from './storage/flight-record-files.ts'
export { inspectGroup } from './storage/log-reader.ts'
export { openSegmentLog, type SegmentLogInit } from './storage/segment-log.ts'
export { openSnapshotStore, type SnapshotStoreInit } from './storage/snapshot-files.ts'
export { createLibp2pTransport, type Libp2pTransport, type Libp2pTransportInit } from './transport/libp2p-transport.ts'
export { nodeNameOf, peerOf } from './transport/node-name.ts'
export { openSeenFile, type SeenFile } from './transport/seen-file.ts'
