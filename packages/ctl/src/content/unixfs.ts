/**
 * Checks everything about a block that `walk.ts` relies on, because the block may come from anybody.
 */

import { UnixFsBlock } from '@quorate/backup/blocks'
import type { CID } from 'multiformats/cid'
import { errorMessage } from '../io.ts'

/** The content itself cannot be unpacked, so that another attempt would fail in the same way. */
export class BadContentError extends Error {
  static override readonly name = 'BadContentError'
  override readonly name = 'BadContentError'
}

export type UnixfsNode = ReturnType<typeof checked>
/** What is known of a file, folder or symbolic link when it begins. */
export type EntryNode = Pick<UnixfsNode, 'type' | 'data' | 'size' | 'hasParts' | 'mode' | 'mtimeSeconds'>

/** @throws {BadContentError} if the block is not valid UnixFS */
export function decodeNode(cid: CID, bytes: Uint8Array): UnixfsNode {
  try {
    return checked(new UnixFsBlock(cid, bytes))
  } catch (cause) {
    throw new BadContentError(`${cid} is neither a file nor a folder: ${errorMessage(cause)}`, { cause })
  }
}

function checked(block: UnixFsBlock) {
  const { type, kind, links, data = new Uint8Array(), blockSizes, fanout, mode, mtime } = block
  if (kind === 'metadata') throw new Error('it has no known UnixFS type')
  if (kind === 'shard' && fanout < 2) throw new Error(`a sharded folder cannot have ${fanout} branches`)
  if (type !== 'directory' && links.linkCount !== (type === 'file' ? blockSizes.length : 0))
    throw new Error(`it has ${links.linkCount} links, but gives the sizes of ${blockSizes.length}`)
  const size = blockSizes.reduce((sum, bytes) => sum + bytes, data.length)
  if (!Number.isSafeInteger(size)) throw new Error(`a file cannot have ${size} bytes`)
  return {
    type: type === 'directory' ? 'folder' : type,
    /** The bytes of the file that this block contains, or the target of a symbolic link. It is a view of the block. */
    data,
    /** Undefined if the block has no links. */
    links: links.linkCount > 0 ? links : undefined,
    /** For a file, whether it has more bytes than `data`. */
    hasParts: links.linkCount > 0,
    /** For a file, the number of bytes below each link. */
    partSizes: blockSizes,
    /** For a file, the number of bytes in this block and below it. */
    size,
    isShard: kind === 'shard',
    entryName: (index: number) => block.entryName(index),
    mode,
    mtime,
    mtimeSeconds: mtime && mtime.seconds + mtime.nanoseconds / 1e9
  } as const
}
