/**
 * The ID of a *share* is the CID of a small block that has a random value and links to the shared content. The block is
 * inlined in the CID, so pinning the ID keeps the content without touching any other pin of it (decision 0090).
 */

import { cidFromBytes, cidToBytes } from './identifiers.ts'

/** A version 1 CID with the codec DAG-CBOR and the identity hash. The length of the block follows. */
const INLINE = [1, 0x71, 0]
const MAX_BLOCK_BYTES = 127
/** The stamp has four bytes with the expiry in seconds, or 0, and twelve random bytes. */
const STAMP_BYTES = 16
/** The block is the list `["share", stamp, link]`. This is its beginning, up to the bytes of the stamp. */
const HEAD = [0x83, 0x65, ...new TextEncoder().encode('share'), 0x40 + STAMP_BYTES]

/** @throws {RangeError} if the CID has more than 98 bytes */
export function newShareId(cid: string, expireAtMs = 0): string {
  const stamp = crypto.getRandomValues(new Uint8Array(STAMP_BYTES))
  new DataView(stamp.buffer).setUint32(0, Math.min(expireAtMs / 1000, 2 ** 32 - 1))
  const link = [0, ...cidToBytes(cid)]
  const length = link.length < 24 ? [0x40 + link.length] : [0x58, link.length]
  const block = [...HEAD, ...stamp, 0xd8, 42, ...length, ...link]
  if (block.length > MAX_BLOCK_BYTES) throw new RangeError(`the CID ${cid} is too long for a share. Pin it instead`)
  return cidFromBytes(Uint8Array.of(...INLINE, block.length, ...block))
}

/** Returns the content and the expiry of a share, or undefined if the text is not the ID of a share. */
export function readShareId(id: string): { readonly cid: string; readonly expireAtMs?: number } | undefined {
  try {
    const bytes = cidToBytes(id)
    const start = [...INLINE, bytes.length - INLINE.length - 1, ...HEAD]
    if (start.some((byte, at) => byte !== bytes[at])) return undefined
    // After its tag, the link has a length of one or two bytes, and a zero.
    const linkAt = start.length + STAMP_BYTES + 2
    const cid = cidFromBytes(bytes.subarray(linkAt + (bytes[linkAt] === 0x58 ? 3 : 2)))
    const expireAtMs = 1000 * new DataView(bytes.buffer, bytes.byteOffset).getUint32(start.length)
    return { cid, ...(expireAtMs > 0 && { expireAtMs }) }
  } catch {
    return undefined
  }
}
