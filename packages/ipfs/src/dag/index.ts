/**
 * CIDs, the links of blocks, and walks through a DAG. The UnixFS reader is large, and so has its own entry point,
 * `./unixfs`.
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
export { decodeNamed } from './pb-links.ts'
export * from './pb-node.ts'
export * from './readable-blocks.ts'
export { readFile, resolvePath, resolveToBlock } from './unixfs.ts'
export * from './unixfs-stat.ts'
