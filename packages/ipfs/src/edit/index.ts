/**
 * Edits a UnixFS folder, with the same results as Kubo's mutable file system. The types of the edits are in the main
 * entry point.
 *
 * @packageDocumentation
 */

export { splitPath } from './paths.ts'
export * from './shard-patcher.ts'
export * from './tree-editor.ts'
export * from './write-data.ts'
