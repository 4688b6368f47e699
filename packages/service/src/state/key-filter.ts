/**
 * Knows in memory that most missing keys are missing (a Bloom filter). Each peer looks for a new pin in its state and in its tracker, and LevelDB takes as
 * long to find nothing as to write the pin. Used by `ShortReads` of `level-store.ts`.
 *
 * The filter is never stored. It reads the existing keys in the background once a peer is busy, and says "maybe" until then. Deleted keys stay in it.
 */

/** 2 MiB. Each key sets three bits of one word. */
const WORD_BITS = 19
/** With many more keys, nearly every answer would be "maybe". */
const MAX_KEYS = 2_000_000
/** A peer with fewer reads would gain nothing. */
const READS_BEFORE_FILLING = 1000
/** Keys end with a hash. If they end alike, they are only looked up as without a filter. */
const HASHED_CHARACTERS = 16

/** Lists the entries that the database has at the moment of the call. */
type ListEntries = () => AsyncIterable<readonly (readonly [key: string, value: unknown])[]>

export class KeyFilter {
  readonly #prefix: string
  readonly #list: ListEntries
  readonly #words = new Int32Array(2 ** WORD_BITS)
  #readCount = 0
  #isComplete = false

  /** Create it before the first write. It covers the keys with `prefix`. Closing the database ends the reading of `list`. */
  constructor(prefix: string, list: ListEntries) {
    this.#prefix = prefix
    this.#list = list
  }

  /** Must be called before the key is written. */
  add(key: string): void {
    if (!key.startsWith(this.#prefix)) return
    const hash = hashOf(key)
    this.#words[wordOf(hash)]! |= bitsOf(hash)
  }

  /** False only if the database does not have the key. */
  mayHave(key: string): boolean {
    if (++this.#readCount === READS_BEFORE_FILLING) void this.#fill()
    if (!this.#isComplete || !key.startsWith(this.#prefix)) return true
    const hash = hashOf(key)
    return (~this.#words[wordOf(hash)]! & bitsOf(hash)) === 0
  }

  async #fill(): Promise<void> {
    let count = 0
    try {
      for await (const page of this.#list()) {
        for (const [key] of page) this.add(key)
        count += page.length
        if (count > MAX_KEYS) return
      }
      this.#isComplete = true
    } catch {
      // The database is closed or damaged. All reads still go there, and report that.
    }
  }
}

/** FNV-1a. */
function hashOf(key: string): number {
  let hash = 0x811c9dc5 | 0
  for (let at = Math.max(0, key.length - HASHED_CHARACTERS); at < key.length; at++)
    hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
  return hash
}

const wordOf = (hash: number): number => hash >>> (32 - WORD_BITS)

/** A shift uses only the lowest five bits of its count. */
const bitsOf = (hash: number): number => (1 << hash) | (1 << (hash >>> 5)) | (1 << (hash >>> 10))
