/**
 * Reads blocks from the packs in the thread pool. `node-thread.ts` uses it on the main thread, so that the bytes need no message. This reader
 * reports no damage: its caller asks the store for every block that it does not get.
 *
 * It remembers locations until the node removes any block. The node counts removals in shared memory before it reports them, so a deleted block is
 * not found.
 */

import { close, open, read } from 'node:fs'
import { promisify } from 'node:util'
import { Lock } from '@quorate/base'
import { markShared, takeBlockBuffer } from '../../dag/block-buffers.ts'
import { ByteCache } from '../../dag/byte-cache.ts'
import { inBatches } from '../batches.ts'
import { checksumOf } from '../store/checksum.ts'
import { type PlaceOnDisk as Place, packPath } from '../store/pack-files.ts'

/** Well below the size of the thread pool, in which the log of consensus must not wait. */
const MAX_READS = 4
/** For the listed disks. */
const OVERDUE_MS = 1000
const MAX_WAITING = 4096
const MAX_OPEN_PACKS = 64
/** A pack is opened again after this time, because an open file keeps its space when it is deleted. */
const OPEN_MS = 1000
const PLACE_CACHE_BYTES = 4 * 1024 * 1024
/** Blocks are read in one call if at most this many other bytes lie between them. */
const GAP_BYTES = 8 * 1024
/** The memory of a location. */
const PLACE_BYTES = 64

const openFile = promisify(open)
const closeFile = promisify(close)
/** The closes in each folder run one after the other, because they can hang too. */
const closing = new Map<string, Lock>()

/** The locations of blocks, given as `packCid` makes them. Undefined for a block that is not on disk. */
export type Locate = (cids: readonly string[]) => Promise<readonly (Place | undefined)[]>

/** Neighbouring blocks in a pack. */
type Run = Omit<Place, 'checksum'>

interface OpenPack {
  readonly file: Promise<number>
  readonly folder: string
  readonly timer: NodeJS.Timeout
  /** The reads in progress, and one more while the pack is in `#open`. */
  users: number
}

export class PackReader {
  readonly #folder: string
  /** Resolves to undefined also if the node does not answer. */
  readonly #locate: (cid: string) => Promise<Place | undefined>
  readonly #removals: Int32Array | undefined
  readonly #open = new Map<number, OpenPack>()
  /** Reads that wait for one of the running ones to end. False: none is expected to end. */
  readonly #queued: ((mayRead: boolean) => void)[] = []
  /** The folder of each running read that is overdue. */
  readonly #overdue: string[] = []
  #places = new ByteCache<Place>(PLACE_CACHE_BYTES)
  /** When `#places` was made. */
  #removalCount = 0
  #waitingCount = 0
  #readCount = 0

