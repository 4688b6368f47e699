/**
 * Reserves disk space for writes that must not fail. The space is occupied by a *ballast* file, which is shrunk when a
 * write needs room. The reserve also monitors the free space and reports it, so that the application can refuse new
 * work when the disk is nearly full.
 *
 * A program that has filled the disk usually takes any space that becomes free. So `spend` frees only as much as one
 * write needs, just before that write, and takes the rest back right after it. Once the disk has space again, the
 * ballast grows to its full size and normal work resumes.
 *
 * The ballast consists of random bytes, because a compressing file system would store zeros in almost no space. It is
 * not synced. If a crash truncates it, it is filled up again later.
 */

import { randomBytes } from 'node:crypto'
import { untilBeat } from '../beat.ts'
import { Lock } from '../lock.ts'
import { errorMessage } from '../thrown.ts'
import type { TextLogger } from '../types.ts'
import { isDiskFull } from './errors.ts'
import { type FileSystem, nodeFileSystem } from './file-system.ts'
import { systemTimers, type Timers } from './system-timers.ts'

const BALLAST_FILE = 'ballast'
const LARGEST_BALLAST_BYTES = 64 * 1024 * 1024
/** The default reserve is at most 1/16 of the volume. */
const VOLUME_PART = 16
const STEP_BYTES = 1024 * 1024
const DEFAULT_INTERVAL_MS = 1000
/**
 * The ballast grows only while this fraction of the reserve's size remains free on the disk. With `releasesEarly`, the
 * ballast is deleted when less is free.
 */
const RELEASE_PART = 0.25
/**
 * Extra space that a write needs beyond its own bytes, because files occupy whole blocks and the file system writes
 * metadata.
 */
const MARGIN_BYTES = 32 * 1024
/** A write gets space from the ballast if less than this would be free after it. */
const TIGHT_BYTES = 1024 * 1024
/**
 * If the last check found at least this much spare space beyond what a write needs, the write starts without checking
 * again.
 */
const PLENTY_BYTES = 64 * 1024 * 1024
/**
 * After space has run out, it is reported as available again only when the free space reaches this multiple of the
 * reserve's size.
 */
const RELIEF = 1.25

/**
 * How much disk space is left. `low` means that the disk is nearly full, and `none` means that a write may fail at any
 * time.
 */
export type SpaceLeft = 'enough' | 'low' | 'none'

/** Monitors the free space on the disk that stores the Raft log. The Raft driver starts and stops it. */
export interface DiskWatch {
  /** @param onSpace - called immediately with the current level, and again whenever the level changes */
  start(onSpace: (space: SpaceLeft) => void): void
  stop(): Promise<void>
}

export interface DiskReserveInit {
  /**
   * The folder in which the ballast file is created. It must be on the same disk as the files that the reserve
   * protects.
   */
  readonly folder: string
  /**
   * Size of the ballast file in bytes. The same amount should also remain free on the disk.
   *
   * @default 64 MiB, or 1/16 of the volume if that is less
   */
  readonly ballastBytes?: number
  /**
   * Whether to delete the ballast file when the disk is nearly full. This helps writers that do not call `spend`, but
   * any other program may take the freed space.
   *
   * @default true
   */
  readonly releasesEarly?: boolean
  /** Time between two checks of the free space. @default 1000 */
  readonly intervalMs?: number
  /** @default Node.js timers that do not keep the process alive */
  readonly clock?: Timers
  /** @default the file system of the machine */
  readonly fileSystem?: FileSystem
  readonly logger?: TextLogger
}

export interface SpendOptions {
  /**
   * Whether to wait for space if the reserve is used up. The write is then retried after each check of the free space,
   * until the reserve is stopped.
   *
   * @default false
   */
  readonly waits?: boolean
  /**
   * Marks a large write that deletes at least as much data as it adds. Such a write must leave a quarter of the reserve
   * for other writes. The space that it frees is used to refill the reserve.
   *
   * @default false
   */
  readonly frees?: boolean
}

export interface DiskReserve extends DiskWatch {
  /**
   * Calls `write`, and frees space from the ballast file for it if the disk is full. This also works before `start` and
   * after `stop`, but the option `waits` is then ignored.
   *
   * @param bytes - an estimate of the space that `write` needs
   * @param write - is retried if it fails because the disk is full, so it must be able to undo or repeat a partial
   *   write
   * @throws the error of `write`. A disk-full error is passed on only if the reserve is used up
   */
  spend<T>(bytes: number, write: () => Promise<T>, options?: SpendOptions): Promise<T>
  /**
   * Deletes the ballast file to make room on a full disk.
   *
   * @returns whether a ballast file existed
   */
  release(): Promise<boolean>
}

