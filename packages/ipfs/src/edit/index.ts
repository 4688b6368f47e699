/**
 * Edits a UnixFS folder, with the same results as Kubo's mutable file system. The types of the edits are also in
 * the main entry point.
 *
 * @packageDocumentation
 */

export { EMPTY_FOLDER, type TreeEdit, TreeEditError, type TreeLink } from './edits.ts'
export * from './folder-links.ts'
export { splitPath } from './paths.ts'
export type { Recoding } from './recode.ts'
export * from './shard-patcher.ts'
export { editInThread, recodeInThread, type ThreadEditor } from './thread-editor.ts'
export * from './tree-editor.ts'
export * from './write-data.ts'
