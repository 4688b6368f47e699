/**
 * Manages the node's packs (the files that contain blocks). It tracks the disk and the size of each pack, and reads
 * blocks from them. Used by `block-store.ts`, and by `disks.ts`, which adds and removes disks.
 *
 * At the start, only the file names are read. The size of a pack is read when it is first needed, or by `measure`.
 */

import { mkdirSync, opendirSync, type Stats } from 'node:fs'
import { dirname, join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { errorCode, Lock } from '@quorate/base'
import { isDiskFull } from '@quorate/base/disk'
import { IpfsRequestError } from '../../errors.ts'
import type { DeletionPermit } from './deletion-permit.ts'
import { Disk } from './disk.ts'
import { isReadFailure } from './disk-faults.ts'
import { DiskBusyError, type DiskFile, type DiskIo, despiteBusyDisks, directIo } from './disk-io.ts'
import { PackCatalog } from './pack-catalog.ts'
import { type Place, readBlock } from './pack-format.ts'

const OPEN_PACKS = 64
const NAME = /^(\d{8,})\.pack$/
/**
 * The sizes of the first this many packs of each disk are read immediately, so that the size of a small repository is
 * always known.
 */
const MEASURED_AT_ONCE = 256
const TURN_MS = 2
/** A pack on a configured disk is limited to this fraction of the disk's capacity, so that small disks fill evenly. */
const PACK_SHARE = 0.05

/**
 * The temporary file name of a pack while it is copied to another disk. Packs move one at a time, so a crash leaves at
 * most one such file.
 */
export const UNFINISHED_COPY = 'copy.tmp'

export const packPath = (folder: string, pack: number): string => join(folder, `${String(pack).padStart(8, '0')}.pack`)

/** Returns the pack number in a file name, or undefined if the file is not a pack. */
export function packNumber(name: string): number | undefined {
  const pack = Number(NAME.exec(name)?.[1])
  return pack <= 0xffff_ffff ? pack : undefined
}

/** The sizes of the packs, in the order of their numbers. */
interface PackSizes extends Iterable<[pack: number, bytes: number]> {
  readonly size: number
  get(pack: number): number | undefined
  has(pack: number): boolean
  keys(): Generator<number, undefined>
}

export class PackFiles {
  /** The node's built-in folder `packs`. The configured disks may contain further packs. */
  readonly folder: string
  readonly builtIn: Disk
  /** The configured disks. If there are none, new packs are written to `builtIn`. */
  listed: readonly Disk[] = []
  /** A counter that increases whenever a disk with packs disappears or appears. */
  diskChanges = 0
  readonly catalog = new PackCatalog()
  /** Lock that is held while a pack is moved to another disk. During the move, the pack exists as two files. */
  readonly moving = new Lock()
  /** The size of each pack, as this node last wrote or observed it. */
  readonly sizes: PackSizes
  readonly #onDiskLost: (() => void) | undefined
  /** Packs that are open for reading, most recently used last. */
  readonly #open = new Map<number, { readonly file: number; readonly io: DiskIo }>()
  /** The disk on which the node last created a pack, or tried to create one. */
  #newestDisk: Disk | undefined
  /** The disks on which the current write has failed. */
  readonly #tried = new Set<Disk>()

  /** @param onDiskLost - called when a disk with packs has disappeared. It may be called in the middle of a read. */
  constructor(folder: string, onDiskLost?: () => void) {
    this.folder = folder
    this.builtIn = new Disk(folder, true)
    this.#onDiskLost = onDiskLost
    const { catalog } = this
    const get = (pack: number): number | undefined => catalog.size(pack) ?? this.#measure(pack)
    this.sizes = {
      get size() {
        return catalog.count
      },
      get,
      has: (pack) => catalog.disk(pack) !== undefined,
      keys: () => catalog.keys(),
      *[Symbol.iterator]() {
        for (const pack of catalog.keys()) {
          const bytes = get(pack)
          if (bytes !== undefined) yield [pack, bytes]
        }
      }
    }
  }

  open(): void {
    mkdirSync(this.folder, { recursive: true })
    using folder = opendirSync(this.folder, { bufferSize: 1024 })
    for (let entry = folder.readSync(); entry !== null; entry = folder.readSync()) {
      const pack = packNumber(entry.name)
      if (pack !== undefined) this.add(pack, this.builtIn)
    }
  }

  close(): void {
    for (const pack of this.#open.keys()) this.closePack(pack)
  }

  /** Registers a pack that was found on a disk, or that was moved to that disk. */
  add(pack: number, disk: Disk): void {
    const bytes = this.catalog.size(pack)
    this.closePack(pack)
    this.catalog.set(pack, disk, bytes)
    try {
      if (bytes === undefined && disk.packs <= MEASURED_AT_ONCE) this.#measure(pack)
    } catch (error) {
      // If the disk is busy, the size is read when the pack is first used.
      if (!(error instanceof DiskBusyError)) throw error
    }
  }

  /** Reads the size of every pack whose size is not known yet. It regularly yields to the event loop. */
  async measure(signal: AbortSignal): Promise<void> {
    if (this.catalog.unknownCount === 0) return
    let turnBeganMs = performance.now()
    for (const _entry of this.sizes) {
      if (performance.now() - turnBeganMs < TURN_MS) continue
      await nextTurn()
      signal.throwIfAborted()
      turnBeganMs = performance.now()
    }
  }

  #measure(pack: number): number | undefined {
    if (this.catalog.disk(pack) !== undefined) this.setSize(pack, this.sizeOnDisk(pack))
    return this.catalog.size(pack)
  }

  /** The total size of all packs whose size is known. */
  get bytes(): number {
    return this.catalog.bytes
  }

  /** Returns the path of a pack. The path changes when the pack moves to another disk. */
  path(pack: number): string {
    return packPath(this.catalog.disk(pack)?.folder ?? this.folder, pack)
  }

  /** Returns the `DiskIo` through which calls on the pack's file must be made. */
  ioOf(pack: number): DiskIo {
    return this.catalog.disk(pack)?.io ?? directIo
  }

  openFile(pack: number, flags: string): Promise<DiskFile> {
    return this.ioOf(pack).open(this.path(pack), flags)
  }

  /** Returns the free space of the file system that contains the pack. */
  freeBytesBeside(pack: number): number {
    return this.ioOf(pack).space(dirname(this.path(pack)))?.freeBytes ?? Number.POSITIVE_INFINITY
  }

  /** Reads the current size of a pack from its disk. Undefined if the file is missing or unreadable. */
  sizeOnDisk(pack: number): number | undefined {
    try {
      return this.ioOf(pack).call<Stats>('statSync', this.path(pack)).size
    } catch (error) {
      if (this.#isMissing(pack, error) || isReadFailure(error)) return undefined
      throw error
    }
  }

  /**
   * Records the size of a pack. Does nothing if the pack is no longer in the catalog.
   *
   * @param bytes - the new size, or undefined to remove the pack from the catalog
   */
  setSize(pack: number, bytes: number | undefined): void {
    const disk = this.catalog.disk(pack)
    // Close the pack, because the open descriptor may refer to a file that was deleted or replaced.
    if (bytes === undefined || bytes < (this.catalog.size(pack) ?? 0)) this.closePack(pack)
    if (bytes === undefined) this.catalog.delete(pack)
    else if (disk !== undefined) this.catalog.set(pack, disk, bytes)
  }

  /** Whether the pack exists and is long enough for this block. */
  contains({ pack, offset, bytes }: Place): boolean {
    return offset + bytes <= (this.sizes.get(pack) ?? -1)
  }

  /** Adds the folder of the pack's disk to a location. The folder is omitted if it is the built-in one. */
  withFolder(place: Place | undefined): PlaceOnDisk | undefined {
    const disk = place && this.catalog.disk(place.pack)
    return place === undefined || disk === undefined || disk.isBuiltIn ? place : { ...place, folder: disk.folder }
  }

  /**
   * Reads a block and verifies its checksum. Returns undefined if the bytes are damaged or missing.
   *
   * @throws {DiskBusyError} if the disk does not respond. Errors of the file system are passed on.
   */
  read(place: Place): Uint8Array | undefined {
    const { pack } = place
    try {
      const io = this.ioOf(pack)
      let open = this.#open.get(pack)
      if (open === undefined) {
        open = { file: io.call<number>('openSync', this.path(pack), 'r'), io }
        for (const oldest of this.#open.keys()) {
          if (this.#open.size < OPEN_PACKS) break
          this.closePack(oldest)
        }
      } else this.#open.delete(pack)
      this.#open.set(pack, open)
      return readBlock(open.file, place, io)
    } catch (error) {
      if (this.#isMissing(pack, error)) return undefined
      throw error
    }
  }

  /** Whether an error means that the pack, or its whole disk, is missing. */
  #isMissing(pack: number, error: unknown): boolean {
    const { code } = error as NodeJS.ErrnoException
    const disk = this.catalog.disk(pack)
    // Running out of file descriptors or hitting a busy disk does not mean that anything is missing.
    if (code === 'EMFILE' || code === 'ENFILE' || error instanceof DiskBusyError) return false
    if (disk !== undefined && !this.confirm(disk)) return true
    if (isReadFailure(error)) disk?.noteFault(error)
    return code === 'ENOENT'
  }

  // --- deleting ------------------------------------------------------------------------------------------------------

  truncate(pack: number, bytes: number, permit: DeletionPermit): void {
    if (!this.#mayChange(pack, permit)) return
    this.ioOf(pack).call('truncateSync', this.path(pack), bytes)
    this.setSize(pack, bytes)
  }

  remove(pack: number, permit: DeletionPermit): void {
    if (!this.#mayChange(pack, permit)) return
    this.closePack(pack)
    try {
      this.ioOf(pack).call('unlinkSync', this.path(pack))
    } catch (error) {
      if (errorCode(error) !== 'ENOENT') throw error
    }
    this.setSize(pack, undefined)
  }

  #mayChange(pack: number, permit: DeletionPermit): boolean {
    const disk = this.catalog.disk(pack)
    const isPresent = disk !== undefined && this.confirm(disk)
    permit.assertValid()
    return isPresent
  }

  // --- disks ---------------------------------------------------------------------------------------------------------

  /** The first configured disk that is not in use, if there is one. */
  get missingDisk(): Disk | undefined {
    return this.listed.find((disk) => disk.absence !== undefined)
  }

  /**
   * Checks that a disk is in use and still has its marker file. If the marker is gone, the disk's packs are treated as
   * missing from then on.
   *
   * @throws {DiskBusyError} if the disk does not respond
   */
  confirm(disk: Disk): boolean {
    const reason = disk.absence === undefined ? disk.whyGone() : undefined
    if (reason !== undefined) this.drop(disk, reason)
    return disk.absence === undefined
  }

  /** Stops using a disk. Its packs are treated as missing from now on. */
  drop(disk: Disk, reason: string): void {
    disk.absence = reason
    if (disk.packs === 0) return
    this.diskChanges++
    for (const pack of this.catalog.keys(disk)) this.setSize(pack, undefined)
    this.#onDiskLost?.()
  }

  /**
   * Chooses the disk for a new pack: the writable disk with the most room. Disks that respond and have no recent error
   * are preferred.
   */
  bestDisk(): Disk | undefined {
    const rank = (disk: Disk): number =>
      (disk.roomBytes <= 0 ? 4 : 0) + (disk.io.isBusy ? 2 : 0) + (disk.fault === undefined ? 0 : 1)
    return (this.listed.length === 0 ? [this.builtIn] : this.listed)
      .filter((disk) => disk.isWritable && !this.#tried.has(disk))
      .sort((a, b) => rank(a) - rank(b) || b.roomBytes - a.roomBytes)[0]
  }

  /** Whether the disk that would receive a new pack is responding. */
  readonly hasReadyDisk = (): boolean => this.bestDisk()?.io.isBusy === false

  /**
   * Whether this many more bytes should be appended to the given pack. False means that a new pack should be started.
   */
  accepts(pack: number, bytes: number): boolean {
    const disk = this.catalog.disk(pack)
    if (disk?.isWritable !== true || disk.io.isBusy) return false
    if (this.listed.length === 0) return true
    if ((this.catalog.size(pack) ?? 0) >= disk.limitBytes * PACK_SHARE) return false
    return disk.roomBytes >= bytes || this.bestDisk() === disk
  }

  /**
   * Chooses the disk for a new pack, and calls `make` to create the file. The caller must sync the folder.
   *
   * @throws {IpfsRequestError} `no-space` if no disk is writable
   */
  create<T>(pack: number, make: (path: string, io: DiskIo) => T): T {
    let disk = this.bestDisk()
    while (disk !== undefined && !this.confirm(disk)) disk = this.bestDisk()
    this.#newestDisk = disk
    if (disk === undefined)
      throw new IpfsRequestError('cannot store blocks: each disk is missing or is being drained', 'no-space')
    const made = make(packPath(disk.folder, pack), disk.io)
    this.catalog.set(pack, disk, 0)
    return made
  }

  /**
   * Calls `append`, which writes to the newest pack or creates a pack. If the write fails on a configured disk, it is
   * retried on the other disks, one after another.
   */
  async onSomeDisk<T>(append: () => Promise<T>): Promise<T> {
    try {
      for (;;) {
        try {
          const result = await append()
          if (this.#newestDisk?.absence === undefined) return result
          throw new Error(`the disk ${this.#newestDisk.folder} is gone: ${this.#newestDisk.absence}`)
        } catch (error) {
          if (error instanceof DiskBusyError) {
            if (!this.hasReadyDisk()) await error.ended
            continue
          }
          const disk = this.#newestDisk
          if (disk === undefined || this.listed.length === 0 || this.#tried.has(disk)) throw error
          if ((await despiteBusyDisks(() => this.confirm(disk))) && !isDiskFull(error)) disk.noteFault(error)
          this.#tried.add(disk)
          if (this.bestDisk() === undefined) throw error
        }
      }
    } finally {
      this.#tried.clear()
    }
  }

  closePack(pack: number): void {
    const open = this.#open.get(pack)
    this.#open.delete(pack)
    open?.io.close(open.file)
  }
}

/** The location of a block including its folder, for a reader that does not know the list of disks. */
export interface PlaceOnDisk extends Place {
  /**
   * The folder that contains the pack.
   *
   * @default the node's built-in folder `packs`
   */
  readonly folder?: string
}
