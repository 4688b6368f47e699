/**
 * Makes the file system calls for one disk, so that a hanging disk only blocks the work that needs this disk
 * (`docs/decisions/0058-several-disks.md`).
 *
 * A synchronous call runs in a helper thread (`file-thread.ts`). If it takes too long, it throws `DiskBusyError`, and
 * so does every further synchronous call until the slow one completes. This is not treated as data loss, because the
 * disk may just be spinning up. An asynchronous call runs in the thread pool, where each disk may use only a few
 * threads.
 *
 * If a call of either kind hangs for `hangTicks`, the disk is *given up*: it receives no new calls until all pending
 * calls have completed. A call that has thrown may still take effect later.
 */

import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Semaphore, untilAborted } from '@quorate/base'
import { type DiskSpace, spaceOf, thisSystem } from '@quorate/base/disk'
import { IpfsUnavailableError } from '../../errors.ts'
import { FileThread } from './file-thread.ts'

/**
 * Timeouts for disk calls. They are measured in timer ticks, so that time during which the process was suspended is not
 * included.
 */
export const diskTiming = {
  /** Length of one tick. This is also the longest time for which a synchronous call blocks the node's thread. */
  tickMs: 1000,
  /** When a call has taken this many ticks, the disk is reported as slow, and a waiting write moves to another disk. */
  slowTicks: 5,
  /**
   * When a call has taken this many ticks, the disk is given up. A sleeping disk needs about ten seconds to spin up.
   */
  hangTicks: 30
}
/**
 * Maximum number of concurrent thread pool calls for one disk. The pool is shared with the other disks, the index and
 * the consensus log.
 */
const POOL_CALLS = 2

type SyncName = Extract<keyof typeof fs, `${string}Sync`>

/** Thrown when a disk does not respond in time. The operation can be retried after `ended` resolves. */
export class DiskBusyError extends IpfsUnavailableError {
  /** Resolves when the disk answers again, or is given up. */
  readonly ended: Promise<void>

  constructor(folder: string, ended: Promise<void>) {
    super(`the disk ${folder} does not answer`)
    this.ended = ended
  }
}

/**
 * Runs `work`. Whenever it throws `DiskBusyError`, waits for the disk and retries. If the disk was given up during the
 * wait, the retry sees its packs as missing.
 */
export async function despiteBusyDisks<T>(work: () => T | Promise<T>, signal?: AbortSignal): Promise<T> {
  for (;;) {
    try {
      return await work()
    } catch (error) {
      if (!(error instanceof DiskBusyError)) throw error
      await untilAborted(error.ended, signal)
      await nextTurn()
    }
  }
}

/** An open file whose calls go through `DiskIo.run`. */
export interface DiskFile extends AsyncDisposable {
  use<T>(work: (file: FileHandle) => Promise<T>): Promise<T>
}

interface Call {
  ticks: number
  /** True if the caller has stopped waiting for this call. */
  isLeft: boolean
  readonly leave: () => void
}

/** The helper thread for synchronous calls. All disks share it, and it is replaced when a call hangs in it. */
let thread: FileThread | undefined

export class DiskIo {
  /** Called when the disk is given up, before the pending calls throw. */
  onHang: (() => void) | undefined
  readonly #folder: string | undefined
  readonly #calls = new Set<Call>()
  readonly #places = new Semaphore(POOL_CALLS)
  /**
   * Functions that close files once the disk responds again. Until then, an abandoned call may still be using these
   * files.
   */
  #unclosed: (() => void)[] = []
  #isStuck = false
  #isGivenUp = false
  #change = Promise.withResolvers<void>()

  /**
   * @param folder - the folder of the disk. If it is undefined, calls are made directly and without a timeout. That is
   *   used for the disk with the index, because the node cannot work without that disk anyway.
   */
  constructor(folder?: string) {
    this.#folder = folder
  }

  get isGuarded(): boolean {
    return this.#folder !== undefined
  }

  /** Whether a call is slow or was abandoned. Work that can choose a disk should then use another one. */
  get isBusy(): boolean {
    return this.#calls.size > 0 && [...this.#calls].some(({ isLeft, ticks }) => isLeft || ticks >= diskTiming.slowTicks)
  }

  /** Whether a call is taking so long that the disk should be reported to the operator. */
  get isSilent(): boolean {
    return this.#isGivenUp || [...this.#calls].some(({ ticks }) => ticks >= diskTiming.slowTicks)
  }

