/** Folders in memory, which tests describe as nested objects. A string is a file of one block. */

import { escapeName } from '@quorate/base/byte-names'
import { EMPTY_FOLDER, type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { builtInBytes, parseCid } from '@quorate/ipfs/dag'
import { block } from '../../../../ipfs/test/blocks.ts'
import { plainFolder, type SizedBlock } from '../../../../ipfs/test/plain-unixfs.ts'

export type Content = string | { readonly [name: string]: Content }
export type SavedContent = readonly [untilMs: number, path: string, atMs: number, content: Content]

export class MemoryFolders {
  readonly blocks = new Map<string, Uint8Array>()
  readonly connector = {
    getBlock: async (cid: string) =>
      this.blocks.get(cid) ?? builtInBytes(parseCid(cid)) ?? Promise.reject(new IpfsRequestError(cid, 'not-found'))
  } as IpfsConnector

  /** Stores content, and returns its CID. */
  add(content: Content): string {
    return this.#store(content).cid
  }

  /** Deletes the top block of each content. */
  lose(...contents: Content[]): void {
    for (const content of contents) this.blocks.delete(cidOf(content))
  }

  #store(content: Content): SizedBlock {
    if (content !== '' && Object.keys(content).length === 0)
      return { cid: EMPTY_FOLDER, bytes: builtInBytes(parseCid(EMPTY_FOLDER))!, dagBytes: 4 }
    const stored =
      typeof content === 'string'
        ? { ...block(Buffer.from(content)), dagBytes: content.length }
        : plainFolder(new Map(Object.entries(content).map(([name, inner]) => [name, this.#store(inner)])))
    // The product's own folders have CIDs of version 0, and it recognizes an empty folder by its CID.
    const cid = typeof content === 'string' ? stored.cid : parseCid(stored.cid).toV0().toString()
    this.blocks.set(cid, stored.bytes)
    return { ...stored, cid }
  }
}

export const cidOf = (content: Content): string => new MemoryFolders().add(content)

/** Returns the folder of removed files that has these versions and results. */
export function pastOf(saved: readonly SavedContent[]): Content {
  const past: Record<string, Record<string, Record<string, Content>>> = {}
  for (const [untilMs, path, atMs, content] of saved) {
    const bucket = past[untilMs] ?? {}
    past[untilMs] = { ...bucket, [escapeName(path)]: { ...bucket[escapeName(path)], [atMs]: content } }
  }
  return past
}
