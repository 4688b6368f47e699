/**
 * Stores the pins of the embedded node: the root CID and the mode of each pin.
 *
 * No reference counts decide which blocks are kept. Garbage collection walks the DAG of each pin, because counts can
 * diverge from the pins. Helia, another IPFS implementation, shows the risk. If pins A and B share a block, the
 * sequence add A, add B, remove A, add A, remove B makes Helia delete that block although A needs it.
 *
 * Pins are stored in the same LevelDB as the locations of the blocks. The block store never writes a pin before its
 * blocks. The key is `/pin/` followed by the CID in base32. The value is a letter for the mode, followed by the CID. As
 * in Kubo, two CIDs of the same block are two separate pins, because the links of a block depend on the codec in the
 * CID.
 *
 * The size of a pin is stored under a separate key (`size-table.ts`), which is written and deleted in the same batch as
 * the pin.
 *
 * A *public* pin has a further key with the prefix `/public/`, which is written after the labels of its blocks.
 *
 * A pin that has lost a block is *incomplete*, which is recorded by a key with the prefix `/incomplete/`. An
 * incomplete pin is reported as not pinned until it is pinned again, but it still protects its remaining blocks from
 * garbage collection.
 */

import { limitGarbageInSteps } from '@quorate/base'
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
const PUBLIC = '/public/'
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
  /**
   * False if it is certain that no pin is incomplete (has lost a block). `isIncomplete` then need not read the index.
   */
  #mayHaveIncomplete = false
  /** The CIDs, in base32, of the pins that are marked as incomplete in memory but not yet on disk. */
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

  /** Whether the pin is marked as incomplete on disk, so that the mark survives a restart. */
  isMarkedOnDisk(cid: CID): boolean {
    return this.#mayHaveIncomplete && this.#database.getSync(INCOMPLETE + base32.encode(cid.bytes)) !== undefined
  }

  /** Returns a snapshot of the set of incomplete pins. The caller must dispose of it. */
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

  /** Marks a pin as incomplete. The mark takes effect at once, and the promise resolves when it is durable. */
  async markIncomplete(cid: CID): Promise<void> {
    const name = base32.encode(cid.bytes)
    this.#mayHaveIncomplete = true
    this.#unwritten.add(name)
    await this.#blocks.commit([{ type: 'put', key: INCOMPLETE + name, value: Uint8Array.of(1) }])
    this.#unwritten.delete(name)
  }

  /** Returns the mode of a pin. Undefined if the pin is absent or incomplete. */
  get(cid: CID): PinMode | undefined {
    const value = this.#database.getSync(keyOf(cid))
    return value === undefined || this.isIncomplete(cid) ? undefined : modeOf(value)
  }

  async getMany(cids: readonly CidString[]): Promise<readonly (PinMode | undefined)[]> {
    const keys = cids.map((cid) => PREFIX + nameOf(cid))
    const values = await this.#database.getMany(keys)
    // Only comparisons of many pins ask about this many at once.
    if (cids.length >= PAGE_PINS / 2) limitGarbageInSteps()
    return values.map((value, at) =>
      value === undefined || this.#isIncomplete(keys[at]!.slice(PREFIX.length)) ? undefined : modeOf(value)
    )
  }

  /** Whether a CID has a public pin, which may have lost blocks. */
  isPublic(cid: CID): boolean {
    return this.#database.getSync(PUBLIC + base32.encode(cid.bytes)) !== undefined
  }

  async arePublic(cids: readonly CidString[]): Promise<boolean[]> {
    const values = await this.#database.getMany(cids.map((cid) => PUBLIC + nameOf(cid)))
    return values.map((value) => value !== undefined)
  }

  /** Makes all pins private. */
  async withholdAll(signal: AbortSignal): Promise<void> {
    for await (const names of this.#blocks.index.keysAfter(PUBLIC, signal))
      await this.#blocks.commit(names.map((name) => ({ type: 'del', key: PUBLIC + name })))
  }

  /**
   * Stores a pin. Resolves when the pin and all blocks stored before it are durable.
   *
   * @param since - the number of failed writes (`BlockStore.mark`) from before the caller first checked for a block of
   *   this pin
   * @param bytes - the size of the pin. If it is omitted, the pin is measured after the next start.
   * @param others - further changes of the index, which are written in the same batch
   * @throws {IpfsRequestError} if another write has failed since then, because blocks of this pin may have been lost
   */
  async put(cid: CID, mode: PinMode, since: number, bytes?: number, others: readonly Change[] = []): Promise<void> {
    const name = base32.encode(cid.bytes)
    const value = new Uint8Array(1 + cid.bytes.length)
    value[0] = mode === 'recursive' ? RECURSIVE : DIRECT
    value.set(cid.bytes, 1)
    const size = bytes === undefined ? [] : [putSize(sizeId(name, mode), bytes)]
    await this.#commit(name, [{ type: 'put', key: PREFIX + name, value }, ...size, ...others], since)
  }

  /** Deletes a pin and its size. Resolves when that and the `others` are durable. */
  async delete(cid: CID, others: readonly Change[] = []): Promise<void> {
    const name = base32.encode(cid.bytes)
    const sizes = [deleteSize(sizeId(name, 'recursive')), deleteSize(sizeId(name, 'direct'))]
    await this.#commit(name, [{ type: 'del', key: PREFIX + name }, privacyChange(cid, false), ...sizes, ...others])
  }

  async #commit(name: string, changes: readonly Change[], since?: number): Promise<void> {
    if (!this.#isIncomplete(name)) return await this.#blocks.commit(changes, since)
    await this.#blocks.commit([...changes, { type: 'del', key: INCOMPLETE + name }], since)
    this.#unwritten.delete(name)
  }

  /**
   * Lists the size ID of every pin, page by page. A size ID is the first letter of the pin's mode followed by its CID,
   * and identifies the pin in the table of sizes (`size-table.ts`).
   *
   * @param after - the list starts after this size ID
   */
  async *sizeIds(after = ''): AsyncGenerator<string[]> {
    await using iterator = this.#database.iterator({ gt: PREFIX + after.slice(1), lt: PREFIX_END })
    for (let page = await iterator.nextv(PAGE_PINS); page.length > 0; page = await iterator.nextv(PAGE_PINS))
      yield page.map(([key, value]) => sizeId(key.slice(PREFIX.length), modeOf(value)))
  }

  /** Lists all pins, including the incomplete ones, from a snapshot of the index. */
  async *list(): AsyncGenerator<StoredPin> {
    let count = 0
    for await (const value of this.#database.values({ gt: PREFIX, lt: PREFIX_END })) {
      if (++count % PAGE_PINS === 0) limitGarbageInSteps()
      yield { mode: modeOf(value), cid: CID.decode(value.slice(1)) }
    }
  }
}

const keyOf = (cid: CID): string => PREFIX + base32.encode(cid.bytes)

/** A CID that starts with `b` is already in base32. Encoding it again would take longer than looking it up. */
const nameOf = (cid: CidString): string => (cid.startsWith('b') ? cid : base32.encode(parseCid(cid).bytes))

/** Returns the change that makes a pin public or private. */
export function privacyChange(cid: CID, isPublic: boolean): Change {
  const key = PUBLIC + base32.encode(cid.bytes)
  return isPublic ? { type: 'put', key, value: Uint8Array.of(1) } : { type: 'del', key }
}

/**
 * Whether an index entry is a damaged pin: it has the key prefix of pins, but its mode is invalid or its key does not
 * match its CID.
 */
export function isMalformedPin(key: string, value: Uint8Array): boolean {
  if (!key.startsWith(PREFIX)) return false
  return (value[0] !== RECURSIVE && value[0] !== DIRECT) || key !== PREFIX + base32.encode(value.subarray(1))
}

const modeOf = (value: Uint8Array): PinMode => (value[0] === RECURSIVE ? 'recursive' : 'direct')