/**
 * Creates the reserve for the volume of `folder`. It creates its file when the node starts it.
 *
 * @example
 * const disk = openDiskReserve({ folder })
 * const storage = openSegmentLog({ folder, reserve: disk })
 * const raft = await openRaft({ storage, disk, snapshots, transport, stateMachine }, init)
 */
export function openDiskReserve(init: DiskReserveInit): DiskReserve {
  return new Reserve(init)
}

class Reserve implements DiskReserve {
  readonly #init: DiskReserveInit
  readonly #path: string
  readonly #fileSystem: FileSystem
  #onSpace: (space: SpaceLeft) => void = () => {}
  #space: SpaceLeft = 'enough'
  /** The free space at the last check. */
  #freeBytes = 0
  /** The target size of the ballast file. It is 0 until the first check. */
  #fullBytes = 0
  /** Number of running writes that have borrowed space from the ballast. */
  #loans = 0
  #state: 'new' | 'started' | 'stopped' = 'new'
  /** Resolves after the next check of the free space, or when `stop` is called. */
  #checked = Promise.withResolvers<void>()
  #cancel: (() => void) | undefined
  /** Serializes the checks of the free space and all changes to the ballast file. */
  readonly #lock = new Lock()

  constructor(init: DiskReserveInit) {
    this.#init = init
    this.#path = `${init.folder}/${BALLAST_FILE}`
    this.#fileSystem = init.fileSystem ?? nodeFileSystem
  }

  start(onSpace: (space: SpaceLeft) => void): void {
    this.#onSpace = onSpace
    if (this.#state === 'new') this.#state = 'started'
    onSpace(this.#space)
    this.#watch(0)
  }

  async spend<T>(
    bytes: number,
    write: () => Promise<T>,
    { waits = false, frees = false }: SpendOptions = {}
  ): Promise<T> {
    let wanted = bytes + MARGIN_BYTES
    let isTight = this.#freeBytes < wanted + PLENTY_BYTES && (await this.#readFree()) < wanted + TIGHT_BYTES
    for (let hasWaited = false; ; isTight = true) {
      const lent = isTight ? await this.#lock.run(() => this.#lend(wanted, frees)) : 0
      let failure: unknown
      let regained = 0
      try {
        return await write()
      } catch (error) {
        if (!isDiskFull(error)) throw error
        failure = error
      } finally {
        if (lent > 0) regained = await this.#lock.run(() => this.#takeBack(lent, frees))
      }
      this.#freeBytes = 0
      this.#tell('none')
      if (!isTight) continue
      if (lent === wanted) {
        // The write failed although it got all the space that it asked for. If most of that space was still free
        // afterwards, the estimate was too small. Otherwise another program took the space first.
        if (regained > lent / 2) wanted *= 2
        continue
      }
      if (!waits || this.#state !== 'started') throw failure
      if (!hasWaited)
        this.#init.logger?.error(
          `The disk of ${this.#init.folder} is full and its reserve is used up: a write waits for space`
        )
      hasWaited = true
      await this.#checked.promise
    }
  }

  release(): Promise<boolean> {
    return this.#lock.run(() => this.#giveUp())
  }

  async stop(): Promise<void> {
    this.#state = 'stopped'
    this.#checked.resolve()
    this.#cancel?.()
    await this.#lock.idle()
  }

  #watch(delayMs: number): void {
    if (this.#state === 'stopped') return
    const { clock = systemTimers, intervalMs = DEFAULT_INTERVAL_MS } = this.#init
    this.#cancel = clock.after(delayMs, () => {
      void this.#lock
        .run(() => this.#look())
        .catch((error: unknown) =>
          this.#init.logger?.warn(`Could not read the free disk space: ${errorMessage(error)}`)
        )
        .finally(() => {
          this.#checked.resolve()
          this.#checked = Promise.withResolvers()
          this.#watch(clock === systemTimers ? untilBeat(intervalMs) : intervalMs)
        })
    })
  }

  /**
   * Returns the free space in bytes. Returns `Infinity` if it cannot be determined, because that must not make a write
   * fail.
   */
  async #readFree(): Promise<number> {
    const volume = await this.#fileSystem.space?.(this.#init.folder).catch(() => undefined)
    return volume?.freeBytes ?? Number.POSITIVE_INFINITY
  }

