/**
 * Stores the pins of the embedded node: the root CID and the mode of each. It does not count how many pins need a block, because such
 * counters can diverge from the pins. (Helia has them. After add A, add B, remove A, add A, remove B, its collector deletes a block that A
 * needs.) Instead, garbage collection visits the DAG of each pin.
 *
 * Pins are in the same LevelDB as the locations of the blocks. The block store writes a pin together with its last blocks, or after them.
 * The key is `/pin/` and the CID in base32. The value is a letter for the mode and the CID. Two CIDs of the same block are two pins, as in
 * Kubo, because the links of a block depend on the codec.
 *
 * The size of a pin has a key of its own (`size-table.ts`), which is written and deleted in the same batch.
 *
 * A pin that has lost a block is incomplete: it has a second key with `/incomplete/`. It counts as absent until it is pinned again, but still protects its blocks.
 */

import type { LevelDatastore } from 'datastore-level'
import { base32 } from 'multiformats/bases/base32'
import { CID } from 'multiformats/cid'
import { parseCid } from '../../dag/cids.ts'
import { deleteSize, putSize, sizeId } from '../../sizes/size-table.ts'
import type { CidString, PinMode } from '../../types.ts'
import type { Change } from './block-index.ts'
import type { BlockStore } from './block-store.ts'

const PREFIX = '/pin/'
const PREFIX_END = '/pin0'
const INCOMPLETE = '/incomplete/'
const INCOMPLETE_END = '/incomplete0'
const RECURSIVE = 0x72
const DIRECT = 0x64
const PAGE_PINS = 256

export interface StoredPin {
  readonly cid: CID
  readonly mode: PinMode
}

export interface PinStoreComponents {
  readonly database: LevelDatastore
  readonly blocks: BlockStore
}

export class PinStore {
  readonly #database: LevelDatastore['db']
  readonly #blocks: BlockStore
  /** False saves a look into the index. */
  #mayHaveIncomplete = false
  /** The CIDs, in base32, of the incomplete pins whose second key is not on disk yet. */
  readonly #unwritten = new Set<string>()

  constructor({ database, blocks }: PinStoreComponents) {
    this.#database = database.db
    this.#blocks = blocks
  }

  async open(): Promise<void> {
    const keys = await this.#database.keys({ gt: INCOMPLETE, lt: INCOMPLETE_END, limit: 1 }).all()
    this.#mayHaveIncomplete ||= keys.length > 0
  }

  isIncomplete(cid: CID): boolean {
    return this.#mayHaveIncomplete && this.#isIncomplete(base32.encode(cid.bytes))
  }

