/**
 * A read-ahead cache for the head of one lane, which is one of the tracker's queues of operations on disk. Operations
 * are read from the database in pages, because reading each one separately would take longer than starting it.
 * `operation-store.ts` reports every change to the cache, so the cache is never stale.
 */

import type { StoredOperation } from './operation.ts'

/** Minimum number of operations that are read from the database at a time. */
const PAGE = 64
/** A sentinel that sorts after every database key of a queue. */
const NONE = '~'

export interface LaneReader {
  /** Returns up to `limit` keys from `gte` to `lte` inclusive, in ascending order. */
  keys(range: { readonly gte: string; readonly lte: string; readonly limit: number }): Promise<readonly string[]>
  /** Returns the operation for each key, or undefined where the operation is missing or cannot be decoded. */
  operations(keys: readonly string[]): Promise<readonly (StoredOperation | undefined)[]>
}

export class LaneQueue {
  readonly #reader: LaneReader
  /** The cache. It contains every operation of this queue whose key is below `#from`, in key order. */
  readonly #ahead = new Map<string, StoredOperation>()
  /** The key at which the next database read starts. */
  #from: string
  /** No key of this queue is greater than this key. */
  #last: string
  /**
   * Detects changes that happen during a database read. It is the lowest key that has changed since the last read
   * started, among the keys that are not cached yet (`#from` and above). It is `NONE` if no such key has changed.
   */
  #changed = NONE

  /** @param range - a range of database keys that contains all keys of this queue and no other keys */
  constructor(reader: LaneReader, range: { readonly first: string; readonly last: string }) {
    this.#reader = reader
    this.#from = range.first
    this.#last = range.last
  }

  /** Returns the first `count` operations for which `skip` returns false. Calls must not overlap. */
  async first(count: number, skip: (id: string) => boolean): Promise<readonly StoredOperation[]> {
    for (;;) {
      const found: StoredOperation[] = []
      for (const stored of this.#ahead.values()) if (!skip(stored.id) && found.push(stored) >= count) return found
      if (this.#from > this.#last) return found
      await this.#readAhead(Math.max(PAGE, count))
    }
  }

  /**
   * Updates the cache. Must be called after each change to this queue in the database.
   *
   * @param stored - the new operation, or undefined if the key was deleted
   */
  changed(key: string, stored: StoredOperation | undefined): void {
    if (key >= this.#from) {
      if (key < this.#changed) this.#changed = key
      if (stored !== undefined && key > this.#last) this.#last = key
    } else if (stored === undefined) this.#ahead.delete(key)
    else if (this.#ahead.has(key)) this.#ahead.set(key, stored)
    else {
      // The new key sorts before the end of the cache. Clear the cache, so that the operations are read again in the
      // right order.
      const [first = key] = this.#ahead.keys()
      this.#from = first < key ? first : key
      this.#ahead.clear()
    }
  }

  async #readAhead(limit: number): Promise<void> {
    const from = this.#from
    this.#changed = NONE
    const keys = await this.#reader.keys({ gte: from, lte: this.#last, limit })
    const operations = await this.#reader.operations(keys)
    const end = keys.at(-1)
    // If one of these keys changed during the read, discard the result. `first` then reads the keys again.
    if (this.#from !== from || (end !== undefined && this.#changed <= end)) return
    for (const [at, stored] of operations.entries()) if (stored !== undefined) this.#ahead.set(keys[at]!, stored)
    if (end !== undefined) this.#from = `${end}\0`
    if (keys.length < limit && this.#changed === NONE) this.#last = end ?? ''
  }
}
