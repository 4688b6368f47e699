/**
 * Notes the links of blocks while they arrive, in any order. That shows whether they form a complete DAG, without
 * reading any of them again. A caller that gets no proof here must walk the DAG.
 */

import { orUndefined } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { packCid } from './cids.ts'
import { isPlainLeaf, packedLinksOf } from './links.ts'

/** A longer CID contains its block, which never arrives. */
const MAX_CID_BYTES = 80
/** The links of a larger block are left to the walk, which decodes them without stalling the thread. */
const MAX_DECODED_BYTES = 512 * 1024
const [ARRIVED, LINKED] = [1, 2]

export class OpenLinks {
  /** The flags of each node, by its exact CID. An entry takes about 100 bytes. */
  readonly #nodes = new Map<string, number>()
  /** The numbers of nodes that have only the flag `LINKED`, and of those that have only `ARRIVED`. */
  #missing = 0
  #roots = 0

  get size(): number {
    return this.#nodes.size
  }

  /**
   * Records a verified block and its links.
   *
   * @returns false if its links are unknown. This object proves nothing from then on, and must be dropped
   */
  add(cid: CID, bytes: Uint8Array, packedCid = packCid(cid)): boolean {
    const flags = this.#nodes.get(packedCid) ?? 0
    if (flags & ARRIVED) return true
    this.#nodes.set(packedCid, flags | ARRIVED)
    if (flags === LINKED) this.#missing--
    else this.#roots++
    if (packedCid.length > MAX_CID_BYTES) return false
    if (isPlainLeaf(cid, bytes)) return true
    // If a pin needs a malformed block, its walk reports the error.
    const links = bytes.length <= MAX_DECODED_BYTES ? orUndefined(() => packedLinksOf(cid, bytes)) : undefined
    return links?.every((link) => this.#link(link)) ?? false
  }

  #link(packedCid: string): boolean {
    const flags = this.#nodes.get(packedCid) ?? 0
    if (flags & LINKED) return true
    this.#nodes.set(packedCid, flags | LINKED)
    if (flags === ARRIVED) this.#roots--
    else this.#missing++
    return packedCid.length <= MAX_CID_BYTES
  }

  /** The CIDs of the blocks and of their links, in the encoding of `packCid`. */
  cids(): Iterable<string> {
    return this.#nodes.keys()
  }

  /** Whether every block below this root has arrived. */
  completes(root: CID): boolean {
    return this.#missing === 0 && this.#nodes.has(packCid(root))
  }

  /** Whether the blocks are exactly the DAG of this root. Links form no circle, so an only root reaches them all. */
  isDagOf(root: CID): boolean {
    return this.#missing === 0 && this.#roots === 1 && this.#nodes.get(packCid(root)) === ARRIVED
  }
}
