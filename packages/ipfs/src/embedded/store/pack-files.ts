/** The files in the folder `packs` of the node: their sizes, and reading from them. Used by `block-store.ts` and `store-check.ts`. */

import { closeSync, mkdirSync, openSync, readdirSync, rmSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { type Place, readBlock } from './pack-format.ts'

const OPEN_PACKS = 64
const NAME = /^(\d{8,})\.pack$/

export const packPath = (folder: string, pack: number): string => join(folder, `${String(pack).padStart(8, '0')}.pack`)

export class PackFiles {
  readonly folder: string
  readonly #sizes = new Map<number, number>()
  #bytes = 0
  /** Packs that are open for reading, most recently used last. */
  readonly #open = new Map<number, number>()

  constructor(folder: string) {
    this.folder = folder
  }

  open(): void {
    mkdirSync(this.folder, { recursive: true })
    for (const name of readdirSync(this.folder)) {
      const pack = Number(NAME.exec(name)?.[1])
      const bytes = Number.isSafeInteger(pack) ? this.sizeOnDisk(pack) : undefined
      if (bytes !== undefined) this.setSize(pack, bytes)
    }
  }

  close(): void {
    for (const pack of this.#open.keys()) this.#close(pack)
  }

  /** The size of each pack, as this node has written or last seen it. */
  get sizes(): ReadonlyMap<number, number> {
    return this.#sizes
  }

  /** The sum of `sizes`. */
  get bytes(): number {
    return this.#bytes
  }

  path(pack: number): string {
    return packPath(this.folder, pack)
  }

  /** Undefined if the file is missing. */
  sizeOnDisk(pack: number): number | undefined {
    return statSync(this.path(pack), { throwIfNoEntry: false })?.size
  }

  /** @param bytes - undefined: the pack is gone */
  setSize(pack: number, bytes: number | undefined): void {
    const before = this.#sizes.get(pack) ?? 0
    this.#bytes += (bytes ?? 0) - before
    // The descriptor may belong to a file that was deleted or replaced.
    if (bytes === undefined || bytes < before) this.#close(pack)
    if (bytes === undefined) this.#sizes.delete(pack)
    else this.#sizes.set(pack, bytes)
  }

  /** Whether the pack exists and is long enough for this block. */
  contains({ pack, offset, bytes }: Place): boolean {
    return offset + bytes <= (this.#sizes.get(pack) ?? -1)
  }

  /** Returns undefined if the bytes are damaged or missing. @throws the error of the system */
  read(place: Place): Uint8Array | undefined {
    const { pack } = place
    let file = this.#open.get(pack)
    if (file === undefined) {
      try {
        file = openSync(this.path(pack), 'r')
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
        throw error
      }
      for (const oldest of this.#open.keys()) {
        if (this.#open.size < OPEN_PACKS) break
        this.#close(oldest)
      }
    } else this.#open.delete(pack)
    this.#open.set(pack, file)
    return readBlock(file, place)
  }

  truncate(pack: number, bytes: number): void {
    truncateSync(this.path(pack), bytes)
    this.setSize(pack, bytes)
  }

  remove(pack: number): void {
    this.#close(pack)
    rmSync(this.path(pack), { force: true })
    this.setSize(pack, undefined)
  }

  #close(pack: number): void {
    const file = this.#open.get(pack)
    if (file !== undefined) closeSync(file)
    this.#open.delete(pack)
  }
}

/** Whether the disk could not read a part of a file, for example because of a bad sector. */
export const isReadFailure = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === 'EIO'