  async #look(): Promise<void> {
    // Do not grow the ballast into space that was just freed for a running write.
    if (this.#loans > 0) return
    const volume = await this.#fileSystem.space?.(this.#init.folder)
    const part = volume === undefined ? LARGEST_BALLAST_BYTES : Math.floor(volume.totalBytes / VOLUME_PART)
    const { ballastBytes: reserve = Math.min(LARGEST_BALLAST_BYTES, part), releasesEarly = true } = this.#init
    this.#fullBytes = reserve
    this.#freeBytes = volume?.freeBytes ?? Number.POSITIVE_INFINITY
    let missing = reserve - ((await this.#fileSystem.size(this.#path)) ?? 0)
    const spare = Math.floor(this.#freeBytes - RELEASE_PART * reserve)
    if (spare < 0 && releasesEarly) {
      await this.#giveUp()
      return
    }
    if (missing < 0) await this.#shrink(-missing)
    // With `releasesEarly`, grow only if plenty of space remains. Otherwise the growth itself would trigger the
    // deletion of the ballast.
    else if (missing > 0 && (releasesEarly ? this.#freeBytes >= missing + reserve : spare > 0)) {
      const grown = await this.#grow(Math.min(missing, spare))
      missing -= grown
      this.#freeBytes -= grown
    }
    const least = this.#space === 'none' ? RELIEF * reserve : reserve
    this.#tell(missing > 0 || this.#freeBytes < least ? 'none' : this.#freeBytes < 2 * reserve ? 'low' : 'enough')
  }

  /** Shrinks the ballast to make room for a write. Returns the number of bytes freed. */
  async #lend(bytes: number, frees: boolean): Promise<number> {
    const leastBytes = frees ? Math.floor(RELEASE_PART * this.#fullBytes) : 0
    const lent = await this.#shrink(bytes, leastBytes).catch((error: unknown) => this.#cannot('use', error))
    if (lent === 0) return 0
    this.#loans++
    this.#tell('none')
    return lent
  }

  /** Grows the ballast again after a write. Returns the number of bytes regained. */
  #takeBack(lent: number, frees: boolean): Promise<number> {
    this.#loans--
    return this.#grow(lent, frees ? this.#fullBytes : 0).catch((error: unknown) => this.#cannot('refill', error))
  }

  #cannot(what: string, error: unknown): 0 {
    this.#init.logger?.warn(`Could not ${what} the reserve ${this.#path}: ${errorMessage(error)}`)
    return 0
  }

  /** Deletes the ballast file. Returns whether it existed. */
  async #giveUp(): Promise<boolean> {
    const bytes = (await this.#fileSystem.size(this.#path)) ?? 0
    await this.#fileSystem.remove(this.#path)
    if (bytes > 0) this.#init.logger?.warn(`The disk is full: deleted the reserve of ${bytes} bytes`)
    this.#tell('none')
    return bytes > 0
  }

  /** Truncates the ballast by up to `bytes`, but not below `leastBytes`. Returns the number of bytes removed. */
  async #shrink(bytes: number, leastBytes = 0): Promise<number> {
    const size = (await this.#fileSystem.size(this.#path)) ?? 0
    if (size <= leastBytes) return 0
    const file = await this.#fileSystem.open(this.#path, 'update', false)
    try {
      await file.truncate(Math.max(leastBytes, size - bytes))
    } finally {
      await file.close()
    }
    return Math.min(size - leastBytes, bytes)
  }

  /**
   * Extends the ballast by `moreBytes`, or to a size of `leastBytes` if that is larger. Stops early if the disk is
   * full. Returns the number of bytes added.
   */
  async #grow(moreBytes: number, leastBytes = 0): Promise<number> {
    const found = await this.#fileSystem.size(this.#path)
    const size = found ?? 0
    const bytes = Math.max(moreBytes, leastBytes - size)
    const step = randomBytes(Math.min(STEP_BYTES, bytes))
    try {
      const file = await this.#fileSystem.open(this.#path, found === undefined ? 'create' : 'update', false)
      try {
        for (let at = 0; at < bytes; at += step.length) {
          await file.write([step.subarray(0, Math.min(step.length, bytes - at))], size + at)
        }
      } finally {
        await file.close()
      }
    } catch (error) {
      if (!isDiskFull(error)) throw error
    }
    return ((await this.#fileSystem.size(this.#path)) ?? 0) - size
  }

  #tell(space: SpaceLeft): void {
    if (space === this.#space) return
    this.#space = space
    this.#init.logger?.warn(`Space left on the disk of ${this.#init.folder}: ${space}`)
    this.#onSpace(space)
  }
}
