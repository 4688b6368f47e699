/**
 * A list that keeps only its latest items, limited both by number and by total size. The size limit is needed because
 * `change-feed.ts` and `api/events/event-log.ts` store pins in it, whose names and metadata can be large.
 */

/** An item and its approximate size. */
export interface Sized {
  readonly bytes: number
}

export class RecentList<Item extends Sized> {
  readonly #maxCount: number
  readonly #maxBytes: number
  readonly #items: Item[] = []
  #bytes = 0

  constructor(maxCount: number, maxBytes: number) {
    this.#maxCount = maxCount
    this.#maxBytes = maxBytes
  }

  get items(): readonly Item[] {
    return this.#items
  }

  /**
   * Appends an item. The list may grow to twice its limits, and is then trimmed back to the limits, so that trimming is
   * rare.
   *
   * @returns the dropped items, oldest first
   */
  push(item: Item): readonly Item[] {
    this.#items.push(item)
    this.#bytes += item.bytes
    if (this.#items.length < 2 * this.#maxCount && this.#bytes < 2 * this.#maxBytes) return []
    let dropped = 0
    while (this.#items.length - dropped > this.#maxCount || this.#bytes > this.#maxBytes)
      this.#bytes -= this.#items[dropped++]!.bytes
    return this.#items.splice(0, dropped)
  }

  clear(): void {
    this.#items.length = 0
    this.#bytes = 0
  }
}

/** Estimates the memory, in bytes, that a value made of plain objects, arrays and strings occupies. */
export function approximateBytes(value: unknown): number {
  if (typeof value === 'string') return 16 + value.length
  if (typeof value !== 'object' || value === null) return 8
  let bytes = 16
  if (Array.isArray(value)) for (const item of value) bytes += approximateBytes(item)
  else for (const key in value) bytes += key.length + approximateBytes((value as Record<string, unknown>)[key])
  return bytes
}
