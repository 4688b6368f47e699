/** Keeps the values that were used last, within a limit of bytes. Used for decoded blocks (`unixfs-node.ts`) and by the gateway. */

/** The memory of an entry without its key and value. */
const ENTRY_BYTES = 128

export class ByteCache<Value> {
  readonly #maxBytes: number
  /** The most recently used entry is the last. */
  readonly #entries = new Map<string, { readonly value: Value; readonly bytes: number }>()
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
    this.#entries.delete(key)
    this.#entries.set(key, entry)
    return entry.value
  }

  /** Does nothing if the key has a value, or if the value is larger than the cache. */
  add(key: string, value: Value, valueBytes: number): void {
    const bytes = ENTRY_BYTES + 2 * key.length + valueBytes
    if (bytes > this.#maxBytes || this.#entries.has(key)) return
    this.#entries.set(key, { value, bytes })
    this.#bytes += bytes
    for (const [oldest, entry] of this.#entries) {
      if (this.#bytes <= this.#maxBytes) return
      this.#entries.delete(oldest)
      this.#bytes -= entry.bytes
    }
  }
}
