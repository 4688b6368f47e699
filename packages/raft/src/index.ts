/**
 * Raft consensus: a pure core, a driver that runs it, storage in segment files, and a transport over libp2p.
 *
 * @packageDocumentation
 */

export {
  type DiskReserve,
  type DiskReserveInit,
  isDiskFull,
  openDiskReserve,
  StorageFailedError
} from '@quorate/base/disk'
export * from './api.ts'
export * from './core/types.ts'
export {
  CLOCK_DRIFT,
  type CoreOptions,
  type CoreStatus,
  createLibp2pTransport,
  defaultCoreOptions,
  type Libp2pTransport,
  type Libp2pTransportInit,
  type Life,
  type LogBase,
  MAX_LEASE_MS,
  openRaft,
  type Raft,
  type RaftCore,
  type RaftInit,
  type RaftMetrics
} from './deprecated.ts'
export type { HistogramSnapshot } from './driver/histogram.ts'
export type { FollowerMetrics, MessageCount, MessageKind } from './driver/metrics.ts'
export { foundFromLog, type LogEnd, logEnd, type RecoveryComponents, replayLog } from './driver/recovery.ts'
export { describeStoredGroup } from './driver/startup.ts'
export * from './errors.ts'
export type { NodeStart, SpaceLeft } from './ports.ts'
export * from './ports.ts'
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
export { decodeCheckedJson, encodeCheckedJson } from './storage/checked-json.ts'
export * from './storage/errors.ts'
export { type FlightRecordFilesInit, openFlightRecordFiles } from './storage/flight-record-files.ts'
export { forgetLostVote, inspectGroup } from './storage/log-reader.ts'
export { openSegmentLog, type SegmentLogInit } from './storage/segment-log.ts'
export { openSnapshotStore, type SnapshotStoreInit } from './storage/snapshot-files.ts'
export { MAX_PROOF_BYTES } from './transport/hello.ts'
export { BULK_PROTOCOL, RAFT_PROTOCOL } from './transport/libp2p-transport.ts'
export { nodeNameOf, peerOf } from './transport/node-name.ts'
export { PeersSeen } from './transport/peers-seen.ts'
export { openSeenFile, type SeenFile } from './transport/seen-file.ts'
