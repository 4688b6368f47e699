/**
 * Reads blocks directly from the packs (the files that contain blocks), using the thread pool. `node-thread.ts` uses
 * this reader on the main thread, so that the bytes do not have to be sent between threads. The reader does not report
 * damage. If it cannot return a block, its caller requests the block from the block store instead.
 *
 * The reader caches the locations of blocks. Whenever the IPFS node removes a block, it first increments a counter in
 * shared memory, and only then reports the removal as done. The reader clears its cache when that counter changes, so
 * it never returns a deleted block.
 */

import { close, open, read } from 'node:fs'
import { promisify } from 'node:util'
import { Lock } from '@quorate/base'
import { takeBlockBuffer } from '../../dag/block-buffers.ts'
import { ByteCache } from '../../dag/byte-cache.ts'
import { checksumOf } from './checksum.ts'
import { type PlaceOnDisk as Place, packPath } from './pack-files.ts'
import { inBatches } from './questions.ts'

/**
 * Maximum number of concurrent reads. Writes to the consensus log use the same thread pool. The limit is well below the
 * size of the pool, so that those writes never have to wait for a thread.
 */
const MAX_READS = 4
/**
 * A read from a disk that the configuration lists is abandoned after this long. Reads from the node's own default
 * folder have no timeout.
 */
const OVERDUE_MS = 1000
const MAX_WAITING = 4096
/** The sizes that a DAG declares are not trusted, so a request for a few small blocks may turn out to be large. */
const MAX_READ_BYTES = 4 * 1024 * 1024
const MAX_OPEN_PACKS = 64
/** An open pack is closed after this long, because the space of a deleted file is not freed while the file is open. */
const OPEN_MS = 1000
const PLACE_CACHE_BYTES = 4 * 1024 * 1024
/** Two blocks are read in one call if the gap between them is at most this many bytes. */
const GAP_BYTES = 8 * 1024
/** Estimated memory use of one cached location. */
const PLACE_BYTES = 64

const openFile = promisify(open)
const closeFile = promisify(close)
/**
 * One lock per folder, so that the folder's files are closed one at a time. Closing a file on a hanging disk blocks a
 * thread of the pool. With the lock, the closing of that disk's files blocks at most one thread.
 */
const closing = new Map<string, Lock>()

/**
 * Asks the node for the locations of blocks. A CID is given as its `blockKey`. The result is undefined for each
 * block that is not on disk.
 */
export type Locate = (cids: readonly string[]) => Promise<readonly (Located | undefined)[]>

export interface Located extends Place {
  /** Whether strangers may get the block. */
  readonly isPublic?: boolean
}

/** A byte range of a pack that covers neighbouring blocks. */
type Run = Omit<Place, 'checksum'>

interface OpenPack {
  readonly file: Promise<number>
  readonly folder: string
  readonly timer: NodeJS.Timeout
  /** Reference count: the number of reads in progress, plus 1 while the pack is in `#open`. */
  users: number
}

export class PackReader {
  readonly #folder: string
  /**
   * Asks the node for a block's location. Resolves to undefined if the block is not on disk or the node does not
   * respond.
   */
  readonly #locate: (cid: string) => Promise<Located | undefined>
  readonly #removals: Int32Array | undefined
  readonly #open = new Map<number, OpenPack>()
  /**
   * The reads that are waiting because `MAX_READS` reads are already running. Each callback gets true when its read may
   * start. It gets false, and the read is given up, if all running reads have exceeded `OVERDUE_MS`.
   */
  readonly #queued: ((mayRead: boolean) => void)[] = []
  /** The folder of each running read that has exceeded `OVERDUE_MS`. */
  readonly #overdue: string[] = []
  #places = new ByteCache<Located>(PLACE_CACHE_BYTES)
  /**
   * The value of `#removals`, which changes whenever the node removes a block, when the cache `#places` was created.
   */
  #removalCount = 0
  #waitingCount = 0
  #readCount = 0

