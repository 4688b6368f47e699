/**
 * Reads and changes the entries of one table of reference counts (`count-tables.ts`).
 *
 * An entry belongs to a block, and its key is the table's prefix followed by the multihash. The value is a text of
 * numbers: the size of the block, and then a codec and a count for each codec under which the DAG links to the block.
 * For example, `1200 112 2 85 1` is a block of 1,200 bytes with two links as dag-pb and one link as raw bytes. Each
 * codec has its own count because the links of a block depend on the codec, whereas its size is counted only once.
 */

import { hash } from 'node:crypto'
import type { CID } from 'multiformats/cid'
import type { LinkCounts } from '../../connector.ts'
import { blockKey } from '../../dag/cids.ts'
import type { BlockIndex, Change } from './block-index.ts'

/** Maximum number of changed entries in memory, where they take about 5 MB. Larger changes take several batches. */
const BATCH_ENTRIES = 16_384
/** The batches of a new table, and all but the first of a large change, are this many times smaller to save memory. */
const LATER_BATCH_DIVISOR = 8
/** A longer multihash, which only an inlined CID can have, is replaced by its hash in the key of its entry. */
const MAX_KEY_BYTES = 80

/** The number of distinct blocks of a DAG, and their total size. */
export interface Totals {
  readonly blocks: number
  readonly bytes: number
}

/** Thrown when a table turns out not to describe the stored blocks. The pin then walks its whole DAG instead. */
export class StaleTableError extends Error {
  override readonly name = 'StaleTableError'
}

export interface BlockCountsInit {
  readonly index: Pick<BlockIndex, 'get'>
  readonly prefix: string
  /** The totals of the table before the change. Undefined for a new table. */
  readonly totals: Totals | undefined
  /** Writes a part of a change that is too large for one batch. */
  readonly writePart: (changes: Change[]) => Promise<void>
  /** @default BATCH_ENTRIES */
  readonly batchEntries?: number | undefined
}

/** The value of an entry in the index, and its new value. An empty string means that there is no entry. */
interface Entry {
  readonly stored: string
  value: string
}

export class BlockCounts implements Totals {
  blocks: number
  bytes: number
  readonly #init: BlockCountsInit
  #changed = new Map<string, Entry>()
  /** The previous batch of entries, which may not be in the index yet. */
  #previous = new Map<string, Entry>()
  #writing: Promise<void> | undefined
  #isInParts: boolean
  /** True while the index has no entry of a new table. */
  #isEmpty: boolean

  constructor(init: BlockCountsInit) {
    this.#init = init
    this.#isInParts = init.totals === undefined
    this.#isEmpty = init.totals === undefined
    this.blocks = init.totals?.blocks ?? 0
    this.bytes = init.totals?.bytes ?? 0
  }

  /** Counts a link to a DAG node. Returns true if it is the first, so that the node's own links must be counted too. */
  up(cid: CID): boolean {
    return this.#count(cid, 1) === 1
  }

  /**
   * Removes a link to a DAG node. Returns true if it was the last, so that the node's own links must be removed too.
   *
   * @throws {StaleTableError} if the table has no such link
   */
  down(cid: CID): boolean {
    return this.#count(cid, -1) === 0
  }

  /** Records the size of a block for which `up` has returned true. */
  add(cid: CID, bytes: number): void {
    const entry = this.#entryOf(cid)
    const end = entry.value.indexOf(' ')
    this.bytes += bytes - Number(entry.value.slice(0, end))
    entry.value = bytes + entry.value.slice(end)
  }

  /** @param key - the `blockKey` of a block */
  has(key: string): boolean {
    return (this.#changed.get(shortened(key))?.value ?? this.#stored(shortened(key))) !== ''
  }

  /** Reads the stored entry of a DAG node. */
  read(cid: CID): LinkCounts['nodes'][number] {
    const value = this.#stored(shortened(blockKey(cid)))
    const [bytes = 0, ...pairs] = value === '' ? [] : value.split(' ').map(Number)
    let [links, blockLinks] = [0, 0]
    for (let at = 0; at < pairs.length; at += 2) {
      if (pairs[at] === cid.code) links = pairs[at + 1]!
      blockLinks += pairs[at + 1]!
    }
    return [links, blockLinks, bytes]
  }

  /** Whether the caller must await `makeRoom` before it counts more links. */
  get isFull(): boolean {
    const { batchEntries = BATCH_ENTRIES } = this.#init
    return this.#changed.size >= (this.#isInParts ? batchEntries / LATER_BATCH_DIVISOR : batchEntries)
  }

  /** Writes the changed entries to the index. After a failure, every further call fails too. */
  async makeRoom(): Promise<void> {
    while (this.isFull) {
      this.#isInParts = true
      this.#writing ??= this.#init.writePart(this.take()).then(() => {
        this.#writing = undefined
      })
      await this.#writing
    }
  }

  /** Returns the index changes that have not been written yet. The previous batch must be in the index by then. */
  take(): Change[] {
    const isNew = this.#isEmpty
    this.#isEmpty = false
    const changes: Change[] = []
    for (const [name, { stored, value }] of this.#changed) {
      // Most links of a changed folder are counted up for the new version, and down again for the old one.
      if (value === stored) continue
      const key = this.#init.prefix + name
      changes.push(
        value === '' ? { type: 'del', key } : { type: 'put', key, value: Buffer.from(value, 'latin1'), isNew }
      )
    }
    this.#previous = this.#changed
    this.#changed = new Map()
    return changes
  }

  /** Changes the count of a DAG node, and returns the new count. */
  #count(cid: CID, step: 1 | -1): number {
    const entry = this.#entryOf(cid)
    const numbers = entry.value === '' ? [0] : entry.value.split(' ').map(Number)
    let at = 1
    while (at < numbers.length && numbers[at] !== cid.code) at += 2
    const count = (numbers[at + 1] ?? 0) + step
    if (!(count >= 0)) throw new StaleTableError(`the table has no count for ${cid}`)
    if (entry.value === '') this.blocks++
    if (count > 0) numbers.splice(at, 2, cid.code, count)
    else numbers.splice(at, 2)
    entry.value = numbers.length > 1 ? numbers.join(' ') : ''
    if (entry.value === '') {
      this.blocks--
      this.bytes -= numbers[0]!
    }
    return count
  }

  #entryOf(cid: CID): Entry {
    return this.#changed.getOrInsertComputed(shortened(blockKey(cid)), (name) => {
      const stored = this.#stored(name)
      return { stored, value: stored }
    })
  }

  #stored(name: string): string {
    const { index, prefix } = this.#init
    const known = this.#previous.get(name)
    if (known !== undefined) return known.value
    const value = this.#isEmpty ? undefined : index.get(prefix + name)
    return value === undefined ? '' : Buffer.from(value).toString('latin1')
  }
}

/** The hash follows two zero bytes. No multihash begins like that and continues, because its length would be 0. */
const shortened = (key: string): string => (key.length <= MAX_KEY_BYTES ? key : `\0\0${hash('sha256', key, 'binary')}`)
