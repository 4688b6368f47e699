/**
 * The set of blocks that one pass of a garbage collection must keep. A pass only handles the blocks in its range of
 * hashes. That range covers all blocks, unless the disk is too full to store all marks. Created by `garbage.ts`.
 */

import { fingerprintOf, type SpillingSet } from './spilling-set.ts'

/**
 * A subrange of [0, 1). The fingerprint (salted hash) of each block maps to a point in [0, 1), with a uniform
 * distribution.
 */
export interface Range {
  readonly start: number
  readonly width: number
}

/** Thrown when the marks of a pass fit neither in memory nor on disk. */
export class NoRoomForMarksError extends Error {
  override readonly name = 'NoRoomForMarksError'
}

export class Marks {
  readonly #set: SpillingSet
  readonly #salt: string
  readonly #range: Range
  #failure: { readonly error: unknown } | undefined

  /** @param salt - must be the same for all passes of a collection, so that their ranges together cover every block */
  constructor(set: SpillingSet, salt: string, range: Range) {
    this.#set = set
    this.#salt = salt
    this.#range = range
  }

  /**
   * Marks a block. It never throws, because uploads and reads call it. If the mark cannot be stored, the pass fails
   * before its next deletion instead.
   *
   * @param key - the `blockKey` of the block
   */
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

  /** @throws if an earlier `add` failed to store its mark */
  assertComplete(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /**
   * Returns true if the block is in the range of this pass and is not marked.
   *
   * @throws if an earlier `add` failed to store its mark
   */
  isUnmarked(key: string): boolean {
    this.assertComplete()
    const fingerprint = fingerprintOf(this.#salt, key)
    return this.#isInRange(fingerprint) && !this.#set.has(fingerprint)
  }

  /**
   * Whether a block belongs to this pass. It uses the second 32-bit word of the fingerprint, because `SpillingSet` uses
   * the first word to select a page.
   */
  #isInRange(fingerprint: Uint32Array): boolean {
    const offset = fingerprint[1]! / 2 ** 32 - this.#range.start
    return offset >= 0 && offset < this.#range.width
  }
}
