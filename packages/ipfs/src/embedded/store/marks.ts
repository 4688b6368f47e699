/**
 * The blocks that one pass of a collection keeps. A pass decides only about the blocks in its range, which is all of them unless the disk is too full
 * for their marks. Created by `garbage.ts`.
 */

import { fingerprintOf, type SpillingSet } from './spilling-set.ts'

/** A part of [0, 1), into which the fingerprints of blocks fall evenly. */
export interface Range {
  readonly start: number
  readonly width: number
}

/** The marks of the range fit neither into memory nor on the disk. */
export class NoRoomForMarksError extends Error {
  override readonly name = 'NoRoomForMarksError'
}

export class Marks {
  readonly #set: SpillingSet
  readonly #salt: string
  readonly #range: Range
  #failure: { readonly error: unknown } | undefined

  /** @param salt - the same for all passes of a collection, so that their ranges cover each block */
  constructor(set: SpillingSet, salt: string, range: Range) {
    this.#set = set
    this.#salt = salt
    this.#range = range
  }

  /** Never throws, because uploads and reads call it. A failure ends the pass before its next deletion. @param key - the `blockKey` */
  add(key: string): void {
    if (this.#failure !== undefined) return
    const fingerprint = fingerprintOf(this.#salt, key)
    try {
      if (this.#isInRange(fingerprint) && this.#set.add(fingerprint) === 'no-room')
        throw new NoRoomForMarksError('the disk has no room for the marks of a collection')
    } catch (error) {
      this.#failure = { error }
    }
  }

  /** @throws if a mark was lost */
  assertComplete(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /** True only for a block in the range that was not marked. @throws if a mark was lost */
  isUnmarked(key: string): boolean {
    this.assertComplete()
    const fingerprint = fingerprintOf(this.#salt, key)
    return this.#isInRange(fingerprint) && !this.#set.has(fingerprint)
  }

  /** Uses another word than the one that selects the page. */
  #isInRange(fingerprint: Uint32Array): boolean {
    const offset = fingerprint[1]! / 2 ** 32 - this.#range.start
    return offset >= 0 && offset < this.#range.width
  }
}
