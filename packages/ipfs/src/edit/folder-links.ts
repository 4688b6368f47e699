/** Lists the links in one block of a folder, for code that follows only some of them and edits what it finds. */

import { orUndefined, threadTurns } from '@quorate/base'
import { cidText } from '../dag/cid-text.ts'
import { parseCid, unpackCid } from '../dag/cids.ts'
import { UnixFsBlock } from '../dag/unixfs-block.ts'
import type { CidString } from '../types.ts'

const LINKS_PER_TURN = 1024

export interface FolderLink {
  /** The name of the entry. Undefined if the link leads to another shard of the same folder. */
  readonly name: string | undefined
  readonly cid: CidString
}

/**
 * Returns undefined if the block is neither a folder nor a shard of one. Links that repeat a name are included, because
 * the folder keeps their content pinned.
 */
export async function folderLinks(cid: CidString, bytes: Uint8Array): Promise<FolderLink[] | undefined> {
  const block = orUndefined(() => new UnixFsBlock(parseCid(cid), bytes))
  if (block?.type !== 'directory') return undefined
  const links: FolderLink[] = []
  for (let at = 0; at < block.links.linkCount; at++) {
    if (at % LINKS_PER_TURN === 0) await threadTurns.next()
    links.push({ name: block.entryName(at), cid: cidText(unpackCid(block.links.link(at))) })
  }
  return links
}
