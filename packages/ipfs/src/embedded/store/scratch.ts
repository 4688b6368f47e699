/**
 * Provides the memory and the temporary files for one pass of a garbage collection, or for a list of blocks. The
 * files are unlinked as soon as they are opened, so the operating system frees them even after a crash.
 */

import { close, openSync, readSync, rmSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { crc32 } from 'node:zlib'
import { isDiskFull, spaceOf } from '@quorate/base/disk'

/** The disk space that the repository leaves free for the program that embeds the node (`repo-limit.ts`). */
const FREE_BYTES = 256 * 1024 * 1024

export class ScratchFile {
  readonly #file: number

  constructor(path: string) {
    this.#file = openSync(path, 'w+', 0o600)
    rmSync(path)
  }

  /** Writes bytes at an offset. Returns false if the disk is full. */
  write(bytes: Uint8Array, offset: number): boolean {
    try {
      return writeSync(this.#file, bytes, 0, bytes.length, offset) === bytes.length
    } catch (error) {
      if (!isDiskFull(error)) throw error
      return false
    }
  }

  /**
   * Fills `bytes` with the data at an offset.
   *
   * @param checksum - the expected CRC-32 of the data, which the caller has kept in memory
   * @throws if the data on disk is incomplete or does not match the checksum
   */
  read(bytes: Uint8Array, offset: number, checksum: number): void {
    if (readSync(this.#file, bytes, 0, bytes.length, offset) !== bytes.length || crc32(bytes) !== checksum)
      throw new Error(`the disk has lost or changed byte ${offset} or a later one of a temporary list of blocks`)
  }

  /** Closes the file, and never rejects. It is asynchronous because freeing a large file takes time. */
  close(): Promise<void> {
    return promisify(close)(this.#file).catch(() => undefined)
  }
}

export class Scratch implements AsyncDisposable {
  readonly #folder: string
  readonly #freeBytes: () => number
  readonly #files: ScratchFile[] = []
  readonly #memory: ArrayBuffer[] = []

  /**
   * @param freeBytes - returns how many more bytes the temporary files may use. The default is half of the disk space
   *   that the repository could still use.
   */
  constructor(folder: string, freeBytes?: () => number) {
    this.#folder = folder
    this.#freeBytes = freeBytes ?? (() => ((spaceOf(folder)?.freeBytes ?? Number.POSITIVE_INFINITY) - FREE_BYTES) / 2)
  }

  allocate(bytes: number): Uint32Array {
    this.#memory.push(new ArrayBuffer(bytes))
    return new Uint32Array(this.#memory.at(-1)!)
  }

  hasRoom(bytes: number): boolean {
    return this.#freeBytes() >= bytes
  }

  /** Creates a temporary file. Returns undefined if the disk has no room for a file of this size. */
  create(bytes: number): ScratchFile | undefined {
    if (!this.hasRoom(bytes)) return undefined
    try {
      this.#files.push(new ScratchFile(join(this.#folder, 'collection.tmp')))
      return this.#files.at(-1)
    } catch (error) {
      if (!isDiskFull(error)) throw error
      return undefined
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // Free the memory now, before the next pass allocates its own.
    for (const buffer of this.#memory.splice(0)) buffer.transfer(0)
    await Promise.all(this.#files.splice(0).map((file) => file.close()))
  }
}
