/**
 * Sets that need 16 bytes for each element, outside the JavaScript heap. A `Set` of strings needs about 100 bytes for each, and is limited
 * to 2^24 entries.
 *
 * There are two kinds. `MultihashSet` contains blocks, for garbage collection. `NodeSet` contains DAG nodes, for the walk of a DAG. A node
 * is a block with a codec: the same block has links as DAG-PB but none as raw bytes. If a walk confused the two, it would miss the blocks
 * below.
 *
 * An element is stored as the first half of the SHA-256 of its multihash. A part of its own digest would be unsafe, because an attacker can
 * create links with any digest, and one of them could then pass for the block of another user.
 */

import { hash as hashAtOnce } from 'node:crypto'
import type { CID } from 'multiformats/cid'
import { DAG_PB } from './cids.ts'

const WORDS = 4
/** Few, because each pin and each upload has a set, and most of them stay small. */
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

  /** Returns false if it was already in the set. */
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

  #grow(): void {
    const old = this.#slots
    const slots = new Uint32Array(old.length * 2)
    for (let i = 0; i < old.length; i += WORDS) {
      if (isEmpty(old, i)) continue
      for (let word = 0; word < WORDS; word++) scratch[word] = old[i + word]!
      slots.set(scratch, find(slots, scratch))
    }
    this.#slots = slots
  }
}

/** Blocks, by multihash. */
export class MultihashSet extends FingerprintSet {
  /** Returns false if it was already in the set. */
  add(cid: CID): boolean {
    return this.addBytes(cid.multihash.bytes)
  }

  has(cid: CID): boolean {
    return this.hasBytes(cid.multihash.bytes)
  }
}

/** Nodes, identified by codec and multihash. The CID version is ignored. */
export class NodeSet extends FingerprintSet {
  /** Returns false if it was already in the set. */
  add(cid: CID): boolean {
    return this.addBytes(nodeBytes(cid))
  }

  has(cid: CID): boolean {
    return this.hasBytes(nodeBytes(cid))
  }
}

/** The bytes of the CID in version 1. */
function nodeBytes({ version, bytes }: CID): Uint8Array {
  if (version === 1) return bytes
  if (bytes.length !== version1.length - 2) return Uint8Array.of(1, DAG_PB, ...bytes)
  version1.set(bytes, 2)
  return version1
}

/** These are used again for each element, because allocating them costs more than the hash. A valid CID of version 0 has 34 bytes. */
const version1 = Uint8Array.of(1, DAG_PB, ...new Uint8Array(34))
const scratch = new Uint32Array(WORDS)
const scratchBytes = Buffer.from(scratch.buffer)

/** The result is valid until the next call. */
function fingerprintOf(bytes: Uint8Array): Uint32Array {
  scratchBytes.write(hashAtOnce('sha256', bytes, 'binary'), 'latin1')
  return scratch
}

/** Four zero words mark an empty slot. Finding input with this hash is infeasible. */
function isEmpty(slots: Uint32Array, at: number): boolean {
  return slots[at] === 0 && slots[at + 1] === 0 && slots[at + 2] === 0 && slots[at + 3] === 0
}

/** Returns the slot for a new element, or -1 if it already exists. Linear probing ends, because at least a quarter of the slots is empty. */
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
