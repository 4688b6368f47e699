/**
 * Checks everything about a block that `walk.ts` relies on, because the block may come from anybody.
 */

import { type PbNode, UnixFsBlock } from '@quorate/backup/blocks'
import type { CID } from 'multiformats/cid'
import { errorMessage } from '../io.ts'

/** The content itself cannot be unpacked, so that another attempt would fail in the same way. */
export class BadContentError extends Error {
  static override readonly name = 'BadContentError'
  override readonly name = 'BadContentError'
}

export interface UnixfsNode {
  readonly type: 'file' | 'folder' | 'symlink'
  /** The bytes of the file that this block contains, or the target of a symbolic link. It is a view of the block. */
  readonly data: Uint8Array
  /** Undefined if the block has no links. */
  readonly links?: PbNode | undefined
  /** For a file, the number of bytes below each link. */
  readonly partSizes: readonly number[]
  /** For a file, the number of bytes in this block and below it. */
  readonly size: number
  readonly isShard: boolean
  readonly entryName: UnixFsBlock['entryName']
  readonly mode?: number | undefined
  readonly mtimeSeconds?: number | undefined
}

/** @throws {BadContentError} if the block is not valid UnixFS */
export function decodeNode(cid: CID, bytes: Uint8Array): UnixfsNode {
  try {
    return checked(new UnixFsBlock(cid, bytes))
  } catch (cause) {
    throw new BadContentError(`${cid} is neither a file nor a folder: ${errorMessage(cause)}`, { cause })
  }
}

function checked(block: UnixFsBlock): UnixfsNode {
  const { type, kind, links, data = new Uint8Array(), blockSizes, fanout, mode, mtime } = block
  if (kind === 'metadata') throw new Error('it has no known UnixFS type')
  if (kind === 'shard' && fanout < 2) throw new Error(`a sharded folder cannot have ${fanout} branches`)
  if (type !== 'directory' && links.linkCount !== (type === 'file' ? blockSizes.length : 0))
    throw new Error(`it has ${links.linkCount} links, but gives the sizes of ${blockSizes.length}`)
  const size = blockSizes.reduce((sum, bytes) => sum + bytes, data.length)
  if (!Number.isSafeInteger(size)) throw new Error(`a file cannot have ${size} bytes`)
  return {
    type: type === 'directory' ? 'folder' : type,
    data,
    links: links.linkCount > 0 ? links : undefined,
    partSizes: blockSizes,
    size,
    isShard: kind === 'shard',
    entryName: (index) => block.entryName(index),
    mode,
    mtimeSeconds: mtime && mtime.seconds + mtime.nanoseconds / 1e9
  }
}
