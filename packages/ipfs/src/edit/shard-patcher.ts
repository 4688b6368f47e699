/** Changes single links of sharded folders, for `object patch`. Unlike in a tree, `..` is an ordinary name here. */

import type { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../connector.ts'
import { packCid, unpackCid } from '../dag/cids.ts'
import { EditBlocks } from './edit-blocks.ts'
import { Folder, linkOf } from './folder.ts'
import type { TreeEditorInit } from './tree-editor.ts'

export interface ShardedFolder {
  get(name: string): Promise<CID | undefined>
  /** Sets an entry, or removes one that exists. Resolves to the new blocks, of which the last one is the new root. */
  set(name: string, link: { readonly cid: CID; readonly dagBytes: number } | undefined): Promise<IpfsBlock[]>
}

/** Returns a function that opens a folder. All folders that it opens share one budget of memory. */
export function shardPatcher({ read, signal }: TreeEditorInit): (cid: CID) => Promise<ShardedFolder> {
  const blocks = new EditBlocks(read, signal)
  return async (cid) => {
    const folder = Folder.of({ blocks, undo: [] }, await blocks.open({ packedCid: packCid(cid), dagBytes: 0 }))!
    return {
      async get(name) {
        const slot = await folder.get(name)
        return slot && unpackCid(linkOf(slot.target).packedCid)
      },
      async set(name, link) {
        await (link ? folder.set(name, { packedCid: packCid(link.cid), dagBytes: link.dagBytes }) : folder.delete(name))
        return blocks.reachedFrom(folder.seal())
      }
    }
  }
}
