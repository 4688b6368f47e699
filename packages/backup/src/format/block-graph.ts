/**
 * All blocks of a target with their links, in typed arrays: about 80 bytes for each block, and 4 for each link.
 *
 * A node is a multihash with a codec, and is known by a number. The same bytes have links as DAG-PB and none as raw bytes, so these are two nodes. The
 * version of a CID makes no difference. A node exists as soon as anything refers to it, also if its block is not stored.
 *
 * No file says that a DAG is complete. This follows from the CAR files that exist, so it is also right after an interruption or the loss of a file.
 */

import { randomInt } from 'node:crypto'
import { ByteReader } from '@quorate/base'
import { DAG_PB, IDENTITY, isLeafCodec } from '@quorate/ipfs/blocks'
import { CID } from 'multiformats/cid'
import type { IndexEntry } from './block-index.ts'

/** In place of a node or a file. */
export const NONE = -1
/** In place of all codecs without links. */
const LEAF = -1
const UNREADABLE = -1

/** The fields of a node in `#nodes`. */
const [CID_END, HASH, CODEC, CAR, OFFSET, LENGTH, FIRST_LINK, LINK_COUNT, FIELDS] = [0, 1, 2, 3, 4, 5, 6, 7, 8]

export interface Location {
  /** A position in `BlockGraph.cars`. */
  readonly car: number
  readonly offset: number
  readonly length: number
}

export class BlockGraph {
  /** The paths of the CAR files. */
  readonly cars: string[] = []
  #size = 0
  #nodes = new Int32Array(1024 * FIELDS)
  #cids = new Uint8Array(64 * 1024)
  #cidBytes = 0
  #links = new Int32Array(1024)
  #linkCount = 0
  /** A hash table of node + 1, at most half full. Nodes with the same multihash begin their search at the same slot. */
  #slots = new Int32Array(2048)
  /** The author of a DAG chooses its links, and must not know which of them collide. */
  readonly #seed = randomInt(2 ** 31)
  /** Only for blocks that are in several files. */
  readonly #copies = new Map<number, Location[]>()

  /** The nodes are the numbers below this one. */
  get size(): number {
    return this.#size
  }

