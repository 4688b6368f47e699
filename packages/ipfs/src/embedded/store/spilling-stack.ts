/**
 * A stack of strings that keeps its newest items in memory and spills the rest to disk. Garbage collection uses it for
 * the DAG nodes that it still has to read, because the author of a DAG can make their number arbitrarily large.
 * An upload of a CAR file uses it for the list of its blocks.
 */

import { crc32 } from 'node:zlib'
import { IpfsRequestError } from '../../errors.ts'
import type { Scratch, ScratchFile } from './scratch.ts'

/** Estimated memory overhead of a string, in addition to its characters. */
const ITEM_BYTES = 32
/**
 * If the disk is full, up to this many bytes of older items stay in memory instead. That is about 400,000 DAG nodes.
 */
const MAX_HELD_BYTES = 16 * 1024 * 1024

/** A batch of older items: either its position in the temporary file, or its bytes if the disk was full. */
type Chunk = { readonly offset: number; readonly length: number; readonly checksum: number } | Buffer

export class SpillingStack {
  readonly #scratch: Scratch
  readonly #memoryBytes: number
  readonly #maxHeldBytes: number
  readonly #chunks: Chunk[] = []
  #items: string[] = []
  #itemBytes = 0
  #file: ScratchFile | undefined
  #fileBytes = 0
  #heldBytes = 0

  /** @param maxHeldBytes - how many bytes of older items may stay in memory if the disk is full */
  constructor(scratch: Scratch, memoryBytes: number, maxHeldBytes = MAX_HELD_BYTES) {
    this.#maxHeldBytes = maxHeldBytes
    this.#scratch = scratch
    this.#memoryBytes = memoryBytes
  }

  /**
   * @param item - a latin1 string
   * @throws {IpfsRequestError} `no-space` if there is no room on disk or in memory
   */
  push(item: string): void {
    this.#items.push(item)
    this.#itemBytes += ITEM_BYTES + item.length
    if (this.#itemBytes > this.#memoryBytes) this.#spill()
  }

  /** @throws if the disk fails */
  pop(): string | undefined {
    if (this.#items.length === 0) this.#load()
    const item = this.#items.pop()
    if (item !== undefined) this.#itemBytes -= ITEM_BYTES + item.length
    return item
  }

  /**
   * Moves the older half of the in-memory items to disk. The newer half stays, so that the next `pop` does not have to
   * read the disk.
   */
  #spill(): void {
    const items = this.#items.splice(0, Math.ceil(this.#items.length / 2))
    const bytes = Buffer.alloc(items.reduce((sum, item) => sum + 4 + item.length, 0))
    let at = 0
    for (const item of items) {
      at = bytes.writeUInt32LE(item.length, at)
      at += bytes.write(item, at, 'latin1')
      this.#itemBytes -= ITEM_BYTES + item.length
    }
    this.#file ??= this.#scratch.create(bytes.length)
    if (this.#scratch.hasRoom(bytes.length) && this.#file?.write(bytes, this.#fileBytes)) {
      this.#chunks.push({ offset: this.#fileBytes, length: bytes.length, checksum: crc32(bytes) })
      this.#fileBytes += bytes.length
      return
    }
    this.#chunks.push(bytes)
    this.#heldBytes += bytes.length
    if (this.#heldBytes > this.#maxHeldBytes)
      throw new IpfsRequestError('the disk has no room for the links of a very wide and deep DAG', 'no-space')
  }

  #load(): void {
    const chunk = this.#chunks.pop()
    if (chunk === undefined) return
    const bytes = Buffer.isBuffer(chunk) ? chunk : Buffer.alloc(chunk.length)
    if (Buffer.isBuffer(chunk)) this.#heldBytes -= chunk.length
    else {
      this.#file!.read(bytes, chunk.offset, chunk.checksum)
      this.#fileBytes = chunk.offset
    }
    for (let at = 0; at < bytes.length; ) {
      const length = bytes.readUInt32LE(at)
      this.#items.push(bytes.toString('latin1', at + 4, at + 4 + length))
      this.#itemBytes += ITEM_BYTES + length
      at += 4 + length
    }
  }
}
