/**
 * Tracks a rebuild of the index from the packs (`store-check.ts`), and reports its progress as the worker `index`.
 * During a rebuild, pins wait for blocks that the rebuild may still find. Without this wait, a node that has lost its
 * index would fetch all of its content again. Used by `pinner.ts`.
 */

import { Activity, pauseOrThrow } from '@quorate/base'
import type { LevelDatastore } from 'datastore-level'
import type { CID } from 'multiformats/cid'
import type { BlockStore } from './block-store.ts'

/** Index key that marks an unfinished rebuild. It is deleted when the rebuild is complete. */
export const REBUILD_KEY = '/rebuilding'
const POLL_MS = 100

interface WaitingPin {
  readonly blocks: BlockStore
  readonly pinnedAtMs: number | undefined
  /**
   * Called with true when the pin starts to wait for a block, and with false when it stops waiting and fetches the
   * block instead.
   */
  readonly onWait: (isWaiting: boolean) => void
}

export class IndexRebuild {
  readonly activity = new Activity('index')
  /**
   * Whether the node has rebuilt a lost index since it started, or is rebuilding it now. If so, its list of pins is
   * lost, but their content is still in the packs.
   */
  hasLostIndex = false
  /**
   * When the running rebuild began, in milliseconds since the Unix epoch. Undefined if none is running. During a
   * rebuild, the packs may contain blocks that are not indexed.
   */
  #sinceMs: number | undefined

  /**
   * Detects whether a rebuild is needed or was interrupted. Call it before the first write to the index, and before the
   * first pin.
   *
   * @returns true if the index is lost, which means that it is empty although packs exist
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

  /**
   * Waits until the rebuild has found a block or has ended. It returns undefined, instead of a promise, if no rebuild
   * is running or the pin was created after it began.
   */
  find(cid: CID, signal: AbortSignal, { blocks, pinnedAtMs = 0, onWait }: WaitingPin) {
    const mayFind = (): boolean => this.#sinceMs !== undefined && pinnedAtMs < this.#sinceMs
    const find = async (): Promise<Uint8Array | undefined> => {
      onWait(true)
      for (;;) {
        const bytes = await blocks.read(cid, signal)
        if (bytes !== undefined) return bytes
        if (!mayFind()) return void onWait(false)
        await pauseOrThrow(POLL_MS, signal)
      }
    }
    return mayFind() ? find() : undefined
  }
}
