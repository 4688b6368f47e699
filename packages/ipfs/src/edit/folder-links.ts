/** Lists the links in one block of a folder, for code that follows only some of them and edits what it finds. */

import { orUndefined } from '@quorate/base'
import { cidText } from '../dag/cid-text.ts'
import { parseCid, unpackCid } from '../dag/cids.ts'
import { PbNode } from '../dag/pb-node.ts'
import { fanoutOf, statOf } from '../dag/unixfs-stat.ts'
import type { CidString } from '../types.ts'

export interface FolderLink {
  /** The name of the entry. Undefined if the link leads to another shard of the same folder. */
  readonly name: string | undefined
  readonly cid: CidString
}

/** Returns undefined if the block is neither a folder nor a shard of one. */
export function folderLinks(cid: CidString, bytes: Uint8Array): FolderLink[] | undefined {
  if (orUndefined(() => statOf(parseCid(cid), bytes))?.type !== 'directory') return undefined
  const node = new PbNode(bytes)
  const fanout = fanoutOf(bytes)
  const labelLength = fanout === undefined ? 0 : (fanout - 1).toString(16).length
  return node.links().map((link, at) => {
    const name = (node.name(at) ?? '').slice(labelLength)
    return { name: labelLength > 0 && name === '' ? undefined : name, cid: cidText(unpackCid(link)) }
  })
}
