/** A map with a maximum number of entries. When it is full, `set` evicts the entry that was least recently set. */

export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #maxSize: number
  /**
   * Yields the oldest key. It is reused while the map stays full, because a new iterator has to skip the place of every
   * evicted entry that V8 has not removed yet. It is dropped when nothing is evicted, because an iterator that does not
   * advance keeps all former tables of its map in memory.
   */
  #oldest: Iterator<Key> | undefined

  constructor(maxSize: number) {
    super()
    this.#maxSize = maxSize
  }

  override set(key: Key, value: Value): this {
    this.delete(key)
    super.set(key, value)
    if (this.size > this.#maxSize) {
      this.#oldest ??= this.keys()
      this.delete(this.#oldest.next().value as Key)
    } else this.#oldest = undefined
    return this
  }

  // The built-in versions of these two methods do not call `set`, and would ignore the limit.
  override getOrInsert(key: Key, value: Value): Value {
    return this.getOrInsertComputed(key, () => value)
  }

  override getOrInsertComputed(key: Key, create: (key: Key) => Value): Value {
    if (!this.has(key)) this.set(key, create(key))
    return this.get(key) as Value
  }
}
