/**
 * Reads blocks from the packs on the main thread, so that their bytes need no message. Used by `embedded-connector.ts`. The node is asked for the
 * location at every read, so a deleted block is not found. This reader reports no damage: its caller asks the node for every block that it does not get.
 */

import { close, open, read } from 'node:fs'
import { promisify } from 'node:util'
import { takeBlockBuffer } from '../../dag/block-buffers.ts'
import { checksumOf } from '../store/checksum.ts'
import { packPath } from '../store/pack-files.ts'
import type { Place } from '../store/pack-format.ts'

/** Well below the size of the thread pool, in which the log of consensus must not wait. */
const MAX_READS = 4
const MAX_WAITING = 4096
const MAX_OPEN_PACKS = 64
/** A pack is opened again after this time, because an open file keeps its space when it is deleted. */
const OPEN_MS = 1000

const openFile = promisify(open)

/** The locations of blocks, given as `packCid` makes them. Undefined for a block that is not on disk. */
type Locate = (cids: readonly string[]) => Promise<readonly (Place | undefined)[]>

interface Wanted {
  readonly cid: string
  readonly signal: AbortSignal | undefined
  readonly resolve: (bytes: Uint8Array | undefined) => void
}

interface OpenPack {
  readonly file: Promise<number>
  readonly timer: NodeJS.Timeout
  /** The reads in progress, and one more while the pack is in `#open`. */
  users: number
}

export class PackReader {
  readonly #folder: string
  readonly #locate: Locate
  readonly #open = new Map<number, OpenPack>()
  #unlocated: Wanted[] = []
  readonly #located: (readonly [Wanted, Place])[] = []
  #waitingCount = 0
  #readCount = 0
  #isLocating = false

  /** @param folder - the folder of the packs */
  constructor(folder: string, locate: Locate) {
    this.#folder = folder
    this.#locate = locate
  }

  /** Resolves to undefined in every case of doubt, and when the signal aborts. */
  read(cid: string, signal: AbortSignal | undefined): Promise<Uint8Array | undefined> {
    return new Promise((resolve) => {
      if (this.#waitingCount >= MAX_WAITING || signal?.aborted === true) return resolve(undefined)
      const onAbort = (): void => resolve(undefined)
      signal?.addEventListener('abort', onAbort)
      this.#waitingCount++
      const done = (bytes: Uint8Array | undefined): void => {
        this.#waitingCount--
        signal?.removeEventListener('abort', onAbort)
        resolve(bytes)
      }
      this.#unlocated.push({ cid, signal, resolve: done })
      this.#locateSoon()
    })
  }

  /** Closes each pack when its reads have ended. */
  close(): void {
    for (const [wanted] of this.#located.splice(0)) wanted.resolve(undefined)
    for (const pack of this.#open.keys()) this.#retire(pack)
  }

  /** One call runs at a time. It asks for all blocks that were wanted since the previous one began. */
  #locateSoon(): void {
    if (this.#isLocating || this.#unlocated.length === 0) return
    this.#isLocating = true
    setImmediate(() => void this.#locateAll())
  }

  async #locateAll(): Promise<void> {
    const all = this.#unlocated
    this.#unlocated = []
    const places = await this.#locate(all.map(({ cid }) => cid)).catch(() => [])
    this.#isLocating = false
    this.#locateSoon()
    for (const [at, wanted] of all.entries()) {
      const place = places[at]
      if (place === undefined) wanted.resolve(undefined)
      else this.#located.push([wanted, place])
    }
    while (this.#readCount < MAX_READS && this.#located.length > 0) void this.#readAll()
  }

  async #readAll(): Promise<void> {
    this.#readCount++
    for (let next = this.#located.shift(); next !== undefined; next = this.#located.shift()) {
      const [{ signal, resolve }, place] = next
      resolve(signal?.aborted === true ? undefined : await this.#readAt(place).catch(() => undefined))
    }
    this.#readCount--
  }

  async #readAt({ pack: number, offset, bytes, checksum }: Place): Promise<Uint8Array | undefined> {
    const pack = this.#open.get(number) ?? this.#openPack(number)
    pack.users++
    try {
      const file = await pack.file
      const data = takeBlockBuffer(bytes)
      const count = await new Promise<number>((resolve) =>
        read(file, data, 0, bytes, offset, (error, readBytes) => resolve(error === null ? readBytes : -1))
      )
      return count === bytes && checksumOf(data) === checksum ? data : undefined
    } finally {
      release(pack)
    }
  }

  #openPack(number: number): OpenPack {
    if (this.#open.size >= MAX_OPEN_PACKS) this.#retire(this.#open.keys().next().value!)
    const timer = setTimeout(() => this.#retire(number), OPEN_MS).unref()
    const pack = { file: openFile(packPath(this.#folder, number), 'r'), timer, users: 1 }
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

function release(pack: OpenPack): void {
  if (--pack.users === 0) pack.file.then((file) => close(file, () => undefined)).catch(() => undefined)
}
