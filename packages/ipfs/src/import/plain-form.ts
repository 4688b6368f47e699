/**
 * Recognizes a file that differs from a known one only by things that are not content. Kubo, and Quorate up to release
 * 0.17.1, leave an empty chunk in a file each time that it is replaced, and a replaced file keeps its mode and time.
 */

import { hash } from 'node:crypto'
import { orUndefined } from '@quorate/base'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { DAG_PB, SHA2_256 } from '../dag/cids.ts'
import { UnixFsBlock } from '../dag/unixfs-block.ts'
import type { DenyList } from '../deny/deny-list.ts'
import { isDenied } from '../deny/read-guard.ts'
import { encodeFile, encodeLeaf } from './dag-pb.ts'

const cidOf = (bytes: Uint8Array): CID =>
  CID.create(0, DAG_PB, Digest.create(SHA2_256, hash('sha256', bytes, 'buffer')))

/**
 * Returns the version 0 CID that the root of a file would have without its empty chunks, mode and time. Returns
 * undefined if it has none of these, or if the block is something else.
 */
export function plainFormOf(cid: CID, bytes: Uint8Array): CID | undefined {
  const stat = cid.code === DAG_PB ? orUndefined(() => new UnixFsBlock(cid, bytes)) : undefined
  if (stat?.type !== 'file' || stat.links.linkCount !== stat.blockSizes.length || stat.size === 0) return undefined
  const { links: node, data, mode, mtime } = stat
  if (data?.length) return node.linkCount === 0 && (mode || mtime) ? cidOf(encodeLeaf([data], 'file')) : undefined
  if (!(data || mode || mtime || stat.blockSizes.includes(0))) return undefined
  const parts = stat.blockSizes.flatMap((fileBytes, at) =>
    fileBytes === 0 ? [] : { name: '', packedCid: node.link(at), dagBytes: node.size(at), fileBytes }
  )
  return cidOf(encodeFile(parts, stat.size))
}

/** Returns the plain form of a new block if it is denied. A time must not let a denied file back in. */
export function deniedFormOf(list: DenyList, cid: CID, bytes: Uint8Array): CID | undefined {
  const plain = list.isEmpty ? undefined : plainFormOf(cid, bytes)
  return plain && isDenied(list, plain) ? plain : undefined
}
