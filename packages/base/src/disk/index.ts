/**
 * Durable writes: syncs, atomic files, a reserve for a full disk, and safe writes to LevelDB.
 *
 * @packageDocumentation
 */

export * from './atomic-file.ts'
export * from './disk-reserve.ts'
export * from './errors.ts'
export * from './exists.ts'
export * from './file-system.ts'
export * from './folder-reserve.ts'
export * from './level-writes.ts'
export * from './operating-system.ts'
export * from './system-timers.ts'
