/**
 * An in-memory table of the disk and the size of each pack, which takes five bytes per pack. Used by `pack-files.ts`.
 */

import type { Disk } from './disk.ts'

const PAGE_PACKS = 1024
const UNKNOWN = 0xffff_ffff

interface Page {
  /** For each pack, the position of its disk in `#disks`. 0 means that the pack does not exist. */
  readonly disks: Uint8Array
  readonly sizes: Uint32Array
}

const emptyPage = (): Page => ({ disks: new Uint8Array(PAGE_PACKS), sizes: new Uint32Array(PAGE_PACKS) })

export class PackCatalog {
  /** The highest pack number that has ever been in the catalog. */
  last = 0
  count = 0
  /** The number of packs whose size is not known. */
  unknownCount = 0
  /** The total size of all packs whose size is known. */
  bytes = 0
  readonly #pages = new Map<number, Page>()
  readonly #disks: (Disk | undefined)[] = [undefined]

  disk(pack: number): Disk | undefined {
    return this.#disks[this.#pageOf(pack)?.disks[pack % PAGE_PACKS] ?? 0]
  }

  /** Returns the size of a pack. Undefined if the pack is missing or its size is not known. */
  size(pack: number): number | undefined {
    const page = this.#pageOf(pack)
    const bytes = page?.disks[pack % PAGE_PACKS] ? page.sizes[pack % PAGE_PACKS] : undefined
    return bytes === UNKNOWN ? undefined : bytes
  }

  /** @param bytes - the size of the pack, or undefined if it is not known yet */
  set(pack: number, disk: Disk, bytes: number | undefined): void {
    this.delete(pack)
    const page = this.#pages.getOrInsertComputed(Math.floor(pack / PAGE_PACKS), emptyPage)
    page.disks[pack % PAGE_PACKS] = this.#positionOf(disk)
    page.sizes[pack % PAGE_PACKS] = bytes === undefined ? UNKNOWN : Math.min(bytes, UNKNOWN - 1)
    this.last = Math.max(this.last, pack)
    this.#add(pack, disk, 1)
  }

  delete(pack: number): void {
    const disk = this.disk(pack)
    if (disk === undefined) return
    this.#add(pack, disk, -1)
    this.#pageOf(pack)!.disks[pack % PAGE_PACKS] = 0
  }

  /**
   * Yields the pack numbers in ascending order. The catalog may be changed during the iteration.
   *
   * @param disk - if given, only the packs on this disk are listed
   */
  *keys(disk?: Disk): Generator<number, undefined> {
    for (const [number, { disks }] of [...this.#pages].sort(([a], [b]) => a - b)) {
      for (let at = 0; at < PAGE_PACKS; at++) {
        if (disks[at] !== 0 && (disk === undefined || this.#disks[disks[at]!] === disk)) yield number * PAGE_PACKS + at
      }
    }
  }

  #pageOf(pack: number): Page | undefined {
    return this.#pages.get(Math.floor(pack / PAGE_PACKS))
  }

  #positionOf(disk: Disk): number {
    let at = this.#disks.indexOf(disk)
    if (at < 0) at = this.#disks.findIndex((other) => other?.packs === 0)
    if (at < 0) at = this.#disks.length
    this.#disks[at] = disk
    return at
  }

  #add(pack: number, disk: Disk, sign: 1 | -1): void {
    const bytes = this.size(pack)
    this.count += sign
    disk.packs += sign
    if (bytes === undefined) this.unknownCount += sign
    this.bytes += sign * (bytes ?? 0)
    disk.bytes += sign * (bytes ?? 0)
  }
}
