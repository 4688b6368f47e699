/**
 * The key space of a Kademlia DHT: 256-bit keys and the distance between them. Pure functions.
 *
 * @see https://github.com/libp2p/specs/blob/master/kad-dht/README.md
 */

import { createHash } from 'node:crypto'

/** The key of a block or a peer: the SHA-256 of its multihash. */
export function keyOfMultihash(multihash: Uint8Array): Buffer {
  return createHash('sha256').update(multihash).digest()
}

/** The number of leading bits that two keys share. */
export function commonPrefixBits(a: Uint8Array, b: Uint8Array): number {
  for (let i = 0; i < a.length; i++) {
    const difference = (a[i] as number) ^ (b[i] as number)
    if (difference !== 0) return i * 8 + Math.clz32(difference) - 24
  }
  return a.length * 8
}

/** Returns the `count` items closest to `key`, closest first. */
export function closestTo<T extends { readonly key: Uint8Array }>(
  key: Uint8Array,
  items: readonly T[],
  count: number
): T[] {
  return items.toSorted((a, b) => compareDistance(key, a.key, b.key)).slice(0, count)
}

function compareDistance(key: Uint8Array, a: Uint8Array, b: Uint8Array): number {
  for (let i = 0; i < key.length; i++) {
    const difference = ((a[i] as number) ^ (key[i] as number)) - ((b[i] as number) ^ (key[i] as number))
    if (difference !== 0) return difference
  }
  return 0
}

/** Returns the key with one bit changed. Bit 0 is the first one. */
export function withBitFlipped(key: Uint8Array, bit: number): Buffer {
  const flipped = Buffer.from(key)
  flipped[bit >> 3] = (flipped[bit >> 3] as number) ^ (0x80 >> (bit & 7))
  return flipped
}

/** A region of 20 servers has about 9 bits in the public network. Hostile servers can feign more, and `multihashNear` doubles its work with each. */
export const MAX_REGION_BITS = 15

/**
 * Finds a multihash whose key begins with the first `bits` bits of `key`, in about 2^`bits` attempts. A lookup needs one, because DHT nodes
 * hash the requested multihash to get its key.
 */
export function multihashNear(key: Uint8Array, bits: number): Uint8Array {
  const multihash = Buffer.alloc(34)
  multihash[0] = 0x12
  multihash[1] = 32
  for (let i = 0; ; i++) {
    multihash.writeUInt32LE(i, 2)
    if (commonPrefixBits(keyOfMultihash(multihash), key) >= bits) return multihash
  }
}

/** The number of positions in the key space. */
export const POSITIONS = 2 ** 32

/** The first 32 bits of a key. */
export const positionOf = (key: Buffer): number => key.readUInt32BE(0)
