/**
 * Recognizes a file that differs from a known one only by things that are not content. Kubo, and Quorate up to release
 * 0.17.1, leave an empty chunk in a file each time that it is replaced, and a replaced file keeps its mode and time.
 */

import { orUndefined } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { blockKey, DAG_PB } from '../dag/cids.ts'
import { UnixFsBlock } from '../dag/unixfs-block.ts'
import { cidOf, VERSION_0 } from '../edit/edit-blocks.ts'
import { encodeFile } from '../import/dag-pb.ts'

/**
 * Returns the `blockKey` that the root of a file would have without its empty chunks, mode and time. Returns undefined
 * if it has none of these, or if the block is something else.
 */
export function plainFormOf(cid: CID, bytes: Uint8Array): string | undefined {
  const stat = cid.code === DAG_PB ? orUndefined(() => new UnixFsBlock(cid, bytes)) : undefined
  if (stat?.type !== 'file' || stat.links.linkCount !== stat.blockSizes.length || stat.size === 0) return undefined
  const { links: node, data } = stat
  if (data?.length || !(data || stat.mode || stat.mtime || stat.blockSizes.includes(0))) return undefined
  const parts = stat.blockSizes.flatMap((fileBytes, at) =>
    fileBytes === 0 ? [] : { name: '', packedCid: node.link(at), dagBytes: node.size(at), fileBytes }
  )
  return blockKey(cidOf(encodeFile(parts, stat.size), VERSION_0))
}
