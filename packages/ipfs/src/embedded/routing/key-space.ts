/**
 * The key space of a Kademlia DHT: 256-bit keys and the distance between them. Pure functions.
 *
 * @see https://github.com/libp2p/specs/blob/master/kad-dht/README.md
 */

import { createHash } from 'node:crypto'

/** Returns the DHT key of a block or a peer, which is the SHA-256 hash of its multihash. */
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

/**
 * Maximum length of the key prefix that defines a region. In the public network, a region of 20 servers has a prefix of
 * about 9 bits. The limit is needed because hostile servers can fake a longer prefix, and each further bit doubles the
 * work of `multihashNear`.
 */
export const MAX_REGION_BITS = 15

/**
 * Finds a multihash whose key begins with the first `bits` bits of `key`, by brute force in about 2^`bits` attempts.
 * This is needed to look up a chosen part of the key space, because a request contains a multihash, which the servers
 * hash to get the key.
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

/** The number of positions in the key space. The position of a key is its first 32 bits. */
export const POSITIONS = 2 ** 32

/** Returns the position of a key: its first 32 bits as an unsigned integer. */
export const positionOf = (key: Buffer): number => key.readUInt32BE(0)
