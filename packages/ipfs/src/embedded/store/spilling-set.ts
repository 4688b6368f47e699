/**
 * A set of fingerprints (128-bit hashes) that uses a fixed amount of memory and spills to disk beyond that. A garbage
 * collection uses one set for its marks and one for the visited DAG nodes.
 *
 * The set is a list of hash tables, called levels. The first two levels are in memory. Each further level is a file,
 * four times as large as the level before. A fingerprint maps to one page in each level, and is appended to the first
 * of these pages that is not full. Entries are therefore never moved, and a membership test can stop at the first page
 * that is not full.
 *
 * The length and the CRC-32 of each page stay in memory, which takes 5 bytes per 255 elements. If the disk loses or
 * changes a page, the result is therefore an error and never a wrong answer. All methods are synchronous, because
 * garbage collection must check and delete a block in one step.
 */

import { hash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import type { Scratch, ScratchFile } from './scratch.ts'

const WORDS = 4
const SLOT_BYTES = WORDS * 4
/** Slots in a page on disk. With one extra unused slot, a page is 4,096 bytes, the page size of the file system. */
const PAGE_SLOTS = 255
/**
 * Slots per page in the two in-memory levels. Smaller pages are faster to scan, but they begin to overflow into the
 * next level sooner.
 */
const MEMORY_PAGE_SLOTS = [7, 127]
const GROWTH = 4
/** The first level is this many times smaller than the second, so that a small set needs little memory. */
const SMALL_LEVEL = 32

const fingerprint = new Uint32Array(WORDS)
const fingerprintBytes = Buffer.from(fingerprint.buffer)
const pageRead = new Uint32Array(PAGE_SLOTS * WORDS)

/**
 * Computes the fingerprint of a text: the first half of its salted SHA-256. The returned array is overwritten by the
 * next call.
 *
 * @param salt - a random string of fixed length. It prevents the author of a DAG from choosing blocks that all map to
 *   one page.
 */
export function fingerprintOf(salt: string, text: string): Uint32Array {
  fingerprintBytes.write(hash('sha256', salt + text, 'binary'), 'latin1')
  return fingerprint
}

const pageBytesOf = (slots: number): number => (slots + 1) * SLOT_BYTES

interface Level {
  readonly pageSlots: number
  readonly counts: Uint8Array
  readonly checksums: Uint32Array
  readonly slots: Uint32Array | ScratchFile
}

export class SpillingSet {
  readonly #scratch: Scratch
  readonly #memoryBytes: number
  readonly #levels: Level[] = []

  /** @param memoryBytes - the size of the larger of the two in-memory levels */
  constructor(scratch: Scratch, memoryBytes: number) {
    this.#scratch = scratch
    this.#memoryBytes = memoryBytes
  }

  /** @throws if the disk fails */
  has(element: Uint32Array): boolean {
    return this.#find(element) === 'present'
  }

  /** @throws if the disk fails */
  add(element: Uint32Array): 'added' | 'present' | 'no-room' {
    const found = this.#find(element)
    if (found === 'present') return found
    const level = found ?? this.#addLevel()
    if (level === undefined) return 'no-room'
    const { counts, checksums, slots } = level
    const page = element[0]! % counts.length
    const offset = page * pageBytesOf(level.pageSlots) + counts[page]! * SLOT_BYTES
    if (slots instanceof Uint32Array) slots.set(element, offset / 4)
    else {
      const bytes = new Uint8Array(element.buffer, element.byteOffset, SLOT_BYTES)
      if (!slots.write(bytes, offset)) return 'no-room'
      checksums[page] = crc32(bytes, checksums[page])
    }
    counts[page]!++
    return 'added'
  }

  clear(): void {
    for (const { counts, checksums } of this.#levels) {
      counts.fill(0)
      checksums.fill(0)
    }
  }

  /**
   * Returns `present` if the set contains the element. Otherwise returns the first level with room for it, or undefined
   * if no level has room.
   */
  #find(element: Uint32Array): 'present' | Level | undefined {
    const first = element[0]!
    for (const level of this.#levels) {
      const page = first % level.counts.length
      const count = level.counts[page]!
      if (count === 0) return level
      const offset = page * pageBytesOf(level.pageSlots)
      let words: Uint32Array = pageRead
      let start = 0
      if (level.slots instanceof Uint32Array) {
        words = level.slots
        start = offset / 4
      } else level.slots.read(new Uint8Array(pageRead.buffer, 0, count * SLOT_BYTES), offset, level.checksums[page]!)
      for (let at = start, end = start + count * WORDS; at < end; at += WORDS) {
        if (words[at] !== first) continue
        if (words[at + 1] === element[1] && words[at + 2] === element[2] && words[at + 3] === element[3])
          return 'present'
      }
      if (count < level.pageSlots) return level
    }
    return undefined
  }

  #addLevel(): Level | undefined {
    const depth = this.#levels.length
    const wanted = this.#memoryBytes * (depth === 0 ? 1 / SMALL_LEVEL : GROWTH ** (depth - 1))
    const pageSlots = Math.min(MEMORY_PAGE_SLOTS[depth] ?? PAGE_SLOTS, Math.ceil(wanted / SLOT_BYTES))
    const pages = Math.ceil(wanted / pageBytesOf(pageSlots))
    const bytes = pages * pageBytesOf(pageSlots)
    const slots = depth < MEMORY_PAGE_SLOTS.length ? this.#scratch.allocate(bytes) : this.#scratch.create(bytes)
    if (slots === undefined) return undefined
    this.#levels.push({ pageSlots, counts: new Uint8Array(pages), checksums: new Uint32Array(pages), slots })
    return this.#levels.at(-1)
  }
}