  /**
   * Calls a synchronous function of `node:fs`. The result may be a copy from another thread, which has no methods.
   *
   * @throws {DiskBusyError} if the disk does not respond. Errors of the file system are passed on.
   */
  call<T = void>(name: SyncName, ...args: unknown[]): T {
    return (this.isGuarded ? this.#callInThread(name, args) : Reflect.apply(fs[name], fs, args)) as T
  }

  /**
   * Reads from an open file. Returns fewer bytes than requested at the end of the file.
   *
   * @throws the same errors as `call`
   */
  read(file: number, bytes: number, offset: number): Buffer {
    if (this.isGuarded) {
      const data = this.#callInThread('read', [file, bytes, offset]) as Uint8Array
      return Buffer.from(data.buffer, 0, data.length)
    }
    const data = Buffer.allocUnsafeSlow(bytes)
    for (let at = 0; at < bytes; ) {
      const count = fs.readSync(file, data, at, bytes - at, offset + at)
      if (count === 0) return data.subarray(0, at)
      at += count
    }
    return data
  }

  /**
   * Returns the free and total space of the folder's file system, or undefined if they are unknown.
   *
   * @throws the same errors as `call`
   */
  space(folder: string): DiskSpace | undefined {
    return spaceOf(folder, { ...thisSystem, statfs: (path) => this.call<fs.StatsFs>('statfsSync', path) })
  }

  /**
   * Closes a file, or postpones that if the disk is busy. Errors are ignored, because all important data was synced
   * earlier.
   */
  close(file: number): void {
    if (this.isBusy) this.#unclosed.push(() => this.close(file))
    else {
      try {
        this.call('closeSync', file)
      } catch {
        // The descriptor is released even if closing it reports an error.
      }
    }
  }

  /**
   * Runs asynchronous file operations on this disk, and stops waiting for them if the disk hangs.
   *
   * @param work - must make only one thread pool call at a time
   * @param mayLeave - called on each tick once the work is slow. If it returns true, `run` stops waiting for the work.
   * @throws {DiskBusyError} if the wait was abandoned, or if the disk is given up
   */
  run<T>(work: () => Promise<T>, mayLeave?: () => boolean): Promise<T> {
    if (!this.isGuarded) return work()
    if (this.#isGivenUp) return Promise.reject(this.#busy())
    return new Promise((resolve, reject) => {
      const call: Call = { ticks: 0, isLeft: false, leave: () => reject(this.#busy()) }
      const end = this.#watch(call, mayLeave)
      void this.#places.acquire().then(async (release) => {
        try {
          if (!call.isLeft) resolve(await work())
        } catch (error) {
          reject(error)
        }
        release()
        end()
      })
    })
  }

  /**
   * Opens a file on this disk.
   *
   * @throws the same errors as `run`
   */
  async open(path: string, flags: string): Promise<DiskFile> {
    let opening: Promise<FileHandle> | undefined
    const close = (): Promise<void> =>
      this.run(async () => (await opening)?.close()).catch((error: unknown) => {
        if (error instanceof DiskBusyError) this.#unclosed.push(() => void close())
      })
    try {
      const file = await this.run(() => {
        opening = fs.promises.open(path, flags)
        return opening
      })
      return { use: (work) => this.run(() => work(file)), [Symbol.asyncDispose]: close }
    } catch (error) {
      if (error instanceof DiskBusyError) await close()
      throw error
    }
  }

  /** Gives the disk up, so that every pending call throws `DiskBusyError`. Does nothing if no call is pending. */
  giveUp(): void {
    if (this.#calls.size === 0) return
    this.#isGivenUp = true
    this.onHang?.()
    for (const call of this.#calls) leave(call)
    this.#change.resolve()
  }

  #callInThread(name: string, args: readonly unknown[]): unknown {
    if (this.#isStuck || this.#isGivenUp) throw this.#busy()
    thread ??= new FileThread()
    const answer = thread.call(name, args, diskTiming.tickMs)
    if (answer?.error !== undefined) throw Object.assign(new Error(answer.error.message), answer.error)
    if (answer !== undefined) return answer.value
    this.#isStuck = true
    const end = this.#watch({ ticks: 1, isLeft: true, leave: () => undefined })
    void thread.retire().then(({ value }) => {
      if (name === 'openSync' && value !== undefined) this.close(value as number)
      this.#isStuck = false
      end()
    })
    thread = undefined
    throw this.#busy()
  }

  /**
   * Counts the ticks of a pending call, and applies the timeouts to it.
   *
   * @returns a function that must be called when the call has completed
   */
  #watch(call: Call, mayLeave?: () => boolean): () => void {
    this.#calls.add(call)
    const timer = setInterval(() => {
      if (++call.ticks >= diskTiming.hangTicks && !this.#isGivenUp) this.giveUp()
      else if (call.ticks >= diskTiming.slowTicks && mayLeave?.() === true) leave(call)
    }, diskTiming.tickMs).unref()
    return () => {
      clearInterval(timer)
      this.#calls.delete(call)
      if (this.isBusy) return
      this.#isGivenUp = false
      this.#change.resolve()
      this.#change = Promise.withResolvers()
      for (const close of this.#unclosed.splice(0)) close()
    }
  }

  #busy(): DiskBusyError {
    return new DiskBusyError(this.#folder!, this.#change.promise)
  }
}

function leave(call: Call): void {
  call.isLeft = true
  call.leave()
}

/** Makes calls directly, without a helper thread or a timeout. Used for the disk that has the index. */
export const directIo = new DiskIo()
