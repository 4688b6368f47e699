/**
 * The journal of an unfinished `get`. It lets the next attempt verify the files on disk without asking the peer.
 *
 * There is one record for each downloaded block, in the order of the walk. A record is the block without its file
 * content, because the content is in the unfinished files already. Putting the two together gives the block again,
 * whose hash is then checked. Neither the journal nor the files are trusted, so neither has to be flushed to disk.
 */

import { closeSync, constants, ftruncateSync, openSync, readSync } from 'node:fs'
import { MAX_BLOCK_BYTES, matchesCid } from '@quorate/backup/blocks'
import type { CID } from 'multiformats/cid'
import { writeAt } from './files.ts'

/** A record begins with three lengths: the bytes before the content, the content, and the bytes after the content. */
const HEAD_BYTES = 12
/** Records are written once they describe this many bytes. A killed process loses at most that much of its progress. */
const FLUSH_BYTES = 256 * 1024

export class Journal implements Disposable {
  readonly #file: number
  /** The end of the last record that was verified or written. */
  #end = 0
  /** The buffer in which blocks are put together. Undefined once a record was missing or wrong. */
  #block: Buffer | undefined = Buffer.allocUnsafeSlow(MAX_BLOCK_BYTES)
  #pending: Uint8Array[] = []
  #pendingBytes = 0

  constructor(path: Buffer) {
    this.#file = openSync(path, constants.O_RDWR | constants.O_CREAT | constants.O_NOFOLLOW, 0o600)
  }

  /**
   * Rebuilds the next block. After the first failure, the rest of the journal is dropped.
   *
   * @param readContent - fills the buffer with the file content that belongs to this block
   * @returns the verified block, which is valid until the next call, or undefined if it must be downloaded
   */
  recall(cid: CID, readContent: (into: Buffer) => boolean): Uint8Array | undefined {
    if (this.#block === undefined) return undefined
    const read = (into: Buffer, at: number): boolean =>
      into.length === 0 || readSync(this.#file, into, 0, into.length, this.#end + at) === into.length
    const head = Buffer.alloc(HEAD_BYTES)
    const hasHead = read(head, 0)
    const [before, content, after] = [head.readUInt32LE(0), head.readUInt32LE(4), head.readUInt32LE(8)]
    const block = this.#block.subarray(0, before + content + after)
    if (
      hasHead &&
      read(block.subarray(0, before), HEAD_BYTES) &&
      read(block.subarray(before + content), HEAD_BYTES + before) &&
      (content === 0 || readContent(block.subarray(before, before + content))) &&
      matchesCid(cid, block)
    ) {
      this.#end += HEAD_BYTES + before + after
      return block
    }
    this.#block = undefined
    ftruncateSync(this.#file, this.#end)
    return undefined
  }

  /** @param content - the part of `block` that is written to a file, as a view of the same memory */
  record(block: Uint8Array, content: Uint8Array | undefined): void {
    const length = content?.length ?? 0
    const before = length === 0 ? block.length : content!.byteOffset - block.byteOffset
    const record = Buffer.allocUnsafe(HEAD_BYTES + block.length - length)
    record.writeUInt32LE(before, 0)
    record.writeUInt32LE(length, 4)
    record.writeUInt32LE(block.length - before - length, 8)
    record.set(block.subarray(0, before), HEAD_BYTES)
    record.set(block.subarray(before + length), HEAD_BYTES + before)
    this.#pending.push(record)
    this.#pendingBytes += HEAD_BYTES + block.length
    if (this.#pendingBytes >= FLUSH_BYTES) this.#flush()
  }

  [Symbol.dispose](): void {
    try {
      this.#flush()
    } catch {
      // The disk is probably full. The next attempt downloads the blocks of these records again.
    }
    closeSync(this.#file)
  }

  #flush(): void {
    const bytes = Buffer.concat(this.#pending)
    this.#pending = []
    this.#pendingBytes = 0
    writeAt(this.#file, bytes, this.#end)
    this.#end += bytes.length
  }
}
