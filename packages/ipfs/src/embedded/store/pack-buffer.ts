/**
 * Holds blocks that are not written yet, in the format of a pack. `block-store.ts` fills one buffer while `pack-writer.ts` writes the previous one.
 *
 * The blocks are copied into segments of memory that are used again and again. So a block is garbage at once, and does not
 * stay in memory until V8 collects the old generation.
 */

import { checksumOf } from './checksum.ts'
import { encodeHeader, type Place } from './pack-format.ts'
import { SEGMENT_BYTES, type SegmentPool } from './segment-pool.ts'

export class PackBuffer {
  /** The location of each block by its `blockKey`. Offsets count from the start of this buffer. */
  readonly places = new Map<string, Omit<Place, 'pack'>>()
  readonly #pool: SegmentPool
  /** All but the last one are full. */
  readonly #segments: Uint8Array[] = []
  #bytes = 0

  constructor(pool: SegmentPool) {
    this.#pool = pool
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
    for (let at = start; at < end; at += parts.at(-1)!.length) {
      const from = at % SEGMENT_BYTES
      parts.push(this.#segments[Math.floor(at / SEGMENT_BYTES)]!.subarray(from, from + end - at))
    }
    return parts
  }

  /** Gives the memory back to the pool. No write may be using it. */
  clear(): void {
    this.#pool.giveBack(this.#segments.splice(0))
    this.places.clear()
    this.#bytes = 0
  }

  #append(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) {
      const used = this.#bytes % SEGMENT_BYTES
      if (used === 0) this.#segments.push(this.#pool.take())
      const part = bytes.subarray(at, at + SEGMENT_BYTES - used)
      this.#segments.at(-1)!.set(part, used)
      this.#bytes += part.length
      at += part.length
    }
  }
}
