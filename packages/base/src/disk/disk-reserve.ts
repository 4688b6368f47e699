/**
 * Reserves disk space for writes that must not fail, in a ballast file, and watches the free space. The owner learns how much space there is, so
 * that it can refuse new work when there is none to spare.
 *
 * The program that has filled the disk usually takes all space that becomes free. So `spend` frees only as much as one write needs, just before that
 * write, and takes the rest back right after it. Once the disk has space again, the ballast grows to its full size and normal work resumes.
 *
 * The ballast is random bytes, because a file system that compresses would store zeros in almost no space. It is not synced: a ballast that a crash
 * cut short is completed.
 */

import { randomBytes } from 'node:crypto'
import { Lock } from '../lock.ts'
import { errorMessage } from '../thrown.ts'
import type { TextLogger } from '../types.ts'
import { isDiskFull } from './errors.ts'
import { type FileSystem, nodeFileSystem } from './file-system.ts'
import { systemTimers, type Timers } from './system-timers.ts'

const BALLAST_FILE = 'ballast'
const LARGEST_BALLAST_BYTES = 64 * 1024 * 1024
/** On a small volume the reserve is this fraction of the volume. */
const VOLUME_PART = 16
const STEP_BYTES = 1024 * 1024
const DEFAULT_INTERVAL_MS = 1000
/** The ballast grows only while this part of the reserve stays free. See also `releasesEarly`. */
const RELEASE_PART = 0.25
/** A write needs this much beside its bytes, because files have whole blocks, and the file system has its own records. */
const MARGIN_BYTES = 32 * 1024
/** A write gets space from the ballast if less than this would be free after it. */
const TIGHT_BYTES = 1024 * 1024
/** If the last check found this much more than a write needs, the write begins without another check. */
const PLENTY_BYTES = 64 * 1024 * 1024
/** After the space ran out, this many times the reserve must be free before it counts as available again. */
const RELIEF = 1.25

/** How much disk space is left for the log: with `low` there is some, with `none` a write may fail at any time. */
export type SpaceLeft = 'enough' | 'low' | 'none'

/** Looks after the room on the disk of the log; the driver starts and stops it. */
export interface DiskWatch {
  /** @param onSpace - told at once, and at each change */
  start(onSpace: (space: SpaceLeft) => void): void
  stop(): Promise<void>
}

export interface DiskReserveInit {
  /** The folder of the log, or of the other files that the reserve is for. */
  readonly folder: string
  /** Size of the ballast file, and of the space that should stay free beside it, in bytes. @default 64 MiB, or a sixteenth of a smaller volume */
  readonly ballastBytes?: number
  /**
   * Whether the ballast file is deleted when the disk is nearly full. This helps writers that do not call `spend`, but any program may take the space.
   * @default true
   */
  readonly releasesEarly?: boolean
  /** Time between two checks of the free space. @default 1000 */
  readonly intervalMs?: number
  /** @default timers of Node that do not keep the process alive */
  readonly clock?: Timers
  /** @default the file system of the machine */
  readonly fileSystem?: FileSystem
  readonly logger?: TextLogger
}

export interface SpendOptions {
  /** If the reserve is used up, tries again after each check of the free space, until the reserve is stopped. @default false */
  readonly waits?: boolean
  /**
   * The write is large, and deletes at least as much as it adds. It leaves a quarter of the reserve to other writes, and the space that it frees fills
   * the reserve. @default false
   */
  readonly frees?: boolean
}

export interface DiskReserve extends DiskWatch {
  /**
   * Calls `write`, with space from the ballast file if the disk is full. Also works before `start` and after `stop`, but does not wait then.
   *
   * @param bytes - about how much space `write` needs
   * @param write - is called again if it fails because the disk is full, so it must undo or repeat what it has begun
   * @throws the error of `write`: that the disk is full only if the reserve is used up
   */
  spend<T>(bytes: number, write: () => Promise<T>, options?: SpendOptions): Promise<T>
  /** Deletes the ballast file, because the disk is full. @returns whether there was one */
  release(): Promise<boolean>
}

/**
 * Creates the reserve for the volume of `folder`. It creates its file when the node starts it.
 *
 * @example
 * const disk = openDiskReserve({ folder })
 * const raft = await openRaft({ storage: openSegmentLog({ folder, reserve: disk }), disk, snapshots, transport, stateMachine }, init)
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
  /** The full size of the ballast file, from the first check on. */
  #fullBytes = 0
  /** The number of running writes that have space from the ballast. */
  #loans = 0
  #state: 'new' | 'started' | 'stopped' = 'new'
  /** Resolves after the next check, or at `stop`. */
  #checked = Promise.withResolvers<void>()
  #cancel: (() => void) | undefined
  /** Checks, creation and deletion run one after the other. */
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
        // If the space is still there, it was too little. Otherwise another program was faster.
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
          this.#watch(intervalMs)
        })
    })
  }

  /** Infinity if it is unknown, because a write must not fail for that reason. */
  async #readFree(): Promise<number> {
    const volume = await this.#fileSystem.space?.(this.#init.folder).catch(() => undefined)
    return volume?.freeBytes ?? Number.POSITIVE_INFINITY
  }

  async #look(): Promise<void> {
    // The space that is free now belongs to a write.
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
    // A ballast that is deleted early must not cause that itself.
    else if (missing > 0 && (releasesEarly ? this.#freeBytes >= missing + reserve : spare > 0)) {
      const grown = await this.#grow(Math.min(missing, spare))
      missing -= grown
      this.#freeBytes -= grown
    }
    const least = this.#space === 'none' ? RELIEF * reserve : reserve
    this.#tell(missing > 0 || this.#freeBytes < least ? 'none' : this.#freeBytes < 2 * reserve ? 'low' : 'enough')
  }

  /** @returns how many bytes became free */
  async #lend(bytes: number, frees: boolean): Promise<number> {
    const leastBytes = frees ? Math.floor(RELEASE_PART * this.#fullBytes) : 0
    const lent = await this.#shrink(bytes, leastBytes).catch((error: unknown) => this.#cannot('use', error))
    if (lent === 0) return 0
    this.#loans++
    this.#tell('none')
    return lent
  }

  /** @returns how many bytes were still free */
  #takeBack(lent: number, frees: boolean): Promise<number> {
    this.#loans--
    return this.#grow(lent, frees ? this.#fullBytes : 0).catch((error: unknown) => this.#cannot('refill', error))
  }

  #cannot(what: string, error: unknown): 0 {
    this.#init.logger?.warn(`Could not ${what} the reserve ${this.#path}: ${errorMessage(error)}`)
    return 0
  }

  /** @returns whether there was a ballast file */
  async #giveUp(): Promise<boolean> {
    const bytes = (await this.#fileSystem.size(this.#path)) ?? 0
    await this.#fileSystem.remove(this.#path)
    if (bytes > 0) this.#init.logger?.warn(`The disk is full: deleted the reserve of ${bytes} bytes`)
    this.#tell('none')
    return bytes > 0
  }

  /** @returns by how many bytes the file became shorter */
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

  /** Adds `moreBytes`, and at least reaches `leastBytes`. Stops when the disk is full. @returns by how many bytes the file became longer */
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
