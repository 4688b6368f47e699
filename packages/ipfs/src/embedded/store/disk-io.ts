/**
 * Makes the file calls for one disk, so that a disk that hangs holds up only the work that needs it (`docs/decisions/0058-several-disks.md`).
 *
 * A synchronous call runs in `file-thread.ts`. If it takes too long, it throws `DiskBusyError`, and so do all others until it has ended. That is no loss:
 * the disk may be starting its motor. An asynchronous call takes one of a few places in the thread pool. If a call of either kind does not end, the disk
 * is given up, and gets no call until all have ended. A call that has thrown may still take effect.
 */

import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Semaphore, untilAborted } from '@quorate/base'
import { type DiskSpace, spaceOf, thisSystem } from '@quorate/base/disk'
import { IpfsUnavailableError } from '../../errors.ts'
import { FileThread } from './file-thread.ts'

/** Calls are timed in ticks, so that the time in which the process was suspended does not count. */
export const diskTiming = {
  /** The longest wait of the node's thread. */
  tickMs: 1000,
  /** Then the disk is reported, and a write goes to another one. */
  slowTicks: 5,
  /** Then the disk is given up. A sleeping one needs about ten seconds. */
  hangTicks: 30
}
/** The pool is shared with the other disks, the index and the log of consensus. */
const POOL_CALLS = 2

type SyncName = Extract<keyof typeof fs, `${string}Sync`>

export class DiskBusyError extends IpfsUnavailableError {
  /** Resolves when the disk answers again, or is given up. */
  readonly ended: Promise<void>

  constructor(folder: string, ended: Promise<void>) {
    super(`the disk ${folder} does not answer`)
    this.ended = ended
  }
}

/** Repeats `work` after each wait for a busy disk. If the disk was given up meanwhile, `work` finds its packs missing. */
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
  /** Its caller does not wait any more. */
  isLeft: boolean
  readonly leave: () => void
}

/** All disks share it until a call hangs in it. */
let thread: FileThread | undefined

export class DiskIo {
  /** Called before the waiting calls throw. */
  onHang: (() => void) | undefined
  readonly #folder: string | undefined
  readonly #calls = new Set<Call>()
  readonly #places = new Semaphore(POOL_CALLS)
  /** Files to close when the disk answers. A call that was left may still use them. */
  #unclosed: (() => void)[] = []
  #isStuck = false
  #isGivenUp = false
  #change = Promise.withResolvers<void>()

  /** @param folder - undefined: the calls are made directly, as for the disk of the index, without which the node cannot work anyway */
  constructor(folder?: string) {
    this.#folder = folder
  }

  get isGuarded(): boolean {
    return this.#folder !== undefined
  }

  /** Whether work that has a choice should avoid the disk. */
  get isBusy(): boolean {
    return this.#calls.size > 0 && [...this.#calls].some(({ isLeft, ticks }) => isLeft || ticks >= diskTiming.slowTicks)
  }

  /** Whether a call takes so long that the operator should know. */
  get isSilent(): boolean {
    return this.#isGivenUp || [...this.#calls].some(({ ticks }) => ticks >= diskTiming.slowTicks)
  }

  /** Calls a function of `node:fs`. The result may lack its methods. @throws {DiskBusyError} or the error of the system */
  call<T = void>(name: SyncName, ...args: unknown[]): T {
    return (this.isGuarded ? this.#callInThread(name, args) : Reflect.apply(fs[name], fs, args)) as T
  }

  /** Returns fewer bytes at the end of the file. @throws as `call` */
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

  /** @throws as `call` */
  space(folder: string): DiskSpace | undefined {
    return spaceOf(folder, { ...thisSystem, statfs: (path) => this.call<fs.StatsFs>('statfsSync', path) })
  }

  /** Never throws, because all data that counts was synced before. */
  close(file: number): void {
    if (this.isBusy) this.#unclosed.push(() => this.close(file))
    else {
      try {
        this.call('closeSync', file)
      } catch {
        // The descriptor is free also after an error.
      }
    }
  }

  /**
   * @param work - makes one call in the thread pool at a time
   * @param mayLeave - asked while the work is slow. True ends the wait for it
   * @throws {DiskBusyError} if the wait was ended, or the disk is given up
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

  /** @throws as `run` */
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

  /** Ends all waits for the disk, if there are any. */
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

  /** @returns a function to call when the call has ended */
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

export const directIo = new DiskIo()
