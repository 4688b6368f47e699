/**
 * Builds the texts that are hashed to identify denylist rules. The parser and the matcher both use this file, because
 * they must produce exactly the same text.
 */

import { hash } from 'node:crypto'
import { domainToASCII } from 'node:url'
import { bytesOfName } from '@quorate/base/byte-names'
import { base58btc } from 'multiformats/bases/base58'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { cidText } from '../dag/cid-text.ts'
import { blockKey, DAG_CBOR, DAG_PB, hashFunctionOf, parseCid, RAW, SHA2_256 } from '../dag/cids.ts'

const LIBP2P_KEY = 0x72
const USUAL_CODECS = [RAW, DAG_PB, DAG_CBOR]
/**
 * Longer multihashes are not encoded in base 58, because the encoding takes quadratic time. Only identity CIDs, which
 * embed their content, can be longer.
 */
const MAX_BASE58_BYTES = 256
const MAX_NAME_CHARACTERS = 254

/** The start of a path: a block, the key of an IPNS name, or a domain. */
export type Root =
  | { readonly kind: 'block' | 'key'; readonly cid: CID }
  | { readonly kind: 'domain'; readonly domain: string }

/** Parses the name in an `/ipns/` path. Returns undefined if it is neither a key nor a domain. */
export function rootOfName(name: string): Root | undefined {
  if (name.length > MAX_NAME_CHARACTERS) return undefined
  if (name.includes('.')) {
    const domain = (/^[\w.-]+$/.test(name) ? name.toLowerCase() : domainToASCII(name)).replace(/\.$/, '')
    return /^[\w-]+(?:\.[\w-]+)+$/.test(domain) ? { kind: 'domain', domain } : undefined
  }
  try {
    const multihash = name.startsWith('1') ? Digest.decode(base58btc.baseDecode(name)) : parseCid(name).multihash
    return { kind: 'key', cid: CID.createV1(LIBP2P_KEY, multihash) }
  } catch {
    return undefined
  }
}

/**
 * Hashes a text, and returns the digest as a Latin-1 string.
 *
 * @param code - the multihash code of a supported hash function
 */
export function digestOf(code: number, text: string): string {
  if (code === SHA2_256 && text.isWellFormed()) return hash('sha256', text, 'binary')
  return Buffer.from(hashFunctionOf(code)!.digest(bytesOfName(text))).toString('latin1')
}

/**
 * Returns the digest for a clear-text rule, which is any rule that is not a double hash.
 *
 * @param root - undefined if the rule applies to this path below every root
 */
export function clearDigest(root: Root | undefined, path: string, isPrefix: boolean): string {
  const id = root === undefined ? '' : root.kind === 'domain' ? root.domain : blockKey(root.cid)
  // The leading space prevents collisions with double hashes, whose texts never begin with a space.
  const text = ` ${root?.kind ?? ''} ${isPrefix} ${id.length} ${id}${path}`
  return digestOf(SHA2_256, text)
}

/**
 * The ways in which a root is written in the text that a double hash is computed from. A path is appended to these
 * strings.
 */
export interface Spellings {
  /** The spelling for modern double hashes, which are written in base 58. */
  readonly modern: string | undefined
  /**
   * The spellings for legacy double hashes, which are written in hexadecimal. A legacy spelling includes the CID's
   * codec. The root's own codec comes first, followed by the other common codecs, because a CID with any of them
   * returns the same block.
   */
  readonly legacy: readonly string[]
}

export function spellingsOf(root: Root): Spellings {
  if (root.kind === 'domain') return { modern: `/ipns/${root.domain}`, legacy: [root.domain] }
  const { code, multihash } = root.cid
  const codecs = [code, ...(root.kind === 'block' ? USUAL_CODECS.filter((other) => other !== code) : [])]
  const legacy = codecs.map((codec) => inBase32(codec, multihash))
  if (multihash.code === SHA2_256 && multihash.size === 32)
    return { modern: cidText(CID.createV0(multihash as never)), legacy }
  return {
    modern: multihash.bytes.length > MAX_BASE58_BYTES ? undefined : base58btc.baseEncode(multihash.bytes),
    legacy
  }
}

const BASE32 = Buffer.from('abcdefghijklmnopqrstuvwxyz234567')
const letters = Buffer.alloc(128, 'b')

/**
 * Encodes a version 1 CID in base32. The library is avoided because it takes four times as long as hashing the result.
 */
function inBase32(codec: number, multihash: CID['multihash']): string {
  const { bytes } = multihash
  if (codec >= 0x80 || bytes.length > 70) return CID.createV1(codec, multihash).toString()
  let length = 1
  let value = 0x100 | codec
  let bits = 16
  for (let at = 0; at < bytes.length; at++) {
    value = (value << 8) | bytes[at]!
    for (bits += 8; bits >= 5; bits -= 5) letters[length++] = BASE32[(value >>> (bits - 5)) & 31]!
  }
  if (bits > 0) letters[length++] = BASE32[(value << (5 - bits)) & 31]!
  return letters.toString('latin1', 0, length)
}
