/**
 * Non-cryptographic hash functions. They place members in the rings of the overlay and in the buckets of the member
 * table, and show whether two tables are equal.
 */

/**
 * Scrambles a 32-bit number, so that similar inputs give very different results. This is the finalizer of MurmurHash3.
 */
export function mix32(value: number): number {
  let mixed = value | 0
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85eb_ca6b)
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2_ae35)
  return (mixed ^ (mixed >>> 16)) >>> 0
}

/** Hashes a string with FNV-1a, followed by `mix32`. */
export function hashText(text: string): number {
  let hash = 0x811c_9dc5
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x0100_0193)
  return mix32(hash)
}
