/**
 * Appends groups of blocks to a new pack, and syncs them. Used by `block-store.ts`.
 *
 * Large groups that nobody will read soon bypass the page cache, where the system allows it (decision 0070). The file gets the same bytes either way.
 */

import { constants, fdatasync, type Stats, writeSync, writev } from 'node:fs'
import { promisify } from 'node:util'
import { errorCode, orUndefined } from '@quorate/base'
import { DiskBusyError, type DiskIo, directIo } from './disk-io.ts'
import { PAGE_BYTES, type PackBuffer } from './pack-buffer.ts'

const syncData = promisify(fdatasync)
const writeParts = promisify(writev)

/** A smaller group is written in less time than a round trip to the thread pool takes. */
const LARGE_BYTES = 1024 * 1024

export class PackWriter {
  readonly number: number
  readonly #file: number
  readonly #io: DiskIo
  /** The same file, for writes that bypass the page cache. Undefined if the system has none. */
  readonly #uncached: number | undefined
  #bytes = 0
  #isClosed = false

  /** Creates the file. The caller syncs its folder. */
  constructor(number: number, path: string, io = directIo) {
    this.#io = io
    this.number = number
    this.#file = io.call<number>('openSync', path, 'wx')
    const { O_DIRECT, O_WRONLY } = constants
    this.#uncached = O_DIRECT && orUndefined(() => io.call<number>('openSync', path, O_WRONLY | O_DIRECT))
  }

  /** The synced size of the pack. */
  get bytes(): number {
    return this.#bytes
  }

  /** Whether the file was deleted, or replaced by another one. It still accepts writes then. */
  get isUnlinked(): boolean {
    return this.#io.call<Stats>('fstatSync', this.#file).nlink === 0
  }

  /**
   * Resolves to the offset of the group in the pack, once it is durable. Only one call may run at a time.
   *
   * @param mayLeave - see `DiskIo.run`. A write that was left may later put other bytes behind the synced end, to which no location points
   * @throws the error of the system. The pack is closed then, because its content on disk is unknown after a failed sync
   */
  async append(group: PackBuffer, mayLeave?: () => boolean): Promise<number> {
    const start = this.#bytes
    try {
      await this.#io.run(() => this.#writeDurably(group, start), mayLeave)
    } catch (error) {
      if (error instanceof DiskBusyError) this.close()
      else this.#abandon()
      throw error
    }
    this.#bytes = start + group.bytes
    return start
  }

  /** No `append` may be running. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#io.close(this.#file)
    if (this.#uncached !== undefined) this.#io.close(this.#uncached)
  }

  async #writeDurably(group: PackBuffer, start: number): Promise<void> {
    let written = 0
    const writeUpTo = async (end: number, file = this.#file): Promise<void> => {
      while (written < end && !this.#isClosed)
        written += (await writeParts(file, group.parts(written, end), start + written)).bytesWritten
    }
    if (group.coldBytes >= LARGE_BYTES && this.#uncached !== undefined) {
      group.alignWith(start)
      await writeUpTo(Math.ceil(start / PAGE_BYTES) * PAGE_BYTES - start)
      await writeUpTo(group.bytes - ((start + group.bytes) % PAGE_BYTES), this.#uncached).catch((error: unknown) => {
        // The file system needs another alignment, so the rest goes through the cache.
        if (errorCode(error) !== 'EINVAL') throw error
      })
    }
    if (group.bytes >= LARGE_BYTES || this.#io.isGuarded) await writeUpTo(group.bytes)
    else this.#write(group.parts(), start)
    await syncData(this.#file)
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
      this.#io.call('ftruncateSync', this.#file, this.#bytes)
    } catch {
      // The bytes remain in the pack. They do no harm, because no location points to them.
    }
    this.close()
  }
}