  /** Finds or adds the node of a binary CID. */
  node(cid: Uint8Array): number {
    const start = multihashStart(cid, 0)
    const codec = codecOf(cid)
    let hash = this.#seed
    for (let at = start; at < cid.length; at++) {
      hash = Math.imul(hash ^ cid[at]!, 0x5bd1e995)
      hash ^= hash >>> 15
    }
    const mask = this.#slots.length - 1
    let slot = hash & mask
    for (; this.#slots[slot] !== 0; slot = (slot + 1) & mask) {
      const node = this.#slots[slot]! - 1
      if (this.#get(node, HASH) === hash && this.#get(node, CODEC) === codec && this.#hasMultihash(node, cid, start))
        return node
    }
    const node = this.#size++
    this.#cids = withRoom(this.#cids, this.#cidBytes + cid.length)
    this.#cids.set(cid, this.#cidBytes)
    this.#cidBytes += cid.length
    if (this.#cidBytes >= 2 ** 31) throw new RangeError(`a target cannot have more than ${node} blocks`)
    this.#nodes = withRoom(this.#nodes, this.#size * FIELDS)
    this.#set(node, CID_END, this.#cidBytes)
    this.#set(node, HASH, hash)
    this.#set(node, CODEC, codec)
    this.#set(node, CAR, NONE)
    this.#slots[slot] = node + 1
    if (this.#size * 2 > this.#slots.length) this.#growTable()
    return node
  }

  /** Records a stored block. If it has a location already, this one is a further copy. */
  add(car: number, { cid, offset, length, links }: IndexEntry): void {
    const node = this.node(cid)
    if (this.#get(node, CAR) !== NONE) {
      const copies = this.#copies.get(node) ?? []
      copies.push({ car, offset, length })
      this.#copies.set(node, copies)
      return
    }
    this.#set(node, CAR, car)
    this.#set(node, OFFSET, offset)
    this.#set(node, LENGTH, length)
    this.#set(node, FIRST_LINK, this.#linkCount)
    this.#set(node, LINK_COUNT, links?.length ?? UNREADABLE)
    this.#links = withRoom(this.#links, this.#linkCount + (links?.length ?? 0))
    for (const link of links ?? []) this.#links[this.#linkCount++] = this.node(link)
  }

  cid(node: number): CID {
    return CID.decode(this.cidBytes(node))
  }

  cidBytes(node: number): Uint8Array {
    return this.#cids.subarray(this.#cidStart(node), this.#get(node, CID_END))
  }

  /** True if the codec has no links. */
  isLeaf(node: number): boolean {
    return this.#get(node, CODEC) === LEAF
  }

  /** The node under which the best copy of the block is stored, or `NONE`. A node without links can use the same bytes under any codec. */
  holder(node: number): number {
    return this.#holders(node)[0] ?? NONE
  }

  /** Where the block is, in the order of `cars`. Empty if it is not stored. */
  locations(node: number): Location[] {
    const locations: Location[] = []
    for (const holder of this.#holders(node)) {
      const [car, offset, length] = [this.#get(holder, CAR), this.#get(holder, OFFSET), this.#get(holder, LENGTH)]
      locations.push({ car, offset, length })
      for (const copy of this.#copies.get(holder) ?? []) locations.push(copy)
    }
    return locations.length > 1 ? locations.sort((a, b) => a.car - b.car) : locations
  }

  #holders(node: number): number[] {
    if (!this.isLeaf(node)) return this.#get(node, CAR) === NONE ? [] : [node]
    const holders: number[] = []
    const hash = this.#get(node, HASH)
    const mask = this.#slots.length - 1
    for (let slot = hash & mask; this.#slots[slot] !== 0; slot = (slot + 1) & mask) {
      const other = this.#slots[slot]! - 1
      if (this.#get(other, HASH) !== hash || this.#get(other, CAR) === NONE) continue
      const cid = other === node ? undefined : this.#cids.subarray(this.#cidStart(node), this.#get(node, CID_END))
      if (cid === undefined || this.#hasMultihash(other, cid, multihashStart(cid, 0))) holders.push(other)
    }
    return holders.length > 1 ? holders.sort((a, b) => this.#get(a, CAR) - this.#get(b, CAR) || a - b) : holders
  }

  /** Undefined if the block is not stored, or its links cannot be read. */
  links(node: number): Int32Array | undefined {
    const count = this.#get(node, LINK_COUNT)
    if ((this.#get(node, CAR) === NONE && this.holder(node) === NONE) || count === UNREADABLE) return undefined
    const first = this.#get(node, FIRST_LINK)
    return count === 0 ? NO_LINKS : this.#links.subarray(first, first + count)
  }

  /**
   * Returns a function that finds the first node of a DAG whose block or links are lacking, or `NONE` if the DAG is complete. All its calls together visit
   * each node once. No block may be added afterwards.
   *
   * @param isLost - whether a stored block counts as lacking
   */
  gapFinder(isLost: (node: number) => boolean = () => false): (root: number) => number {
    return this.finder((node) => this.links(node) === undefined || isLost(node))
  }

  /** The same for the first node that passes a test. */
  finder(isFound: (node: number) => boolean): (root: number) => number {
    /** The gap + 2, or 0 before the visit. A node counts as complete during its visit, so that a forged cycle ends. */
    let gaps = new Int32Array(this.#size)
    return (root) => {
      gaps = withRoom(gaps, this.#size)
      const path: number[] = []
      const positions: number[] = []
      for (let next = root; ; ) {
        if (gaps[next] === 0) {
          gaps[next] = (isFound(next) ? next : NONE) + 2
          path.push(next)
          positions.push(0)
        }
        const gap = gaps[next]! - 2
        if (gap !== NONE) {
          for (const node of path) gaps[node] = gap + 2
          return gap
        }
        while (path.length > 0 && positions.at(-1)! >= this.#get(path.at(-1)!, LINK_COUNT)) {
          path.pop()
          positions.pop()
        }
        if (path.length === 0) return NONE
        next = this.#links[this.#get(path.at(-1)!, FIRST_LINK) + positions[path.length - 1]!++]!
      }
    }
  }

  #get(node: number, field: number): number {
    return this.#nodes[node * FIELDS + field]!
  }

  #set(node: number, field: number, value: number): void {
    this.#nodes[node * FIELDS + field] = value
  }

  #cidStart(node: number): number {
    return node === 0 ? 0 : this.#get(node - 1, CID_END)
  }

  #hasMultihash(node: number, cid: Uint8Array, start: number): boolean {
    const own = multihashStart(this.#cids, this.#cidStart(node)) - start
    if (this.#get(node, CID_END) - own !== cid.length) return false
    for (let at = start; at < cid.length; at++) if (this.#cids[own + at] !== cid[at]) return false
    return true
  }

  #growTable(): void {
    this.#slots = new Int32Array(this.#slots.length * 2)
    const mask = this.#slots.length - 1
    for (let node = 0; node < this.#size; node++) {
      let slot = this.#get(node, HASH) & mask
      while (this.#slots[slot] !== 0) slot = (slot + 1) & mask
      this.#slots[slot] = node + 1
    }
  }
}

const NO_LINKS = new Int32Array(0)

/** A CID of version 0 is a multihash of SHA-256. One of version 1 begins with the version and the codec. */
function multihashStart(bytes: Uint8Array, start: number): number {
  if (bytes[start] === 0x12) return start
  let at = start + 1
  while (bytes[at]! >= 0x80) at++
  return at + 1
}

/** The same for all CIDs of a block. */
export const multihashKey = (cid: Uint8Array): string =>
  Buffer.from(cid.buffer, cid.byteOffset, cid.length).toString('latin1', multihashStart(cid, 0))

export const isIdentity = (cid: Uint8Array): boolean => cid[multihashStart(cid, 0)] === IDENTITY

function codecOf(cid: Uint8Array): number {
  if (cid[0] === 0x12) return DAG_PB
  const code = cid[1]! < 0x80 ? cid[1]! : new ByteReader(cid.subarray(1)).varint()
  return isLeafCodec({ code }) ? LEAF : Math.min(code, 2 ** 31 - 1)
}

/** The same array, or a longer copy. The unused part takes no memory until it is written. */
export function withRoom<T extends Int32Array | Uint8Array>(array: T, length: number): T {
  if (length <= array.length) return array
  const longer = new (array.constructor as new (length: number) => T)(Math.max(length, array.length * 2))
  longer.set(array)
  return longer
}
