/**
 * A set of blocks whose memory does not grow with their number. It lists the blocks of an upload (`Hold` in
 * `garbage.ts`, and `CarBlocks` of the service) and of a pin whose size is being counted.
 *
 * Most sets are small, and stay in a `MultihashSet`. Further blocks go into a `SpillingSet`, which uses temporary
 * files. If the disk has no room for those, the blocks are kept in memory after all, so none is forgotten.
 */

import { randomBytes } from 'node:crypto'
import type { CID } from 'multiformats/cid'
import { multihashKey } from '../../dag/cids.ts'
import { MultihashSet } from '../../dag/multihash-set.ts'
import type { Scratch } from './scratch.ts'
import { fingerprintOf, SpillingSet } from './spilling-set.ts'

/** The memory of each of the two sets. Together they have room for about 200,000 blocks. */
const MEMORY_BYTES = 2 * 1024 * 1024
/** A `MultihashSet` uses 16 bytes for a block, and grows when it is three quarters full. */
const BYTES_PER_BLOCK = 22

export class LargeBlockSet implements Disposable {
  readonly #scratch: Scratch
  readonly #memoryBytes: number
  readonly #first = new MultihashSet()
  #rest: { readonly set: SpillingSet; readonly salt: string } | undefined
  #isDisposed = false

  /** @param scratch - provides the temporary files. The set disposes of it. */
  constructor(scratch: Scratch, memoryBytes = MEMORY_BYTES) {
    this.#scratch = scratch
    this.#memoryBytes = memoryBytes
  }

  /**
   * Adds a block. Returns false if it was already in the set, or if the set has been disposed of.
   *
   * @throws if the disk fails
   */
  add(cid: CID): boolean {
    return this.addBytes(cid.multihash.bytes)
  }

  /** Like `add`, for any bytes that identify an element. */
  addBytes(bytes: Uint8Array): boolean {
    if (this.#isDisposed) return false
    if (this.#first.size * BYTES_PER_BLOCK < this.#memoryBytes) return this.#first.addBytes(bytes)
    if (this.#first.hasBytes(bytes)) return false
    this.#rest ??= { set: new SpillingSet(this.#scratch, this.#memoryBytes), salt: randomBytes(8).toString('hex') }
    const outcome = this.#rest.set.add(fingerprintOf(this.#rest.salt, multihashKey(bytes)))
    return outcome === 'no-room' ? this.#first.addBytes(bytes) : outcome === 'added'
  }

  /** @throws if the disk fails */
  hasBytes(bytes: Uint8Array): boolean {
    if (this.#first.hasBytes(bytes)) return true
    return this.#rest?.set.has(fingerprintOf(this.#rest.salt, multihashKey(bytes))) === true
  }

  /** Empties the set permanently, and frees its memory and its files. */
  [Symbol.dispose](): void {
    this.#isDisposed = true
    this.#first.clear()
    if (this.#rest !== undefined) void this.#scratch[Symbol.asyncDispose]()
    this.#rest = undefined
  }
}
