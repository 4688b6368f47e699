/**
 * The first operations of one lane. They are read from the database many at a time, before their turn, because a read for each operation takes
 * longer than to start it. The queue is told of every change, so what it has in memory is always current. Created by `operation-store.ts`.
 */

import type { StoredOperation } from './operation.ts'

/** How many operations are read at a time. */
const PAGE = 64
/** Higher than all keys of a lane. */
const NONE = '~'

export interface LaneReader {
  /** Returns the keys in this range, both ends included, in order. */
  keys(range: { readonly gte: string; readonly lte: string; readonly limit: number }): Promise<readonly string[]>
  /** Returns the operation of each key; undefined if it is missing or not readable. */
  operations(keys: readonly string[]): Promise<readonly (StoredOperation | undefined)[]>
}

export class LaneQueue {
  readonly #reader: LaneReader
  /** All operations of the lane whose key is below `#from`, in order. */
  readonly #ahead = new Map<string, StoredOperation>()
  /** The next read begins here. */
  #from: string
  /** No key of the lane is higher. */
  #last: string
  /** The lowest key from `#from` on that has changed since the last read began. */
  #changed = NONE

  /** @param range - contains all keys of the lane, and no others */
  constructor(reader: LaneReader, range: { readonly first: string; readonly last: string }) {
    this.#reader = reader
    this.#from = range.first
    this.#last = range.last
  }

  /** Returns the first operation for which `skip` is false. Call it again only after the last call has ended. */
  async next(skip: (id: string) => boolean): Promise<StoredOperation | undefined> {
    for (;;) {
      for (const stored of this.#ahead.values()) if (!skip(stored.id)) return stored
      if (this.#from > this.#last) return undefined
      await this.#readAhead()
    }
  }

  /** Must be called after each change in the database. @param stored - undefined if the key was deleted */
  changed(key: string, stored: StoredOperation | undefined): void {
    if (key >= this.#from) {
      if (key < this.#changed) this.#changed = key
      if (stored !== undefined && key > this.#last) this.#last = key
    } else if (stored === undefined) this.#ahead.delete(key)
    else if (this.#ahead.has(key)) this.#ahead.set(key, stored)
    else {
      // It comes before operations in memory. All are read again, in their order.
      const [first = key] = this.#ahead.keys()
      this.#from = first < key ? first : key
      this.#ahead.clear()
    }
  }

  async #readAhead(): Promise<void> {
    const from = this.#from
    this.#changed = NONE
    const keys = await this.#reader.keys({ gte: from, lte: this.#last, limit: PAGE })
    const operations = await this.#reader.operations(keys)
    const end = keys.at(-1)
    // If one of these keys has changed meanwhile, the caller reads them again.
    if (this.#from !== from || (end !== undefined && this.#changed <= end)) return
    for (const [at, stored] of operations.entries()) if (stored !== undefined) this.#ahead.set(keys[at]!, stored)
    if (end !== undefined) this.#from = `${end}\0`
    if (keys.length < PAGE && this.#changed === NONE) this.#last = end ?? ''
  }
}
