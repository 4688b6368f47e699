/** Lists the links in one block of a folder, for code that follows only some of them and edits what it finds. */

import { orUndefined, threadTurns } from '@quorate/base'
import { cidText } from '../dag/cid-text.ts'
import { parseCid, unpackCid } from '../dag/cids.ts'
import { PbNode } from '../dag/pb-node.ts'
import { fanoutOf, statOf } from '../dag/unixfs-stat.ts'
import type { CidString } from '../types.ts'

const LINKS_PER_TURN = 1024

export interface FolderLink {
  /** The name of the entry. Undefined if the link leads to another shard of the same folder. */
  readonly name: string | undefined
  readonly cid: CidString
}

/** Returns undefined if the block is neither a folder nor a shard of one. */
export async function folderLinks(cid: CidString, bytes: Uint8Array): Promise<FolderLink[] | undefined> {
  if (orUndefined(() => statOf(parseCid(cid), bytes))?.type !== 'directory') return undefined
  await threadTurns.next()
  const node = new PbNode(bytes)
  const fanout = fanoutOf(bytes)
  const labelLength = fanout === undefined ? 0 : (fanout - 1).toString(16).length
  const links: FolderLink[] = []
  for (let at = 0; at < node.linkCount; at++) {
    if (at % LINKS_PER_TURN === LINKS_PER_TURN - 1) await threadTurns.next()
    const name = (node.name(at) ?? '').slice(labelLength)
    links.push({ name: labelLength > 0 && name === '' ? undefined : name, cid: cidText(unpackCid(node.link(at))) })
  }
  return links
}
