/**
 * A *share* is the pin of a small block that has a random stamp and links to the shared content. The block is inlined
 * in its CID, so the pin keeps the content without touching any other pin of it (decision 0090).
 *
 * That CID contains the content's CID, so recipients get the *link ID* instead, which has only the stamp. The link ID
 * of a share from a release up to 0.26.0 is the CID of its pin.
 */

import { cidFromBytes, cidToBytes } from './identifiers.ts'
import { orUndefined } from './thrown.ts'

/** A version 1 CID with the codec DAG-CBOR and the identity hash. The length of the block follows. */
const INLINE = [1, 0x71, 0]
const MAX_BLOCK_BYTES = 127
/**
 * The stamp has four bytes with the expiry in seconds, or 0. `KEYED`, a version and the first eight bytes of the
 * SHA-256 hash of the share's key follow, or twelve random bytes if it has no key.
 */
const STAMP_BYTES = 16
const KEYED = [0x6b, 0x65, 0x79]
const VERSION_AT = 4 + KEYED.length
/** The version of a stamp tells which ID the share's link has. */
const [WITH_PIN_ID, WITH_LINK_ID] = [1, 2]
/** The block is the list `["share", stamp, link]`. This is its beginning, up to the bytes of the stamp. */
const HEAD = [0x83, 0x65, ...new TextEncoder().encode('share'), 0x40 + STAMP_BYTES]
const STAMP_AT = INLINE.length + 1 + HEAD.length
/** A link ID is the CID of `["share", stamp, length]`, with the length of the pin's block after this CBOR prefix. */
const ONE_BYTE_NUMBER = 0x18
const LINK_BLOCK_BYTES = HEAD.length + STAMP_BYTES + 2

/**
 * The keys in the metadata of a share's pin. `path` says where the content was. `key` has a random text that only the
 * creator knows, and so tells the creator's pin from a recipient's pin of the same ID (decision 0103). Servers
 * add `ended` when they report a pin whose share has ended, because storing members and mirrors cannot read the claims
 * of owners. A mirror keeps it in its copy.
 */
export const shareMarks = { path: 'quorate-share', key: 'quorate-share-key', ended: 'quorate-share-ended' } as const

type Metadata = Readonly<Record<string, string>>

/** Whether the pin of a share has the metadata that marks its creator. This does not verify the key. */
export const hasShareMarks = ({ cid, metadata }: { readonly cid: string; readonly metadata: Metadata }): boolean =>
  (metadata[shareMarks.path] ?? metadata[shareMarks.key]) !== undefined && readShareId(cid) !== undefined

/** Returns the metadata without what makes a pin the claim of a share's creator. */
export function withoutShareMarks(metadata: Metadata): Metadata {
  const { [shareMarks.path]: _path, [shareMarks.key]: _key, ...others } = metadata
  return others
}

/**
 * Returns the CID for the pin of a new share.
 *
 * @param keyHash - the SHA-256 hash of the share's key
 * @throws {RangeError} if the CID has more than 98 bytes
 */
export function newShareId(cid: string, expireAtMs = 0, keyHash?: Uint8Array): string {
  const stamp = crypto.getRandomValues(new Uint8Array(STAMP_BYTES))
  if (keyHash !== undefined) stamp.set([...KEYED, WITH_LINK_ID, ...keyHash.subarray(0, 8)], 4)
  new DataView(stamp.buffer).setUint32(0, Math.min(expireAtMs / 1000, 2 ** 32 - 1))
  const link = [0, ...cidToBytes(cid)]
  const length = link.length < 24 ? [0x40 + link.length] : [0x58, link.length]
  const block = [...HEAD, ...stamp, 0xd8, 42, ...length, ...link]
  if (block.length > MAX_BLOCK_BYTES) throw new RangeError(`the CID ${cid} is too long for a share. Pin it instead`)
  return cidFromBytes(Uint8Array.of(...INLINE, block.length, ...block))
}

/** Returns the content and the expiry of a share, or undefined if the text is not the CID of a share's pin. */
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
  const stamp = stampIn(cidToBytes(id))
  return hasVersion(stamp, WITH_PIN_ID) || hasVersion(stamp, WITH_LINK_ID) ? stamp.subarray(VERSION_AT + 1) : undefined
}

const stampIn = (cid: Uint8Array): Uint8Array => cid.subarray(STAMP_AT, STAMP_AT + STAMP_BYTES)
const hasVersion = (stamp: Uint8Array, version: number): boolean =>
  [...KEYED, version].every((byte, at) => byte === stamp[4 + at])
const linkIdWith = (stamp: Uint8Array, blockBytes: number): string =>
  cidFromBytes(Uint8Array.of(...INLINE, LINK_BLOCK_BYTES, ...HEAD, ...stamp, ONE_BYTE_NUMBER, blockBytes))

/** Returns the link ID for the CID of a share's pin. */
export function linkIdOf(pinCid: string): string {
  const bytes = cidToBytes(pinCid)
  return hasVersion(stampIn(bytes), WITH_LINK_ID) ? linkIdWith(stampIn(bytes), bytes[INLINE.length]!) : pinCid
}

/** The bytes with which the CID of a share's pin begins, and the length of that CID. */
export interface PinPrefix {
  readonly prefix: Uint8Array
  readonly length: number
}

/** Returns undefined unless the text is a link ID that lacks the content's CID. */
export function readLinkId(id: string): PinPrefix | undefined {
  const bytes = orUndefined(() => cidToBytes(id))
  if (bytes?.length !== INLINE.length + 1 + LINK_BLOCK_BYTES) return undefined
  const [stamp, blockBytes] = [stampIn(bytes), bytes.at(-1)!]
  const isValid = blockBytes > LINK_BLOCK_BYTES && blockBytes <= MAX_BLOCK_BYTES && hasVersion(stamp, WITH_LINK_ID)
  if (!isValid || linkIdWith(stamp, blockBytes) !== cidFromBytes(bytes)) return undefined
  return { prefix: Uint8Array.of(...INLINE, blockBytes, ...HEAD, ...stamp), length: INLINE.length + 1 + blockBytes }
}

/** Whether the text can follow `/share/` in a link. */
export const isShareId = (id: string): boolean => (readLinkId(id) ?? readShareId(id)) !== undefined

/** Returns the CID of the shared content for the pin of a share, and any other CID as it is. */
export function sharedCid(cid: string): string {
  const share = readShareId(cid)
  return share === undefined ? cid : sharedCid(share.cid)
}
