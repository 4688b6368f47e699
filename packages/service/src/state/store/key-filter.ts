/**
 * An in-memory Bloom filter that avoids most database reads for keys that do not exist. For each new pin, a peer looks
 * up the CID in its state and in its tracker. In LevelDB, a read that finds nothing takes as long as writing the pin.
 * Used by `ShortReads` in `level-store.ts`.
 *
 * The filter is never stored. It loads the existing keys in the background: at the first read if they are few, and
 * otherwise once the peer has made many reads. Until that is done, it answers "maybe" for every key. Deleted keys are
 * not removed from the filter.
 */

/** The filter has 2^19 words of 32 bits, which is 2 MiB. Each key sets three bits in one word. */
const WORD_BITS = 19
/** The filter is not used for a database with more keys than this, because nearly every answer would be "maybe". */
const MAX_KEYS = 2_000_000
/** A database with at most this many keys is loaded at the first read. */
const FEW_KEYS = 500
/** Number of reads after which a larger database is loaded. A peer with fewer reads would gain nothing from it. */
const READS_BEFORE_FILLING = 1000
/**
 * Only this many characters at the end of a key are hashed, because keys end with a hash already. Keys with the same
 * ending cause only false positives, which cost an ordinary read.
 */
const HASHED_CHARACTERS = 16

/** Lists the entries that the database has at the moment of the call. */
type ListEntries = () => AsyncIterable<readonly (readonly [key: string, value: unknown])[]>

export class KeyFilter {
  readonly #prefix: string
  readonly #list: ListEntries
  readonly #words = new Int32Array(2 ** WORD_BITS)
  #readCount = 0
  #isComplete = false

  /**
   * Create the filter before the first write to the database. It covers only the keys that begin with `prefix`. Closing
   * the database stops the background loading from `list`.
   */
  constructor(prefix: string, list: ListEntries) {
    this.#prefix = prefix
    this.#list = list
  }

  /** Adds a key to the filter. Must be called before the key is written to the database. */
  add(key: string): void {
    if (!key.startsWith(this.#prefix)) return
    const hash = hashOf(key)
    this.#words[wordOf(hash)]! |= bitsOf(hash)
  }

  /** Returns false if the database certainly does not have the key, and true if it might. */
  mayHave(key: string): boolean {
    if (!this.#isComplete) {
      if (++this.#readCount === 1) void this.#fill(FEW_KEYS)
      else if (this.#readCount === READS_BEFORE_FILLING) void this.#fill(MAX_KEYS)
      return true
    }
    if (!key.startsWith(this.#prefix)) return true
    const hash = hashOf(key)
    return (~this.#words[wordOf(hash)]! & bitsOf(hash)) === 0
  }

  async #fill(maxKeys: number): Promise<void> {
    let count = 0
    try {
      for await (const page of this.#list()) {
        for (const [key] of page) this.add(key)
        count += page.length
        if (count > maxKeys) return
      }
      this.#isComplete = true
    } catch {
      // The database is closed or damaged. The filter stays incomplete, so every read reaches the database and reports
      // the error.
    }
  }
}

/** Computes the FNV-1a hash of the end of a key. */
function hashOf(key: string): number {
  let hash = 0x811c9dc5 | 0
  for (let at = Math.max(0, key.length - HASHED_CHARACTERS); at < key.length; at++)
    hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
  return hash
}

const wordOf = (hash: number): number => hash >>> (32 - WORD_BITS)

/**
 * Selects three bits of a word from the hash. No mask is needed, because `<<` uses only the lowest five bits of its
 * right operand.
 */
const bitsOf = (hash: number): number => (1 << hash) | (1 << (hash >>> 5)) | (1 << (hash >>> 10))
