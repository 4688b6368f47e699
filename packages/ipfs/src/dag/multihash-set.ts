/**
 * Compact sets that use 16 bytes for each element, outside the JavaScript heap. A `Set` of strings would need about 100
 * bytes for each element, and is limited to 2^24 entries.
 *
 * There are two kinds. `MultihashSet` contains blocks, for garbage collection. `NodeSet` contains DAG nodes, for
 * walking a DAG. A node is a block together with a codec: the same block has links when it is read as DAG-PB, but none
 * when it is read as raw bytes. A walk that treated those two nodes as one would miss the linked blocks.
 *
 * Each element is stored as a fingerprint: the first half of the SHA-256 hash of its multihash (for a node, of its
 * CID). Using a part of the element's own digest would be unsafe. An attacker can create links with any digest, and
 * could make one collide with another user's block.
 */

import { hash as hashAtOnce } from 'node:crypto'
import { freeBytes, mappedBuffer } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { DAG_PB } from './cids.ts'

const WORDS = 4
/**
 * The initial capacity. It is small because each pin and each upload has its own set, and most of those sets stay
 * small.
 */
const INITIAL_SLOTS = 4

class FingerprintSet {
  #slots: Uint32Array
  #count = 0

  constructor() {
    this.#slots = new Uint32Array(INITIAL_SLOTS * WORDS)
  }

  get size(): number {
    return this.#count
  }

  /** Adds an element. Returns false if it was already in the set. */
  addBytes(bytes: Uint8Array): boolean {
    const fingerprint = fingerprintOf(bytes)
    const at = find(this.#slots, fingerprint)
    if (at < 0) return false
    this.#slots.set(fingerprint, at)
    this.#count++
    if (this.#count * WORDS * 4 > this.#slots.length * 3) this.#grow()
    return true
  }

  hasBytes(bytes: Uint8Array): boolean {
    return find(this.#slots, fingerprintOf(bytes)) < 0
  }

  /** Empties the set, and frees its memory without waiting for the garbage collector. */
  clear(): void {
    this.#replace(new Uint32Array(INITIAL_SLOTS * WORDS))
    this.#count = 0
  }

  #grow(): void {
    const old = this.#slots
    const slots = new Uint32Array(mappedBuffer(old.byteLength * 2), 0, old.length * 2)
    for (let i = 0; i < old.length; i += WORDS) {
      if (isEmpty(old, i)) continue
      for (let word = 0; word < WORDS; word++) scratch[word] = old[i + word]!
      slots.set(scratch, find(slots, scratch))
    }
    this.#replace(slots)
  }

  #replace(slots: Uint32Array): void {
    // The tiny first table is skipped, because V8 would have to create its buffer first.
    if (this.#slots.length > INITIAL_SLOTS * WORDS) freeBytes(new Uint8Array(this.#slots.buffer))
    this.#slots = slots
  }
}

/** A set of blocks, identified by their multihash. */
export class MultihashSet extends FingerprintSet {
  /** Adds a block. Returns false if it was already in the set. */
  add(cid: CID): boolean {
    return this.addBytes(cid.multihash.bytes)
  }

  has(cid: CID): boolean {
    return this.hasBytes(cid.multihash.bytes)
  }
}

/** A set of DAG nodes, identified by codec and multihash. The CID version is ignored. */
export class NodeSet extends FingerprintSet {
  /** Adds a node. Returns false if it was already in the set. */
  add(cid: CID): boolean {
    return this.addBytes(nodeBytes(cid))
  }

  has(cid: CID): boolean {
    return this.hasBytes(nodeBytes(cid))
  }
}

/** Returns the bytes of a CID in its version 1 form. The result may be overwritten by the next call. */
function nodeBytes({ version, bytes }: CID): Uint8Array {
  if (version === 1) return bytes
  if (bytes.length !== version1.length - 2) return Uint8Array.of(1, DAG_PB, ...bytes)
  version1.set(bytes, 2)
  return version1
}

/**
 * Scratch buffers that are reused for every element, because allocating them would cost more than the hashing.
 * `version1` has room for a version 0 CID, which has 34 bytes.
 */
const version1 = Uint8Array.of(1, DAG_PB, ...new Uint8Array(34))
const scratch = new Uint32Array(WORDS)
const scratchBytes = Buffer.from(scratch.buffer)

/** Computes the fingerprint of an element. The result is overwritten by the next call. */
function fingerprintOf(bytes: Uint8Array): Uint32Array {
  scratchBytes.write(hashAtOnce('sha256', bytes, 'binary'), 'latin1')
  return scratch
}

/**
 * Whether a slot is empty, which is marked by four zero words. Finding an input whose fingerprint is all zeros is
 * infeasible.
 */
function isEmpty(slots: Uint32Array, at: number): boolean {
  return slots[at] === 0 && slots[at + 1] === 0 && slots[at + 2] === 0 && slots[at + 3] === 0
}

/**
 * Returns the offset of the free slot for a fingerprint, or -1 if the set already contains it. The linear probing
 * always terminates, because at least a quarter of the slots are empty.
 */
function find(slots: Uint32Array, fingerprint: Uint32Array): number {
  const slotCount = slots.length / WORDS
  let slot = (fingerprint[0] as number) & (slotCount - 1)
  for (;;) {
    const at = slot * WORDS
    if (isEmpty(slots, at)) return at
    if (
      slots[at] === fingerprint[0] &&
      slots[at + 1] === fingerprint[1] &&
      slots[at + 2] === fingerprint[2] &&
      slots[at + 3] === fingerprint[3]
    ) {
      return -1
    }
    slot = (slot + 1) & (slotCount - 1)
  }
}
