/**
 * Raft consensus: a pure core, a driver that runs it, storage in segment files, and a transport over libp2p.
 *
 * This entry also exports the internals. `@quorate/raft/api` has only what a program needs to run a node.
 *
 * @packageDocumentation
 */

/** @internal */
export { type DiskReserve, type DiskReserveInit, isDiskFull, openDiskReserve } from '@quorate/base/disk'
export * from './api-entry.ts'
/** @internal The inputs, effects and entries of the core. */
export * from './core/types.ts'
/** @internal */
export { type LogEnd, logEnd, replayLog } from './driver/recovery.ts'
/** @internal */
export { describeStoredGroup } from './driver/startup.ts'
/** @internal The interfaces between the driver, the storage and the transport. */
export * from './ports.ts'
/** @internal */
export { decodeCheckedJson, encodeCheckedJson } from './storage/checked-json.ts'
/** @internal */
export { forgetLostVote } from './storage/log-reader.ts'
/** @internal */
export { MAX_PROOF_BYTES } from './transport/hello.ts'
/** @internal */
export { BULK_PROTOCOL, RAFT_PROTOCOL } from './transport/libp2p-transport.ts'
/** @internal */
export { PeersSeen } from './transport/peers-seen.ts'
