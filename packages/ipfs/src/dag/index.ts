/**
 * CIDs, the links of blocks, walks through a DAG, and the reader of files and directories.
 *
 * @packageDocumentation
 */

export * from '../deny/deny-list.ts'
export * from '../deny/empty-blocks.ts'
export * from '../deny/parse-denylist.ts'
export * from '../deny/read-guard.ts'
export { extendsTable, type RuleTable, releaseTables } from '../deny/rule-table.ts'
export * from './allowance.ts'
export { mapBlockBuffers, markOnlyUse, markShared, returnPiece } from './block-buffers.ts'
export * from './byte-cache.ts'
export * from './car.ts'
export * from './cid-text.ts'
export * from './cids.ts'
export * from './dag-walk.ts'
export * from './file-content.ts'
export * from './ipld-codecs.ts'
export * from './ipld-path.ts'
export { IpldLink, type IpldMap, type IpldValue } from './ipld-value.ts'
export * from './least-entries.ts'
export * from './link-stack.ts'
export * from './links.ts'
export * from './multihash-set.ts'
export * from './pb-node.ts'
export * from './range-blocks.ts'
export * from './readable-blocks.ts'
export * from './unixfs.ts'
export { UnixFsBlock } from './unixfs-block.ts'
export type { OpenFile } from './unixfs-content.ts'
export * from './unixfs-directory.ts'
export { type BlockSource, type DirectoryNode, memoryOf, readNode } from './unixfs-node.ts'
