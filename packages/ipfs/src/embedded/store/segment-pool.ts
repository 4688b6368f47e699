/**
 * Lends memory to `pack-buffer.ts`, so that blocks wait for the disk in the same memory again and again.
 *
 * The segments are parts of large slabs. These are resizable buffers, whose pages V8 takes from the system and gives back whole. So a segment begins with
 * a page, and the unused part of a slab takes no memory.
 */

export const SEGMENT_BYTES = 1024 * 1024
/** A little more than `BlockStore` usually keeps unwritten. */
const SLAB_SEGMENTS = 39
/** The slab is given up after this time without a write. */
const IDLE_MS = 10_000

export class SegmentPool {
  #slabCount = 0
  #spare: Uint8Array[] = []
  #idle: NodeJS.Timeout | undefined

  /** The segment has any content. */
  take(): Uint8Array {
    clearTimeout(this.#idle)
    if (this.#spare.length === 0) this.#addSlab()
    return this.#spare.pop()!
  }

  giveBack(segments: readonly Uint8Array[]): void {
    this.#spare.push(...segments.toReversed())
    if (segments.length === 0 || this.#spare.length < this.#slabCount * SLAB_SEGMENTS) return
    // Further slabs are from a burst. They must not stay for as long as a few blocks keep arriving.
    if (this.#slabCount > 1) this.clear()
    else this.#idle = setTimeout(() => this.clear(), IDLE_MS).unref()
  }

  /** Leaves the memory to garbage collection, unless a segment is in use. */
  clear(): void {
    clearTimeout(this.#idle)
    if (this.#spare.length < this.#slabCount * SLAB_SEGMENTS) return
    this.#spare = []
    this.#slabCount = 0
  }

  #addSlab(): void {
    const bytes = SLAB_SEGMENTS * SEGMENT_BYTES
    const slab = new ArrayBuffer(bytes, { maxByteLength: bytes })
    this.#slabCount++
    for (let at = SLAB_SEGMENTS - 1; at >= 0; at--)
      this.#spare.push(new Uint8Array(slab, at * SEGMENT_BYTES, SEGMENT_BYTES))
  }
}
