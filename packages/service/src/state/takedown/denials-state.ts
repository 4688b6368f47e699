/**
 * Keeps the list of denied content in memory. It is a part of `pinset-state.ts`, which changes the list through
 * `denial-writes.ts`.
 */

import type { CidString } from '@quorate/client/api'
import { scan } from '../store/level-store.ts'
import { DENIAL_PREFIX, type StateStore } from '../store/state-store.ts'
import { chunkKey, decodeChunk } from './erase-ops.ts'
import { decodeDenial, hashOfCid, type StoredDenial, type StoredDenials } from './stored-denial.ts'

export class DenialsState {
  #all: StoredDenials = new Map()
  readonly #listeners = new Set<() => void>()
  readonly #current: () => StateStore

  /** @param current - returns the current database. Restoring a snapshot replaces the database */
  constructor(current: () => StateStore) {
    this.#current = current
  }

  isErased(cid: CidString): boolean {
    return this.#all.size > 0 && (this.#all.get(hashOfCid(cid))?.erasedIndex ?? 0) > 0
  }

  /**
   * Reads one chunk of the stored list of the blocks below an erased block.
   *
   * @returns the CIDs in the chunk as bytes, or undefined if there is no such chunk
   */
  async chunk(erased: CidString, number: number): Promise<readonly Uint8Array[] | undefined> {
    const store = this.#current()
    using _use = store.use()
    const record = await store.get(chunkKey(erased, number))
    return record && decodeChunk(record).blocks
  }

  /** All denials. Each change produces a new map, in which the unchanged denials are still the same objects. */
  get all(): StoredDenials {
    return this.#all
  }

  /**
   * Calls `listener` after each change of the list. The listener must not throw.
   *
   * @returns a function that unsubscribes the listener
   */
  watch(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Loads the list from the database. `state-tables.ts` calls this after the database was opened or restored. */
  async load({ store }: StateStore): Promise<void> {
    const all = new Map<string, StoredDenial>()
    for await (const [key, value] of scan(store, DENIAL_PREFIX))
      all.set(key.slice(DENIAL_PREFIX.length), decodeDenial(value))
    this.publish(all)
  }

  /** Replaces the list and notifies the listeners. `state-tables.ts` calls this after a batch was written. */
  publish(all: StoredDenials): void {
    if (all === this.#all) return
    this.#all = all
    for (const listener of this.#listeners) listener()
  }
}
