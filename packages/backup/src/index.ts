/**
 * Backups of the pins and the content of a cluster, in a folder or a bucket.
 *
 * @see docs/reference/backup-format.md
 * @packageDocumentation
 */

export { clusterDestination } from './cluster/destination.ts'
export { clusterSource } from './cluster/source.ts'
export { type CreateOptions, type CreateProgress, type CreateResult, createBackup } from './create/create-backup.ts'
export { BackupError, type BackupErrorCode } from './errors.ts'
export { extraKinds, type Omission } from './format/extras.ts'
export type { LockOptions } from './format/lock.ts'
export type { BackupInfo, MissingPin } from './format/manifest.ts'
export { type BackupList, listBackups } from './list.ts'
export type * from './ports.ts'
export type { KeepRules } from './prune/keep.ts'
export { type PruneOptions, type PruneProgress, type PruneResult, pruneBackups } from './prune/prune-backups.ts'
export type * from './restore/report.ts'
export { type RestoreOptions, restoreBackup } from './restore/restore-backup.ts'
export { openTarget } from './targets/open-target.ts'
export type { TargetOptions } from './targets/options.ts'
export { KeyMissingError, KeyNeededError, TargetError, type TargetErrorCode } from './targets/target-error.ts'
export { type PartReport, verifyNextPart } from './verify/next-part.ts'
export { type VerifyOptions, type VerifyProgress, type VerifyReport, verifyBackups } from './verify/verify-backups.ts'
