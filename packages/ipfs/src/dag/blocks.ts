/**
 * A small entry point for verifying a single block and extracting its links. Backups and downloads need nothing
 * else, so `quorate-ctl` does not have to load the code for DAG walks.
 *
 * @packageDocumentation
 */

export type { TreeEdit, TreeLink } from '../edit/edits.ts'
export * from './car.ts'
export {
  builtInBytes,
  DAG_PB,
  hashFunctionOf,
  IDENTITY,
  inlineBytes,
  MAX_BLOCK_BYTES,
  matchesCid,
  RAW,
  unpackCid
} from './cids.ts'
export { isLeafCodec, linksOf } from './links.ts'
export { type Outline, outlineOf } from './outline.ts'
export { PbNode } from './pb-node.ts'
export { UnixFsBlock } from './unixfs-block.ts'

/** Loads the encoder of files and folders. Only the commands that upload need it, so others do not wait for it. */
export const loadEncoder = () => import('../import/encoder.ts')

/** Loads the editor of folders. Only a restore that leaves out erased files needs it. */
export const loadEditor = () => import('../edit/index.ts')