  /**
   * @param folder - the folder of the packs, for locations that do not name a folder
   * @param locate - finds the locations of blocks. It can be omitted if only `readAll` is used.
   * @param removals - a shared counter that changes whenever a block is deleted, lost, moved or made private.
   *   Without it, locations are not cached.
   */
  constructor(folder: string, locate: Locate = async () => [], removals?: Int32Array) {
    this.#folder = folder
    this.#locate = inBatches(MAX_WAITING, async (questions) => {
      const places = await locate(questions.map(({ cid }) => cid)).catch(() => [])
      for (const [at, { resolve }] of questions.entries()) resolve(places[at])
    })
    this.#removals = removals
  }

  /** Whether a block is on disk. Resolves to false if that cannot be determined, or if the signal aborts. */
  async has(cid: string, signal: AbortSignal | undefined, onlyPublic = false): Promise<boolean> {
    const known = ifAllowed(this.#knownPlaces()?.get(cid), onlyPublic)
    return (known ?? (await this.#waitFor(() => this.#find(cid, onlyPublic), signal))) !== undefined
  }

  /**
   * Reads blocks, as `readAll` does, but at most `MAX_READ_BYTES` of them. The caller decides when a buffer that they
   * share may be reused. The result is empty if the signal aborts.
   */
  async read(
    cids: readonly string[],
    signal: AbortSignal | undefined,
    onlyPublic = false
  ): Promise<readonly (Uint8Array | undefined)[]> {
    const load = async (): Promise<(Uint8Array | undefined)[]> => {
      const known = this.#knownPlaces()
      let places = cids.map((cid) => ifAllowed(known?.get(cid), onlyPublic))
      if (places.includes(undefined))
        places = await Promise.all(cids.map((cid, at) => places[at] ?? this.#find(cid, onlyPublic)))
      let bytes = 0
      const wanted = places.filter((place): place is Located => {
        bytes += place?.bytes ?? 0
        return place !== undefined && bytes <= MAX_READ_BYTES
      })
      const found = await this.#readRuns(wanted, signal)
      return places.map((place) => place && found.get(place))
    }
    return (await this.#waitFor(load, signal)) ?? []
  }

  /**
   * Reads the blocks at the given locations. Neighbouring blocks are read in one call, and may share a buffer. The
   * result is undefined for each block that is unreadable or damaged.
   */
  async readAll(places: readonly Place[]): Promise<ReadonlyMap<Place, Uint8Array | undefined>> {
    return (await this.#waitFor(() => this.#readRuns(places), undefined)) ?? new Map()
  }

  /** Closes all packs. A pack that is being read is closed when its reads have finished. */
  close(): void {
    for (const pack of this.#open.keys()) this.#retire(pack)
  }

  #knownPlaces(): ByteCache<Located> | undefined {
    if (this.#removals === undefined) return undefined
    const count = Atomics.load(this.#removals, 0)
    if (count !== this.#removalCount) this.#places = new ByteCache(PLACE_CACHE_BYTES)
    this.#removalCount = count
    return this.#places
  }

  /**
   * Runs `work`. Resolves to undefined instead if too many requests are waiting, or if the signal aborts.
   *
   * @param work - must never reject
   */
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

  async #find(cid: string, onlyPublic: boolean): Promise<Located | undefined> {
    // Get the cache before asking the node for the location. If the node removes a block in the meantime, the answer
    // may be outdated. It is then added to the old cache, which is discarded, and never reaches the new cache.
    const places = this.#knownPlaces()
    const place = await this.#locate(cid)
    if (place !== undefined) {
      places?.take(cid)
      places?.add(cid, place, PLACE_BYTES)
    }
    return ifAllowed(place, onlyPublic)
  }

  async #readRuns(places: readonly Place[], signal?: AbortSignal): Promise<Map<Place, Uint8Array | undefined>> {
    const found = new Map<Place, Uint8Array | undefined>()
    const read = async (blocks: readonly Place[]): Promise<void> => {
      const [first, last] = [blocks[0]!, blocks.at(-1)!]
      const run = first === last ? first : { ...first, bytes: last.offset + last.bytes - first.offset }
      const data = await this.#readInTurn(run, signal)
      // The blocks are views into one buffer, which also contains the unrequested bytes between them. If those gaps
      // make up most of the buffer, the blocks are copied so that the buffer can be freed. Otherwise another node could
      // occupy much memory here by requesting tiny blocks.
      const isSparse = 2 * blocks.reduce((sum, { bytes }) => sum + bytes, 0) < run.bytes
      for (const place of blocks) {
        const block = checked(data?.subarray(place.offset - run.offset), place)
        found.set(place, block !== undefined && isSparse ? new Uint8Array(block) : block)
      }
    }
    await (places.length === 1 ? read(places) : Promise.all(runsOf(places).map(read)))
    return found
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

  /**
   * Resolves to the result of a read, or to undefined if the read takes longer than `OVERDUE_MS`. The hanging read
   * still occupies its pool thread, but nothing waits for it. Diagnosing the disk is left to the block store.
   */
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

/** A cached block may have become public since, so a caller that gets undefined for it must ask the node. */
const ifAllowed = (place: Located | undefined, onlyPublic: boolean): Located | undefined =>
  onlyPublic && place?.isPublic !== true ? undefined : place

/** Returns the block at the beginning of `data`, or undefined if it does not match its checksum. */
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
  const lock = closing.getOrInsertComputed(pack.folder, () => new Lock())
  lock.run(async () => closeFile(await pack.file)).catch(() => undefined)
}
