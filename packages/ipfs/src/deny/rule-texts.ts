/** The texts whose digests stand for rules. The parser and the matcher must spell them in the same way. */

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
/** Base 58 takes quadratic time, and only content inside its CID has a longer multihash. */
const MAX_BASE58_BYTES = 256
const MAX_NAME_CHARACTERS = 254

/** Where a path begins: at a block, at the key of an IPNS name, or at a domain. */
export type Root =
  | { readonly kind: 'block' | 'key'; readonly cid: CID }
  | { readonly kind: 'domain'; readonly domain: string }

/** @returns undefined if the name is neither a key nor a domain */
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

/** @param code - of a known hash function. @returns the digest as Latin-1 text */
export function digestOf(code: number, text: string): string {
  if (code === SHA2_256 && text.isWellFormed()) return hash('sha256', text, 'binary')
  return Buffer.from(hashFunctionOf(code)!.digest(bytesOfName(text))).toString('latin1')
}

/** The digest of a rule that is not a double hash. @param root - undefined for a path below any root */
export function clearDigest(root: Root | undefined, path: string, isPrefix: boolean): string {
  const id = root === undefined ? '' : root.kind === 'domain' ? root.domain : blockKey(root.cid)
  // No text of a double hash begins with a space.
  const text = ` ${root?.kind ?? ''} ${isPrefix} ${id.length} ${id}${path}`
  return digestOf(SHA2_256, text)
}

/** What the double hashes of a root and its paths begin with. */
export interface Spellings {
  /** For those in base 58. */
  readonly modern: string | undefined
  /** For those in hexadecimal. They contain the codec, so the other usual ones follow, because each of them returns the block. */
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

/** A CID of version 1. The library takes four times as long as the hash of the result. */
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
