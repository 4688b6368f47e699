/** The list of denied content in memory. A part of `pinset-state.ts`, which applies the commands (`denial-writes.ts`). */

import type { CidString } from '@quorate/client/api'
import { chunkKey, decodeChunk } from './erase-ops.ts'
import { scan } from './level-store.ts'
import { DENIAL_PREFIX, type StateStore } from './state-store.ts'
import { decodeDenial, hashOfCid, type StoredDenial, type StoredDenials } from './stored-denial.ts'

export class DenialsState {
  #all: StoredDenials = new Map()
  readonly #listeners = new Set<() => void>()
  readonly #current: () => StateStore

  /** @param current - the database, which a restore replaces */
  constructor(current: () => StateStore) {
    this.#current = current
  }

  isErased(cid: CidString): boolean {
    return this.#all.size > 0 && (this.#all.get(hashOfCid(cid))?.erasedIndex ?? 0) > 0
  }

  /** A part of the list of the blocks below an erased one, as the bytes of their CIDs. */
  async chunk(erased: CidString, number: number): Promise<readonly Uint8Array[] | undefined> {
    const store = this.#current()
    const done = store.use()
    const record = await store.get(chunkKey(erased, number)).finally(done)
    return record && decodeChunk(record).blocks
  }

  /** Another map after each change, in which unchanged denials are the same objects. */
  get all(): StoredDenials {
    return this.#all
  }

  /** @param listener - is called after the list has changed. Must not throw @returns stops the calls */
  watch(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** For `pinset-state.ts`: the database is new. */
  async load({ store }: StateStore): Promise<void> {
    const all = new Map<string, StoredDenial>()
    for await (const [key, value] of scan(store, DENIAL_PREFIX))
      all.set(key.slice(DENIAL_PREFIX.length), decodeDenial(value))
    this.publish(all)
  }

  /** For `pinset-state.ts`: a batch is written. */
  publish(all: StoredDenials): void {
    if (all === this.#all) return
    this.#all = all
    for (const listener of this.#listeners) listener()
  }
}
