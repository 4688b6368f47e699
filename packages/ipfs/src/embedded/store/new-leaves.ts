/**
 * Remembers which blocks of recent uploads have no links, so that the pin that follows need not read them back from disk. With the default options of
 * `add`, the chunks of a file are dag-pb nodes, whose CIDs do not show this. Used by `uploads.ts` and `pin-fetcher.ts`.
 */

import type { CID } from 'multiformats/cid'
import { blockKey, DAG_PB } from '../../dag/cids.ts'
import { mayHaveLinks } from '../../dag/links.ts'

/** About 5 MB of memory, for 16 GiB of content in chunks of the usual size. When there are more, all are forgotten. */
const MAX_LEAVES = 65_536

export class NewLeaves {
  readonly #keys = new Set<string>()

  /** Call this for a verified block that was not on disk before. An older copy may be damaged, which only reading it shows. */
  note(cid: CID, bytes: Uint8Array): void {
    if (cid.code !== DAG_PB || mayHaveLinks(cid, bytes)) return
    if (this.#keys.size === MAX_LEAVES) this.#keys.clear()
    this.#keys.add(blockKey(cid))
  }

  /** Whether the block is known to have no links. Forgets it, so later pins read it. */
  take(cid: CID): boolean {
    return cid.code === DAG_PB && this.#keys.delete(blockKey(cid))
  }
}
