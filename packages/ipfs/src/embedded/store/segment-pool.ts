/**
 * Lends memory to `pack-buffer.ts` that the disk can read without a copy in the page cache. Such memory must begin at an aligned address.
 *
 * The segments are parts of large slabs, because Linux can give these huge pages (`agent/small-heap.ts`). A disk reads a few huge pages faster than
 * thousands of small ones. The unused part of a slab takes no memory.
 */

import { closeSync, constants, openSync, readSync } from 'node:fs'
import { free } from '@quorate/wire'
import { PAGE_BYTES } from './pack-format.ts'

export const SEGMENT_BYTES = 1024 * 1024
/** A little more than `BlockStore` usually keeps unwritten. */
const SLAB_SEGMENTS = 23
/** The slab is freed after this time without a write. */
const IDLE_MS = 10_000
/** `malloc` returns multiples of this. With glibc, a large buffer usually begins this far into a page. */
const MALLOC_ALIGNMENT_BYTES = 16

export class SegmentPool {
  readonly #samplePath: string
  readonly #slabs: Uint8Array[] = []
  #spare: Uint8Array[] = []
  #idle: NodeJS.Timeout | undefined

  /** @param samplePath - any file with content on the same disk. It is only read */
  constructor(samplePath: string) {
    this.#samplePath = samplePath
  }

  /** The segment has any content. */
  take(): Uint8Array {
    clearTimeout(this.#idle)
    if (this.#spare.length === 0) this.#addSlab()
    return this.#spare.pop()!
  }

  giveBack(segments: readonly Uint8Array[]): void {
    this.#spare.push(...segments.toReversed())
    if (segments.length === 0 || this.#spare.length < this.#slabs.length * SLAB_SEGMENTS) return
    // Further slabs are from a burst. They must not stay for as long as a few blocks keep arriving.
    if (this.#slabs.length > 1) this.clear()
    else this.#idle = setTimeout(() => this.clear(), IDLE_MS).unref()
  }

  /** Frees the memory, unless a segment is in use. */
  clear(): void {
    clearTimeout(this.#idle)
    if (this.#spare.length < this.#slabs.length * SLAB_SEGMENTS) return
    this.#spare = []
    for (const slab of this.#slabs.splice(0)) free(slab)
  }

  #addSlab(): void {
    // With the header of `malloc`, this is a whole number of huge pages.
    const slab = Buffer.allocUnsafeSlow((SLAB_SEGMENTS + 1) * SEGMENT_BYTES - PAGE_BYTES)
    this.#slabs.push(slab)
    const start = alignedStart(slab, this.#samplePath)
    for (let at = SLAB_SEGMENTS - 1; at >= 0; at--)
      this.#spare.push(slab.subarray(start + at * SEGMENT_BYTES, start + (at + 1) * SEGMENT_BYTES))
  }
}

/** Opens a file for reads or writes that bypass the page cache. Returns undefined if that is not possible. */
export function openDirect(path: string, flags: number): number | undefined {
  if (constants.O_DIRECT === undefined) return undefined
  try {
    return openSync(path, flags | constants.O_DIRECT)
  } catch {
    return undefined
  }
}

/**
 * JavaScript cannot see addresses, so this tries offsets until the system accepts a direct read. A wrong result only costs time, because
 * `pack-writer.ts` then writes through the cache.
 */
function alignedStart(slab: Uint8Array, samplePath: string): number {
  const file = openDirect(samplePath, constants.O_RDONLY)
  if (file === undefined) return 0
  const isMisaligned = (start: number): boolean => {
    try {
      readSync(file, slab, start, PAGE_BYTES, 0)
      return false
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'EINVAL'
    }
  }
  let start = PAGE_BYTES - MALLOC_ALIGNMENT_BYTES
  while (start > 0 && isMisaligned(start)) start -= MALLOC_ALIGNMENT_BYTES
  closeSync(file)
  return start
}
