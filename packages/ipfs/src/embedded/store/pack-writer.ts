/** Appends groups of blocks to a new pack, and syncs them. Used by `block-store.ts`. */

import { closeSync, fdatasync, fstatSync, ftruncateSync, openSync, writeSync, writev } from 'node:fs'
import { promisify } from 'node:util'
import type { PackBuffer } from './pack-buffer.ts'

const syncData = promisify(fdatasync)
const writeParts = promisify(writev)

/** A smaller group is written in less time than a round trip to the thread pool takes. */
const LARGE_BYTES = 1024 * 1024

export class PackWriter {
  readonly number: number
  readonly #file: number
  #bytes = 0
  #isClosed = false

  /** Creates the file. The caller syncs its folder. */
  constructor(number: number, path: string) {
    this.number = number
    this.#file = openSync(path, 'wx')
  }

  /** The synced size of the pack. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether the file was deleted, or replaced by another one. It still accepts writes then. */
  get isUnlinked(): boolean {
    return fstatSync(this.#file).nlink === 0
  }

  /**
   * Resolves to the offset of the group in the pack, once it is durable. Only one call may run at a time.
   *
   * @throws the error of the system. The pack is closed then, because its content on disk is unknown after a failed sync
   */
  async append(group: PackBuffer): Promise<number> {
    const start = this.#bytes
    try {
      const written = group.bytes < LARGE_BYTES ? 0 : (await writeParts(this.#file, group.parts(), start)).bytesWritten
      this.#write(group.parts(written), start + written)
      await syncData(this.#file)
    } catch (error) {
      this.#abandon()
      throw error
    }
    this.#bytes = start + group.bytes
    return start
  }

  /** No `append` may be running. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    closeSync(this.#file)
  }

  /** The system may accept only some bytes at a time. */
  #write(parts: readonly Uint8Array[], start: number): void {
    let offset = start
    for (const part of parts) {
      for (let at = 0; at < part.length; ) at += writeSync(this.#file, part, at, part.length - at, offset + at)
      offset += part.length
    }
  }

  #abandon(): void {
    try {
      ftruncateSync(this.#file, this.#bytes)
    } catch {
      // The bytes remain in the pack. They do no harm, because no location points to them.
    }
    this.close()
  }
}
