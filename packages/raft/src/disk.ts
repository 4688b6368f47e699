/**
 * What the stores of an application share with those of the log: syncs and free space on every operating system, and a
 * reserve for a full disk. This entry loads nothing of the consensus.
 *
 * @packageDocumentation
 */

export {
  type DiskReserve,
  type DiskReserveInit,
  type DiskSpace,
  flushDriveCache,
  isDiskFull,
  type OperatingSystem,
  openDiskReserve,
  type SpendOptions,
  spaceOf,
  syncFile,
  syncFolder
} from '@quorate/base/disk'
