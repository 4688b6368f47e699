/**
 * Reads a local file that another program may be writing, so that no mixture of old and new bytes is stored. Used by
 * every command that uploads files.
 *
 * A file is read up to the size that it has when it is opened. Usually its size and times then show that it has not
 * changed. Where they leave a doubt, a second reading must give the same checksum.
 */

import { type BigIntStats, closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import { bytesOfName } from '@quorate/base/byte-names'
import { pauseOrThrow } from '@quorate/base/pause'
import { CtlError } from './io.ts'

const MAX_READINGS = 4
const REREAD_PAUSE_MS = 250
/** A file that is being written and grows is watched in two such periods, to tell a log from a copy in progress. */
const WATCH_MS = 100
const LOOK_MS = 5
const CHECK_BYTES = 1024 * 1024
/** A checksum costs half as much as the hash, so it is left out for files that have not changed for this long. */
const IN_USE_MS = 3_600_000
/**
 * A write through a memory map changes the times only if its page has been flushed since the last such write. Linux
 * flushes a page after about half a minute.
 */
const UNFLUSHED_MS = 60_000
const SECOND = 1_000_000_000n

export class FileChangedError extends CtlError {
  constructor(path: string) {
    super(`cannot read ${JSON.stringify(path)}: another program keeps changing it. Try again, or use a snapshot`)
  }
}

/** Converts a path for use in file system calls. A path that is not valid UTF-8 is passed as its original bytes. */
export const onDisk = (path: string): string | Buffer => (path.isWellFormed() ? path : bytesOfName(path))

export const readError = (path: string, cause: unknown): CtlError =>
  new CtlError(`cannot read ${JSON.stringify(path)}: ${(cause as Error).message}`, { cause })

export function orReadError<T>(path: string, call: () => T): T {
  try {
    return call()
  } catch (error) {
    throw readError(path, error)
  }
}

const stepMsOf = (ctimeNs: bigint): number => (ctimeNs % SECOND === 0n ? 2100 : 30)
const ageMsOf = (timeNs: bigint, atMs: number): number => atMs - Number(timeNs / 1_000_000n)

/**
 * Whether a later change of a file is certain to change its times. File systems take the time from a clock that
 * advances in steps: of up to 10 ms on Linux, and of up to 2 s where times have no fraction. A second write within the
 * same step leaves the times as they are, so the CID of a file that was read during that step must not be cached.
 */
export function isSettled({ ctimeNs, mtimeNs }: Pick<BigIntStats, 'ctimeNs' | 'mtimeNs'>, readAtMs: number): boolean {
  const stepMs = stepMsOf(ctimeNs)
  return ageMsOf(ctimeNs, readAtMs) > stepMs && Math.abs(ageMsOf(mtimeNs, readAtMs)) > stepMs
}

/**
 * Waits before a reading is repeated.
 *
 * @param count - the number of readings that have failed
 * @throws the error, unless a file has changed and may be read again
 */
export async function beforeRereading(error: unknown, count: number, signal: AbortSignal): Promise<void> {
  if (!(error instanceof FileChangedError) || count >= MAX_READINGS) throw error
  await pauseOrThrow(REREAD_PAUSE_MS, signal)
}

/** Runs `read`, and repeats it a few times if a file changes meanwhile. */
export async function rereading<T>(read: (isRepeat: boolean) => Promise<T>, signal: AbortSignal): Promise<T> {
  for (let count = 1; ; count++) {
    try {
      return await read(count > 1)
    } catch (error) {
      await beforeRereading(error, count, signal)
    }
  }
}

export interface ReadOptions {
  readonly signal: AbortSignal
  /** True if an earlier reading has found a change. */
  readonly isRepeat?: boolean | undefined
  /** Nothing beyond this many bytes is read. */
  readonly maxBytes?: number | undefined
}

/** One reading of a file. Its bytes may be used only if `isUntouched` returns true after it, or `verify` succeeds. */
export class LocalFile implements Disposable {
  readonly path: string
  /** The state of the file when it was opened. */
  readonly stats: BigIntStats
  readonly openedAtMs = Date.now()
  readonly #handle: number
  readonly #options: ReadOptions
  /** How many bytes to read. Files in `/proc` have content although their size is 0, so 0 sets no limit. */
  readonly #limit: number
  /** Whether the file was changed so recently that a further write may leave its times as they are. */
  readonly #isFresh: boolean
  /** Whether a write through a memory map could fall between two pieces, and leave the times as they are. */
  readonly #mayBeMapped: boolean
  #bytes = 0
  /** Without a checksum, any change of the file means that it must be read again. */
  #checksum: number | undefined

  /** @throws {CtlError} if the file cannot be opened */
  constructor(path: string, options: ReadOptions, flags: number | string = 'r') {
    this.path = path
    this.#options = options
    this.#handle = orReadError(path, () => openSync(onDisk(path), flags))
    try {
      this.stats = this.#stat()
    } catch (error) {
      closeSync(this.#handle)
      throw error
    }
    const { size, ctimeNs } = this.stats
    this.#limit = Math.min(Number(size) || Number.POSITIVE_INFINITY, options.maxBytes ?? Number.POSITIVE_INFINITY)
    this.#isFresh = Math.abs(ageMsOf(ctimeNs, this.openedAtMs)) <= stepMsOf(ctimeNs)
    this.#mayBeMapped = size > CHECK_BYTES && ageMsOf(ctimeNs, this.openedAtMs) < UNFLUSHED_MS
    if (options.isRepeat || ageMsOf(ctimeNs, this.openedAtMs) < IN_USE_MS) this.#checksum = 0
  }

  [Symbol.dispose](): void {
    closeSync(this.#handle)
  }

  /**
   * Reads the next bytes into a buffer, and returns their number, which is 0 at the end.
   *
   * @throws {FileChangedError} as soon as it is certain that `verify` would
   */
  read(buffer: Buffer): number {
    const left = this.#limit - this.#bytes
    if (left === 0) return 0
    if (this.#bytes >= CHECK_BYTES) this.#sizeUnlessRewritten()
    const room = left < buffer.length ? buffer.subarray(0, left) : buffer
    const count = orReadError(this.path, () => readSync(this.#handle, room))
    if (this.#checksum !== undefined)
      this.#checksum = crc32(count < room.length ? room.subarray(0, count) : room, this.#checksum)
    this.#bytes += count
    return count
  }

  /** Whether the size and the times prove that the file has not changed since it was opened. */
  isUntouched(): boolean {
    if (this.#isFresh || this.#mayBeMapped) return false
    const [before, now] = [this.stats, this.#stat()]
    return now.size === before.size && now.mtimeNs === before.mtimeNs && now.ctimeNs === before.ctimeNs
  }

  /**
   * Accepts a file that has only grown, or of which only the name or the permissions have changed.
   *
   * @throws {FileChangedError} if the bytes that were read are not the beginning of the file any more
   */
  async verify(): Promise<void> {
    if (this.isUntouched()) return
    const { signal, isRepeat } = this.#options
    const { size: firstSize, ctimeNs } = this.stats
    // A program that is in the middle of rewriting the file gets the time to show itself.
    if (this.#isFresh) await pauseOrThrow(Math.max(0, stepMsOf(ctimeNs) - ageMsOf(ctimeNs, Date.now())), signal)
    const size = this.#sizeUnlessRewritten()
    if (size === 0n) return
    // A program that replaces the content of a file empties it first.
    if (firstSize === 0n || this.#checksum === undefined) throw new FileChangedError(this.path)
    if (this.#isFresh && size > firstSize) {
      const middle = await this.#watch(size)
      // A file that stops growing was probably being copied, and the next reading gets all of it.
      if ((await this.#watch(middle)) === middle && !isRepeat) throw new FileChangedError(this.path)
    }
    const buffer = Buffer.allocUnsafe(Math.min(CHECK_BYTES, this.#bytes))
    let checksum = 0
    for (let at = 0, count = 0; at < this.#bytes; at += count) {
      if (at > 0) await setImmediate(undefined, { signal })
      const length = Math.min(buffer.length, this.#bytes - at)
      count = orReadError(this.path, () => readSync(this.#handle, buffer, 0, length, at))
      if (count === 0) throw new FileChangedError(this.path)
      checksum = crc32(buffer.subarray(0, count), checksum)
    }
    // A short reading means that the file was smaller for a moment. Only files in `/sys` overstate their size.
    const wasShort = this.#bytes < this.#limit && this.#stat().ctimeNs !== ctimeNs
    if (checksum !== this.#checksum || wasShort) throw new FileChangedError(this.path)
    this.#sizeUnlessRewritten(size)
  }

  /** Watches the file for a while, and returns its size. */
  async #watch(earlierSize: bigint): Promise<bigint> {
    let size = earlierSize
    for (let ms = 0; ms < WATCH_MS; ms += LOOK_MS) {
      await pauseOrThrow(LOOK_MS, this.#options.signal)
      size = this.#sizeUnlessRewritten(size)
    }
    return size
  }

  /** @throws {FileChangedError} if the file has shrunk, or has been written to without growing */
  #sizeUnlessRewritten(earlierSize = this.stats.size): bigint {
    const { size, mtimeNs } = this.#stat()
    if (size < earlierSize || (size === this.stats.size && mtimeNs !== this.stats.mtimeNs))
      throw new FileChangedError(this.path)
    return size
  }

  #stat(): BigIntStats {
    return orReadError(this.path, () => fstatSync(this.#handle, { bigint: true }))
  }
}