  #isIncomplete(name: string): boolean {
    return (
      this.#mayHaveIncomplete && (this.#unwritten.has(name) || this.#database.getSync(INCOMPLETE + name) !== undefined)
    )
  }

  /** Whether the next start would know that the pin is incomplete. */
  isMarkedOnDisk(cid: CID): boolean {
    return this.#mayHaveIncomplete && this.#database.getSync(INCOMPLETE + base32.encode(cid.bytes)) !== undefined
  }

  /** The pins that are incomplete at this moment. The caller must dispose of the result. */
  incompleteNow(): AsyncDisposable & { has(cid: CID): boolean } {
    const snapshot = this.#mayHaveIncomplete ? this.#database.snapshot() : undefined
    const unwritten = new Set(this.#unwritten)
    return {
      has: (cid) => {
        if (snapshot === undefined) return false
        const name = base32.encode(cid.bytes)
        return unwritten.has(name) || this.#database.getSync(INCOMPLETE + name, { snapshot }) !== undefined
      },
      [Symbol.asyncDispose]: async () => await snapshot?.close()
    }
  }

  /** Takes effect at once, and resolves when it is durable. */
  async markIncomplete(cid: CID): Promise<void> {
    const name = base32.encode(cid.bytes)
    this.#mayHaveIncomplete = true
    this.#unwritten.add(name)
    await this.#blocks.commit([{ type: 'put', key: INCOMPLETE + name, value: Uint8Array.of(1) }])
    this.#unwritten.delete(name)
  }

  /** Undefined if the pin is absent or incomplete. */
  get(cid: CID): PinMode | undefined {
    const value = this.#database.getSync(keyOf(cid))
    return value === undefined || this.isIncomplete(cid) ? undefined : modeOf(value)
  }

  async getMany(cids: readonly CidString[]): Promise<readonly (PinMode | undefined)[]> {
    // The text of a version 1 is base32 already. Encoding it again would take longer than the rest.
    const keys = cids.map((cid) => PREFIX + (cid.startsWith('b') ? cid : base32.encode(parseCid(cid).bytes)))
    const values = await this.#database.getMany(keys)
    return values.map((value, at) =>
      value === undefined || this.#isIncomplete(keys[at]!.slice(PREFIX.length)) ? undefined : modeOf(value)
    )
  }

  /**
   * Resolves when the pin and all blocks stored before it are durable.
   *
   * @param since - the `mark` of the block store, from before the first check for a block of this pin
   * @param bytes - the size of the pin. Without it, the pin is measured after the next start
   * @throws {IpfsRequestError} if a block could not be written since then
   */
  async put(cid: CID, mode: PinMode, since: number, bytes?: number): Promise<void> {
    const name = base32.encode(cid.bytes)
    const value = new Uint8Array(1 + cid.bytes.length)
    value[0] = mode === 'recursive' ? RECURSIVE : DIRECT
    value.set(cid.bytes, 1)
    const size = bytes === undefined ? [] : [putSize(sizeId(name, mode), bytes)]
    await this.#commit(name, [{ type: 'put', key: PREFIX + name, value }, ...size], since)
  }

  /** Resolves when the deletion is durable. */
  async delete(cid: CID): Promise<void> {
    const name = base32.encode(cid.bytes)
    const sizes = [deleteSize(sizeId(name, 'recursive')), deleteSize(sizeId(name, 'direct'))]
    await this.#commit(name, [{ type: 'del', key: PREFIX + name }, ...sizes])
  }

  async #commit(name: string, changes: readonly Change[], since?: number): Promise<void> {
    if (!this.#isIncomplete(name)) return await this.#blocks.commit(changes, since)
    await this.#blocks.commit([...changes, { type: 'del', key: INCOMPLETE + name }], since)
    this.#unwritten.delete(name)
  }

  /** Lists the IDs of the sizes of all pins, in pages. @param after - one of these IDs */
  async *sizeIds(after = ''): AsyncGenerator<string[]> {
    await using iterator = this.#database.iterator({ gt: PREFIX + after.slice(1), lt: PREFIX_END })
    for (let page = await iterator.nextv(PAGE_PINS); page.length > 0; page = await iterator.nextv(PAGE_PINS))
      yield page.map(([key, value]) => sizeId(key.slice(PREFIX.length), modeOf(value)))
  }

  /** Lists the pins, also the incomplete ones, as of the moment of the call. */
  async *list(): AsyncGenerator<StoredPin> {
    for await (const value of this.#database.values({ gt: PREFIX, lt: PREFIX_END })) yield decode(value)
  }
}

const keyOf = (cid: CID): string => PREFIX + base32.encode(cid.bytes)

function decode(value: Uint8Array): StoredPin {
  return { mode: modeOf(value), cid: CID.decode(value.slice(1)) }
}

/** Whether an entry of the index is a pin that cannot have been written like this. */
export function isMalformedPin(key: string, value: Uint8Array): boolean {
  if (!key.startsWith(PREFIX)) return false
  return (value[0] !== RECURSIVE && value[0] !== DIRECT) || key !== PREFIX + base32.encode(value.subarray(1))
}

const modeOf = (value: Uint8Array): PinMode => (value[0] === RECURSIVE ? 'recursive' : 'direct')

/** A pin in the result of `pinLs`. */
export interface PinLine {
  readonly cid: CidString
  readonly mode: PinMode
}

export function pinLine(pin: StoredPin): PinLine {
  return { cid: pin.cid.toString(), mode: pin.mode }
}
