/**
 * The ID of a *share* is the CID of a small block that has a random value and links to the shared content. The block is
 * inlined in the CID, so pinning the ID keeps the content without touching any other pin of it (decision 0090).
 */

import { cidFromBytes, cidToBytes } from './identifiers.ts'

/** A version 1 CID with the codec DAG-CBOR and the identity hash. The length of the block follows. */
const INLINE = [1, 0x71, 0]
const MAX_BLOCK_BYTES = 127
/**
 * The stamp has four bytes with the expiry in seconds, or 0. `KEYED` and the first eight bytes of the SHA-256 hash of
 * the share's key follow, or twelve random bytes if it has no key.
 */
const STAMP_BYTES = 16
const KEYED = [0x6b, 0x65, 0x79, 1]
/** The block is the list `["share", stamp, link]`. This is its beginning, up to the bytes of the stamp. */
const HEAD = [0x83, 0x65, ...new TextEncoder().encode('share'), 0x40 + STAMP_BYTES]

/**
 * The keys in the metadata of a share's pin. `path` says where the content was. `key` has a random text that only the
 * creator knows, and so tells the creator's pin from a recipient's pin of the same ID (decision 0103).
 */
export const shareMarks = { path: 'quorate-share', key: 'quorate-share-key' } as const

/**
 * @param keyHash - the SHA-256 hash of the share's key
 * @throws {RangeError} if the CID has more than 98 bytes
 */
export function newShareId(cid: string, expireAtMs = 0, keyHash?: Uint8Array): string {
  const stamp = crypto.getRandomValues(new Uint8Array(STAMP_BYTES))
  if (keyHash !== undefined) stamp.set([...KEYED, ...keyHash.subarray(0, 8)], 4)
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

/** Returns the beginning of the hash of a share's key, or undefined if the share has no key. */
export function keyHashOfShare(id: string): Uint8Array | undefined {
  const stamp = cidToBytes(id).subarray(INLINE.length + 1 + HEAD.length)
  return KEYED.every((byte, at) => byte === stamp[4 + at]) ? stamp.subarray(4 + KEYED.length, STAMP_BYTES) : undefined
}

/** Returns the CID of the shared content for the ID of a share, and any other CID as it is. */
export function sharedCid(cid: string): string {
  const share = readShareId(cid)
  return share === undefined ? cid : sharedCid(share.cid)
}
