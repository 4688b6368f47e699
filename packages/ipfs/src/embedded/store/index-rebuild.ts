/**
 * Shows the progress of `store-check.ts` as the worker `index`, and lets pins wait for blocks that it may be about to find in the packs. Without this, a
 * node that has lost its index would fetch all of its content again. Used by `pinner.ts`.
 */

import { Activity, pauseOrThrow } from '@quorate/base'
import type { LevelDatastore } from 'datastore-level'
import type { CID } from 'multiformats/cid'
import type { ReadBlock } from '../../dag/unixfs.ts'
import type { BlockStore } from './block-store.ts'

/** This key is in the index until a rebuild is complete. */
export const REBUILD_KEY = '/rebuilding'
const POLL_MS = 100

interface WaitingPin {
  readonly blocks: BlockStore
  readonly pinnedAtMs: number | undefined
  /** Called with true when the pin waits for a block, and with false when it fetches one after all. */
  readonly onWait: (isWaiting: boolean) => void
}

export class IndexRebuild {
  readonly activity = new Activity('index')
  /** Whether this run of the node has rebuilt a lost index, or is doing so. Its pins are missing then, but their content is not. */
  hasLostIndex = false
  /** Since when the packs may have blocks that the index lacks. Milliseconds since the Unix epoch. */
  #sinceMs: number | undefined

  /**
   * Call it before the first write to the index, and before the first pin.
   *
   * @returns whether the index is lost: it is empty although there are packs
   */
  async open(blocks: BlockStore, database: LevelDatastore): Promise<boolean> {
    const isLost = blocks.packs.sizes.size > 0 && (await database.db.keys({ limit: 1 }).all()).length === 0
    this.hasLostIndex = isLost || blocks.index.get(REBUILD_KEY) !== undefined
    if (this.hasLostIndex) this.begin()
    return isLost
  }

  begin(): void {
    this.#sinceMs ??= Date.now()
  }

  end(): void {
    this.#sinceMs = undefined
  }

  /** Returns a `fetch` that first waits until the rebuild has found the block or has ended. A pin that is younger than the rebuild does not wait. */
  before(fetch: ReadBlock, { blocks, pinnedAtMs = 0, onWait }: WaitingPin): ReadBlock {
    const mayFind = (): boolean => this.#sinceMs !== undefined && pinnedAtMs < this.#sinceMs
    const find = async (cid: CID, signal: AbortSignal): Promise<Uint8Array> => {
      onWait(true)
      for (;;) {
        const bytes = await blocks.read(cid, signal)
        if (bytes !== undefined) return bytes
        if (!mayFind()) break
        await pauseOrThrow(POLL_MS, signal)
      }
      onWait(false)
      return await fetch(cid, signal)
    }
    return (cid, signal) => (mayFind() ? find : fetch)(cid, signal)
  }
}
