/**
 * A pool of reusable memory segments, in which `pack-buffer.ts` buffers blocks until they are written.
 *
 * The segments are cut from large slabs. A slab is a resizable `ArrayBuffer`, because V8 allocates and frees such
 * buffers as whole pages of the operating system. Each segment is therefore page-aligned, and the unused part of a slab
 * takes no memory.
 */

export const SEGMENT_BYTES = 1024 * 1024
/** Number of segments in a slab. One slab is a little larger than the amount that `BlockStore` usually buffers. */
const SLAB_SEGMENTS = 48
/** The slab is released after this long without a write. */
const IDLE_MS = 10_000

export class SegmentPool {
  #slabCount = 0
  #spare: Uint8Array[] = []
  #idle: NodeJS.Timeout | undefined

  /** Takes a segment from the pool. The segment is not zeroed. */
  take(): Uint8Array {
    clearTimeout(this.#idle)
    if (this.#spare.length === 0) this.#addSlab()
    return this.#spare.pop()!
  }

  giveBack(segments: readonly Uint8Array[]): void {
    this.#spare.push(...segments.toReversed())
    if (segments.length === 0 || this.#spare.length < this.#slabCount * SLAB_SEGMENTS) return
    // Several slabs are only needed during a burst. Release them at once, because a trickle of blocks would keep the
    // idle timer from ever firing.
    if (this.#slabCount > 1) this.clear()
    else this.#idle = setTimeout(() => this.clear(), IDLE_MS).unref()
  }

  /** Releases all slabs to V8's garbage collector. Does nothing if a segment is in use. */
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
