/**
 * Appends groups of blocks to a new pack, and syncs them. Used by `block-store.ts`.
 *
 * Large groups bypass the page cache (`O_DIRECT`). They are synced at once anyway, and filling the cache costs more processor time than hashing them. If
 * the system or the file system cannot do that, they are written like small groups.
 */

import { closeSync, constants, fdatasync, ftruncateSync, openSync, writeSync, writev } from 'node:fs'
import { promisify } from 'node:util'
import type { PackBuffer } from './pack-buffer.ts'
import { paddingAt } from './pack-format.ts'
import { openDirect } from './segment-pool.ts'

/** From this size on, the padding before and after a group is less than 1 % of it. */
const DIRECT_BYTES = 1024 * 1024

const syncData = promisify(fdatasync)
const writeParts = promisify(writev)

export class PackWriter {
  readonly number: number
  readonly #file: number
  /** The same file, opened for writes that bypass the cache. Undefined if they are not possible. */
  #direct: number | undefined
  #bytes = 0
  #isClosed = false

  /** Creates the file. The caller syncs its folder. */
  constructor(number: number, path: string) {
    this.number = number
    this.#file = openSync(path, 'wx')
    this.#direct = openDirect(path, constants.O_WRONLY)
  }

  /** The synced size of the pack. */
  get bytes(): number {
    return this.#bytes
  }

  /**
   * Resolves to the offset of the group in the pack, once it is durable. Only one call may run at a time.
   *
   * @throws the error of the system. The pack is closed then, because its content on disk is unknown after a failed sync
   */
  async append(group: PackBuffer): Promise<number> {
    let start = this.#bytes
    try {
      if (this.#direct === undefined || group.bytes < DIRECT_BYTES) this.#write(group.parts(), start)
      else {
        start = this.#write([paddingAt(start)], start)
        group.pad()
        await this.#writeDirectly(this.#direct, group, start)
      }
      // A direct write needs this too, for the cache of the disk and the size of the file.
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
    if (this.#direct !== undefined) closeSync(this.#direct)
  }

  async #writeDirectly(direct: number, group: PackBuffer, start: number): Promise<void> {
    try {
      const { bytesWritten } = await writeParts(direct, group.parts(), start)
      if (bytesWritten === group.bytes) return
    } catch (error) {
      // This code means that the file system needs another alignment.
      if ((error as NodeJS.ErrnoException).code !== 'EINVAL') throw error
    }
    this.#direct = undefined
    closeSync(direct)
    // If the write was incomplete because the disk is full, this one fails with that reason.
    this.#write(group.parts(), start)
  }

  /** Writes through the cache, also if the system accepts only some bytes at a time. Returns the offset after the last part. */
  #write(parts: readonly Uint8Array[], start: number): number {
    let offset = start
    for (const part of parts) {
      for (let at = 0; at < part.length; ) at += writeSync(this.#file, part, at, part.length - at, offset + at)
      offset += part.length
    }
    return offset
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
