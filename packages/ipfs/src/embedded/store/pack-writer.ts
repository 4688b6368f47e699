/**
 * Appends groups (batches) of blocks to a new pack, and syncs them. Used by `block-store.ts`.
 *
 * Large groups that are not expected to be read soon bypass the page cache, if the system supports that (decision
 * 0070). The file has the same content either way.
 */

import { constants, fdatasync, type Stats, writeSync, writev } from 'node:fs'
import { promisify } from 'node:util'
import { errorCode, orUndefined } from '@quorate/base'
import { DiskBusyError, type DiskIo, directIo } from './disk-io.ts'
import { PAGE_BYTES, type PackBuffer } from './pack-buffer.ts'

const syncData = promisify(fdatasync)
const writeParts = promisify(writev)

/** Groups below this size are written synchronously, because that is faster than a round trip to the thread pool. */
const LARGE_BYTES = 1024 * 1024

export class PackWriter {
  readonly number: number
  readonly #file: number
  readonly #io: DiskIo
  /**
   * A second descriptor of the same file, for writes that bypass the page cache (`O_DIRECT`). Undefined if the system
   * does not support them.
   */
  readonly #uncached: number | undefined
  #bytes = 0
  #isClosed = false

  /** Creates the file. The caller must sync the folder that contains it. */
  constructor(number: number, path: string, io = directIo) {
    this.#io = io
    this.number = number
    this.#file = io.call<number>('openSync', path, 'wx')
    const { O_DIRECT, O_WRONLY } = constants
    this.#uncached = O_DIRECT && orUndefined(() => io.call<number>('openSync', path, O_WRONLY | O_DIRECT))
  }

  /** The size of the pack as of the last successful sync. */
  get bytes(): number {
    return this.#bytes
  }

  /**
   * Whether the file was deleted or replaced. Writes to the open descriptor would still succeed, but their data would
   * be lost.
   */
  get isUnlinked(): boolean {
    return this.#io.call<Stats>('fstatSync', this.#file).nlink === 0
  }

  /**
   * Appends a group (batch) of blocks. Resolves to the group's offset in the pack once the group is durable. Calls must
   * not overlap.
   *
   * @param mayLeave - called while the write is slow. If it returns true, the write is abandoned (see `DiskIo.run`). An
   *   abandoned write may still add bytes to the pack later, but no index entry points to those bytes.
   * @throws the error of the file system. The pack is then closed, because its content on disk is unknown after a
   *   failed sync.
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

  /** Closes the file. It must not be called while an `append` is running. */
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
        // The write that bypasses the page cache fails with EINVAL if the file system needs a different alignment. The
        // error is ignored, because the code below writes the remaining bytes in the normal way.
        if (errorCode(error) !== 'EINVAL') throw error
      })
    }
    if (group.bytes >= LARGE_BYTES || this.#io.isGuarded) await writeUpTo(group.bytes)
    else this.#write(group.parts(), start)
    await syncData(this.#file)
  }

  /** Writes the parts synchronously. It loops because one system call may write only some of the bytes. */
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
      // The bytes of the failed write remain in the pack. They do no harm, because no index entry points to them.
    }
    this.close()
  }
}
