/** Separates the content of a file from its attributes, so that `sync` can tell when only the time has changed. */

import { createHash } from 'node:crypto'
import { orUndefined } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { NO_BYTES, UnixFsBlock } from './unixfs-block.ts'

export interface Outline {
  /** The SHA2-256 in hex of the type, the size of the data, the data and the CIDs of the links. */
  readonly digest: string
  readonly mode?: number
  readonly mtime: number
  readonly mtimeNsecs: number
}

/** Returns undefined unless the block is the root of a file or a symbolic link, and has a modification time. */
export function outlineOf(cid: CID, bytes: Uint8Array): Outline | undefined {
  const block = orUndefined(() => new UnixFsBlock(cid, bytes))
  if (block === undefined || block.type === 'directory' || !Number.isSafeInteger(block.mtime?.seconds)) return undefined
  const { type, data = NO_BYTES, links, mode, mtime } = block
  const hash = createHash('sha256').update(`${type} ${data.length}\n`).update(data)
  return {
    digest: hash.update(links.links().join(''), 'latin1').digest('hex'),
    ...(mode !== undefined && { mode }),
    mtime: mtime!.seconds,
    mtimeNsecs: mtime!.nanoseconds
  }
}
