/**
 * Helpers for durable writes: syncing, atomic file replacement, reserved space for a full disk, and safe writes to
 * LevelDB.
 *
 * @packageDocumentation
 */

export { replaceFile } from './atomic-file.ts'
export {
  type DiskReserve,
  type DiskReserveInit,
  type DiskWatch,
  openDiskReserve,
  type SpaceLeft,
  type SpendOptions
} from './disk-reserve.ts'
export { isDiskFull, StorageFailedError } from './errors.ts'
export { exists } from './exists.ts'
export {
  type FileSystem,
  fileSystemOf,
  nodeFileSystem,
  type OpenMode,
  type WritableFile,
  writeFileAtomically
} from './file-system.ts'
export { assertFree, ballastFolderFor, keepReserve, reserveBytes, withRoom } from './folder-reserve.ts'
export {
  FEW_MAPPED_TABLES,
  isDamage,
  makeDurable,
  openDatabase,
  repairLog,
  startSafely,
  writeSafely
} from './level-writes.ts'
export { removeMarker } from './marker.ts'
export {
  type DiskSpace,
  flushDriveCache,
  type OperatingSystem,
  spaceOf,
  syncFile,
  syncFolder,
  thisSystem
} from './operating-system.ts'
export { systemTimers, type Timers } from './system-timers.ts'
