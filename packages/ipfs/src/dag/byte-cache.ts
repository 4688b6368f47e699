/** Keeps the values that are in use, within a limit of bytes. Used for decoded blocks (`unixfs-node.ts`), for locations, and by the gateway. */

/** The memory of an entry without its key and value. */
const ENTRY_BYTES = 128

export class ByteCache<Value> {
  readonly #maxBytes: number
  /** The first entry is dropped first. If it was used, it goes to the end instead. Moving an entry at each use would take longer. */
  readonly #entries = new Map<string, { readonly value: Value; readonly bytes: number; isUsed: boolean }>()
  #bytes = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** The memory of all entries. `bytes <= maxBytes`. */
  get bytes(): number {
    return this.#bytes
  }

  get(key: string): Value | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    entry.isUsed = true
    return entry.value
  }

  /** Does nothing if the key has a value, or if the value is larger than the cache. */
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
