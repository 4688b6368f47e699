/**
 * What the stores of an application share with those of the log: syncs and free space on every operating system, and a reserve for a full disk. This
 * entry loads nothing of the consensus.
 *
 * @packageDocumentation
 */

export { type DiskReserve, type DiskReserveInit, openDiskReserve, type SpendOptions } from './storage/disk-reserve.ts'
export { isDiskFull } from './storage/errors.ts'
export {
  type DiskSpace,
  flushDriveCache,
  type OperatingSystem,
  spaceOf,
  syncFile,
  syncFolder
} from './storage/operating-system.ts'
