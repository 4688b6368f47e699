/**
 * Buffers blocks that are not written yet, in the format of a pack. `block-store.ts` fills one buffer while
 * `pack-writer.ts` writes the previous one.
 *
 * Blocks are copied into reusable memory segments. V8 can therefore free the original bytes right away, instead of
 * keeping them until it collects the old generation.
 */

import { checksumOf } from './checksum.ts'
import { encodeHeader, type Place } from './pack-format.ts'
import { SEGMENT_BYTES, type SegmentPool } from './segment-pool.ts'

/**
 * Alignment for direct I/O. A write that bypasses the page cache must begin and end at multiples of this size, both in
 * the file and in memory.
 */
export const PAGE_BYTES = 4096

export class PackBuffer {
  /** How many of the buffered bytes are not expected to be read soon. */
  coldBytes = 0
  /** The location of each block, by its `blockKey`. Offsets are relative to the start of this buffer. */
  readonly places = new Map<string, Omit<Place, 'pack'>>()
  readonly #pool: SegmentPool
  /** The memory segments of this buffer. All except the last are full. */
  readonly #segments: Uint8Array[] = []
  /** Number of unused bytes before the content in the first segment. They align the content for direct I/O. */
  #lead: number
  #bytes = 0

  /**
   * @param offset - the expected offset of the content in its pack. If it turns out to be right, `alignWith` does not
   *   have to move any bytes.
   */
  constructor(pool: SegmentPool, offset = 0) {
    this.#pool = pool
    this.#lead = offset % PAGE_BYTES
  }

  get bytes(): number {
    return this.#bytes
  }

  add(key: string, block: Uint8Array): void {
    const checksum = checksumOf(block)
    this.#append(encodeHeader(key, block.length, checksum))
    const offset = this.#bytes
    this.#append(block)
    this.places.set(key, { offset, bytes: block.length, checksum })
  }

  /** Returns a copy of a block. */
  get(key: string): Uint8Array | undefined {
    const place = this.places.get(key)
    return place && Buffer.concat(this.parts(place.offset, place.offset + place.bytes))
  }

  /** Returns views of the content, which are valid until `clear`. */
  parts(start = 0, end = this.#bytes): Uint8Array[] {
    const parts: Uint8Array[] = []
    for (let at = this.#lead + start; at < this.#lead + end; at += parts.at(-1)!.length) {
      const from = at % SEGMENT_BYTES
      parts.push(this.#segments[Math.floor(at / SEGMENT_BYTES)]!.subarray(from, from + this.#lead + end - at))
    }
    return parts
  }

  /**
   * Moves the content in memory so that it has the same alignment within a page as the given file offset. No block may
   * be added afterwards.
   */
  alignWith(offset: number): void {
    const shift = (PAGE_BYTES + ((offset - this.#lead) % PAGE_BYTES)) % PAGE_BYTES
    const segments = this.#segments
    this.#lead += shift
    if (this.#lead + this.#bytes > segments.length * SEGMENT_BYTES) segments.push(this.#pool.take())
    for (let at = segments.length - 1; at >= 0 && shift > 0; at--) {
      segments[at]!.copyWithin(shift, 0, this.#lead + this.#bytes - at * SEGMENT_BYTES)
      if (at > 0) segments[at]!.set(segments[at - 1]!.subarray(-shift))
    }
  }

  /** Empties the buffer and returns its memory to the pool. It must not be called while a write is using the memory. */
  clear(): void {
    this.#pool.giveBack(this.#segments.splice(0))
    this.places.clear()
    this.#lead = this.#bytes = this.coldBytes = 0
  }

  #append(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) {
      const used = (this.#lead + this.#bytes) % SEGMENT_BYTES
      if (used === 0 || this.#bytes === 0) this.#segments.push(this.#pool.take())
      const part = bytes.subarray(at, at + SEGMENT_BYTES - used)
      this.#segments.at(-1)!.set(part, used)
      this.#bytes += part.length
      at += part.length
    }
  }
}