  /**
   * @param folder - the folder of the packs whose location names none
   * @param locate - not needed for `readAll`
   * @param removals - its only number changes whenever a block is deleted, lost or moved. Without it, no location is remembered
   */
  constructor(folder: string, locate: Locate = async () => [], removals?: Int32Array) {
    this.#folder = folder
    this.#locate = inBatches(MAX_WAITING, async (questions) => {
      const places = await locate(questions.map(({ cid }) => cid)).catch(() => [])
      for (const [at, { resolve }] of questions.entries()) resolve(places[at])
    })
    this.#removals = removals
  }

  /** False in every case of doubt, and when the signal aborts. */
  async has(cid: string, signal: AbortSignal | undefined): Promise<boolean> {
    return (this.#knownPlaces()?.get(cid) ?? (await this.#waitFor(() => this.#find(cid), signal))) !== undefined
  }

  /** Resolves to undefined in every case of doubt, and when the signal aborts. */
  read(cid: string, signal: AbortSignal | undefined): Promise<Uint8Array | undefined> {
    return this.#waitFor(() => this.#load(cid, signal), signal)
  }

  /** Reads neighbouring blocks in one call. They may share a buffer. A block is undefined if it cannot be read, or is damaged. */
  async readAll(places: readonly Place[]): Promise<ReadonlyMap<Place, Uint8Array | undefined>> {
    const found = new Map<Place, Uint8Array | undefined>()
    const read = async (blocks: readonly Place[]): Promise<void> => {
      const [first, last] = [blocks[0]!, blocks.at(-1)!]
      const run = { ...first, bytes: last.offset + last.bytes - first.offset }
      const data = await this.#waitFor(() => this.#readInTurn(run, undefined), undefined)
      if (data !== undefined && blocks.length > 1) markShared(data)
      // Otherwise another node could ask for tiny blocks, and keep the gaps between them in memory.
      const isSparse = 2 * blocks.reduce((sum, { bytes }) => sum + bytes, 0) < run.bytes
      for (const place of blocks) {
        const block = checked(data?.subarray(place.offset - run.offset), place)
        found.set(place, block !== undefined && isSparse ? new Uint8Array(block) : block)
      }
    }
    await Promise.all(runsOf(places).map(read))
    return found
  }

  /** Closes each pack when its reads have ended. */
  close(): void {
    for (const pack of this.#open.keys()) this.#retire(pack)
  }

  #knownPlaces(): ByteCache<Place> | undefined {
    if (this.#removals === undefined) return undefined
    const count = Atomics.load(this.#removals, 0)
    if (count !== this.#removalCount) this.#places = new ByteCache(PLACE_CACHE_BYTES)
    this.#removalCount = count
    return this.#places
  }

  /** @param work - never rejects */
  #waitFor<T>(work: () => Promise<T | undefined>, signal: AbortSignal | undefined): Promise<T | undefined> {
    return new Promise((resolve) => {
      if (this.#waitingCount >= MAX_WAITING || signal?.aborted === true) return resolve(undefined)
      const onAbort = (): void => resolve(undefined)
      signal?.addEventListener('abort', onAbort)
      this.#waitingCount++
      void work().then((result) => {
        this.#waitingCount--
        signal?.removeEventListener('abort', onAbort)
        resolve(result)
      })
    })
  }

  async #find(cid: string): Promise<Place | undefined> {
    // If a block is removed before the answer arrives, this cache is not used again.
    const places = this.#knownPlaces()
    const place = await this.#locate(cid)
    if (place !== undefined) places?.add(cid, place, PLACE_BYTES)
    return place
  }

  async #load(cid: string, signal: AbortSignal | undefined): Promise<Uint8Array | undefined> {
    const place = this.#knownPlaces()?.get(cid) ?? (await this.#find(cid))
    return place && checked(await this.#readInTurn(place, signal), place)
  }

  async #readInTurn(place: Run, signal: AbortSignal | undefined): Promise<Uint8Array | undefined> {
    if (this.#overdue.length === MAX_READS) return undefined
    if (this.#readCount < MAX_READS) this.#readCount++
    else if (!(await new Promise<boolean>((resolve) => this.#queued.push(resolve)))) return undefined
    const { folder } = place
    const isWanted = signal?.aborted !== true && (folder === undefined || !this.#overdue.includes(folder))
    const reading = (isWanted ? this.#readAt(place).catch(() => undefined) : Promise.resolve(undefined)).finally(() => {
      const next = this.#queued.shift()
      if (next === undefined) this.#readCount--
      else next(true)
    })
    return await (folder === undefined ? reading : this.#unlessOverdue(reading, folder))
  }

  /** A read that hangs keeps its thread of the pool, but nothing waits for it. The store finds out what is wrong with the disk. */
  #unlessOverdue(reading: Promise<Uint8Array | undefined>, folder: string): Promise<Uint8Array | undefined> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => {
        resolve(undefined)
        if (this.#overdue.push(folder) === MAX_READS) for (const next of this.#queued.splice(0)) next(false)
        void reading.then(() => this.#overdue.splice(this.#overdue.indexOf(folder), 1))
      }, OVERDUE_MS)
      void reading.then((bytes) => {
        clearTimeout(timer)
        resolve(bytes)
      })
    })
  }

  async #readAt({ pack: number, folder = this.#folder, offset, bytes }: Run): Promise<Uint8Array | undefined> {
    const pack = this.#open.get(number) ?? this.#openPack(number, folder)
    pack.users++
    try {
      const file = await pack.file
      const data = takeBlockBuffer(bytes)
      const count = await new Promise<number>((resolve) =>
        read(file, data, 0, bytes, offset, (error, readBytes) => resolve(error === null ? readBytes : -1))
      )
      return count === bytes ? data : undefined
    } finally {
      release(pack)
    }
  }

  #openPack(number: number, folder: string): OpenPack {
    if (this.#open.size >= MAX_OPEN_PACKS) this.#retire(this.#open.keys().next().value!)
    const timer = setTimeout(() => this.#retire(number), OPEN_MS).unref()
    const pack = { file: openFile(packPath(folder, number), 'r'), folder, timer, users: 1 }
    this.#open.set(number, pack)
    return pack
  }

  #retire(number: number): void {
    const pack = this.#open.get(number)!
    this.#open.delete(number)
    clearTimeout(pack.timer)
    release(pack)
  }
}

/** The block at the beginning of `data`, unless it is damaged. */
function checked(data: Uint8Array | undefined, { bytes, checksum }: Place): Uint8Array | undefined {
  const block = data?.length === bytes ? data : data?.subarray(0, bytes)
  return block !== undefined && checksumOf(block) === checksum ? block : undefined
}

function runsOf(places: readonly Place[]): Place[][] {
  const runs: Place[][] = []
  for (const place of places.toSorted((a, b) => a.pack - b.pack || a.offset - b.offset)) {
    const last = runs.at(-1)?.at(-1)
    if (last?.pack === place.pack && place.offset - last.offset - last.bytes <= GAP_BYTES) runs.at(-1)!.push(place)
    else runs.push([place])
  }
  return runs
}

function release(pack: OpenPack): void {
  if (--pack.users > 0) return
  const lock = closing.get(pack.folder) ?? new Lock()
  closing.set(pack.folder, lock)
  lock.run(async () => closeFile(await pack.file)).catch(() => undefined)
}
