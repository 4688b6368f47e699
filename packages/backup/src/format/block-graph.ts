/**
 * An in-memory graph of all blocks in a target (a backup folder or bucket) and their links. It is stored in typed
 * arrays, and takes about 80 bytes per block and 4 bytes per link.
 *
 * A node of the graph stands for a multihash together with a codec, and is identified by a number. The same bytes have
 * links when read as DAG-PB but none when read as raw bytes, so these are two different nodes. The CID version is
 * ignored. A node exists as soon as anything refers to it, even if its block is not stored.
 *
 * No file records that a DAG is complete. Completeness is derived from the CAR files that exist, so the result is still
 * correct after an interrupted backup or the loss of a file.
 */

import { randomInt } from 'node:crypto'
import { ByteReader } from '@quorate/base'
import { DAG_PB, IDENTITY, isLeafCodec } from '@quorate/ipfs/blocks'
import { CID } from 'multiformats/cid'
import type { IndexEntry } from './block-index.ts'

/** The number that means "no node" or "no CAR file". */
export const NONE = -1
/** The codec value that stands for every codec whose blocks have no links. */
const LEAF = -1
const UNREADABLE = -1

/** The position of each field within a node's record in `#nodes`. `FIELDS` is the length of a record. */
const [CID_END, HASH, CODEC, CAR, OFFSET, LENGTH, FIRST_LINK, LINK_COUNT, FIELDS] = [0, 1, 2, 3, 4, 5, 6, 7, 8]

export interface Location {
  /** The CAR file, as an index into `BlockGraph.cars`. */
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
  /**
   * A hash table with linear probing, kept at most half full. Each slot contains a node number plus 1, or 0 if it is
   * empty. Nodes with the same multihash start probing at the same slot.
   */
  #slots = new Int32Array(2048)
  /**
   * Random seed of the hash function. The author of a DAG chooses its links, and must not be able to predict which
   * links collide in the hash table.
   */
  readonly #seed = randomInt(2 ** 31)
  /** The additional locations of blocks that are stored in more than one file, by node. */
  readonly #copies = new Map<number, Location[]>()

  /** The number of nodes. Nodes are numbered from 0 to `size - 1`. */
  get size(): number {
    return this.#size
  }

  /** Returns the node for a binary CID, and adds the node if it does not exist yet. */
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

  /**
   * Records where a block is stored. If the block already has a location, the new location is recorded as an additional
   * copy.
   */
  add(car: number, { cid, offset, length, links }: IndexEntry): void {
    const node = this.node(cid)
    if (this.#get(node, CAR) !== NONE) {
      this.#copies.getOrInsertComputed(node, () => []).push({ car, offset, length })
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

  /** True if the node's codec cannot contain links. */
  isLeaf(node: number): boolean {
    return this.#get(node, CODEC) === LEAF
  }

  /**
   * Returns the node under which the preferred copy of this node's block is stored, or `NONE` if the block is not
   * stored. The result can differ from `node`, because a leaf can use the same bytes stored under any codec.
   */
  storedNode(node: number): number {
    return this.#storedNodes(node)[0] ?? NONE
  }

  /**
   * Returns every location of the node's block, in the order of `cars`. The list is empty if the block is not stored.
   */
  locations(node: number): Location[] {
    const locations: Location[] = []
    for (const stored of this.#storedNodes(node)) {
      const [car, offset, length] = [this.#get(stored, CAR), this.#get(stored, OFFSET), this.#get(stored, LENGTH)]
      locations.push({ car, offset, length })
      for (const copy of this.#copies.get(stored) ?? []) locations.push(copy)
    }
    return locations.length > 1 ? locations.sort((a, b) => a.car - b.car) : locations
  }

  #storedNodes(node: number): number[] {
    if (!this.isLeaf(node)) return this.#get(node, CAR) === NONE ? [] : [node]
    const storedNodes: number[] = []
    const hash = this.#get(node, HASH)
    const mask = this.#slots.length - 1
    for (let slot = hash & mask; this.#slots[slot] !== 0; slot = (slot + 1) & mask) {
      const other = this.#slots[slot]! - 1
      if (this.#get(other, HASH) !== hash || this.#get(other, CAR) === NONE) continue
      const cid = other === node ? undefined : this.#cids.subarray(this.#cidStart(node), this.#get(node, CID_END))
      if (cid === undefined || this.#hasMultihash(other, cid, multihashStart(cid, 0))) storedNodes.push(other)
    }
    return storedNodes.length > 1
      ? storedNodes.sort((a, b) => this.#get(a, CAR) - this.#get(b, CAR) || a - b)
      : storedNodes
  }

  /**
   * Returns the nodes that this node links to. Returns undefined if the block is not stored or its links cannot be
   * read.
   */
  links(node: number): Int32Array | undefined {
    const count = this.#get(node, LINK_COUNT)
    if ((this.#get(node, CAR) === NONE && this.storedNode(node) === NONE) || count === UNREADABLE) return undefined
    const first = this.#get(node, FIRST_LINK)
    return count === 0 ? NO_LINKS : this.#links.subarray(first, first + count)
  }

  /**
   * Returns a function that checks a DAG for completeness. Given a root, the function returns the first node whose
   * block is missing or whose links are unreadable, or `NONE` if the DAG is complete. Results are cached, so all calls
   * together visit each node once. No block may be added to the graph afterwards.
   *
   * @param isLost - returns true for a stored block that must be treated as missing
   */
  gapFinder(isLost: (node: number) => boolean = () => false): (root: number) => number {
    return this.finder((node) => this.links(node) === undefined || isLost(node))
  }

  /**
   * Returns a function that walks the DAG below a root and returns the first node for which `isFound` is true, or
   * `NONE`. Results are cached across calls, so each node is visited once.
   */
  finder(isFound: (node: number) => boolean): (root: number) => number {
    /**
     * The cached result for each node plus 2, or 0 if the node has not been visited. While a node is being visited its
     * result is `NONE`, so that the walk terminates even if a forged index contains a cycle.
     */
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

/**
 * Returns the offset of the multihash in the binary CID that begins at `start`. A CIDv0 is just a SHA-256 multihash. In
 * a CIDv1, the version and the codec come first.
 */
function multihashStart(bytes: Uint8Array, start: number): number {
  if (bytes[start] === 0x12) return start
  let at = start + 1
  while (bytes[at]! >= 0x80) at++
  return at + 1
}

/**
 * Returns the multihash of a binary CID as a map key. All CIDs of a block have the same key, whatever their version or
 * codec.
 */
export const multihashKey = (cid: Uint8Array): string =>
  Buffer.from(cid.buffer, cid.byteOffset, cid.length).toString('latin1', multihashStart(cid, 0))

export const isIdentity = (cid: Uint8Array): boolean => cid[multihashStart(cid, 0)] === IDENTITY

function codecOf(cid: Uint8Array): number {
  if (cid[0] === 0x12) return DAG_PB
  const code = cid[1]! < 0x80 ? cid[1]! : new ByteReader(cid.subarray(1)).varint()
  return isLeafCodec({ code }) ? LEAF : Math.min(code, 2 ** 31 - 1)
}

/**
 * Returns `array` if it has at least `length` elements, and otherwise a longer copy. The unused part of the copy takes
 * no physical memory until it is written.
 */
export function withRoom<T extends Int32Array | Uint8Array>(array: T, length: number): T {
  if (length <= array.length) return array
  const longer = new (array.constructor as new (length: number) => T)(Math.max(length, array.length * 2))
  longer.set(array)
  return longer
}
