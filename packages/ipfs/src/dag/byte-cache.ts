/**
 * A cache that is limited by the total size of its values, and prefers to keep recently used ones. Used for decoded
 * blocks (`unixfs-node.ts`), for the locations of blocks, for blocks that arrive early, and by the gateway.
 */

/** The memory overhead of an entry, excluding its key and value. */
const ENTRY_BYTES = 128

export class ByteCache<Value> {
  readonly #maxBytes: number
  /**
   * The entries in eviction order. An entry that has been used gets a second chance: it is moved to the end instead of
   * being evicted. This is cheaper than moving an entry on every use, as a true LRU cache would.
   */
  readonly #entries = new Map<string, { readonly value: Value; readonly bytes: number; isUsed: boolean }>()
  #bytes = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** The total memory of all entries. `bytes <= maxBytes`. */
  get bytes(): number {
    return this.#bytes
  }

  get(key: string): Value | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    entry.isUsed = true
    return entry.value
  }

  /** Returns a value, and removes it from the cache. */
  take(key: string): Value | undefined {
    const entry = this.#entries.get(key)
    if (this.#entries.delete(key)) this.#bytes -= entry!.bytes
    return entry?.value
  }

  /** Adds a value. Does nothing if the key is already cached, or if the value is larger than the whole cache. */
  add(key: string, value: Value, valueBytes: number): void {
    const bytes = ENTRY_BYTES + 2 * key.length + valueBytes
    if (bytes > this.#maxBytes || this.#entries.has(key)) return
    this.#bytes += bytes
    if (this.#bytes > this.#maxBytes) this.#makeRoom()
    this.#entries.set(key, { value, bytes, isUsed: false })
  }

  #makeRoom(): void {
    for (const [key, entry] of this.#entries) {
      this.#entries.delete(key)
      if (entry.isUsed) this.#entries.set(key, entry)
      else this.#bytes -= entry.bytes
      entry.isUsed = false
      if (this.#bytes <= this.#maxBytes) return
    }
  }
}
