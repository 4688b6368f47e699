/** The texts whose digests stand for rules. The parser and the matcher must spell them in the same way. */

import { hash } from 'node:crypto'
import { domainToASCII } from 'node:url'
import { bytesOfName } from '@quorate/base/byte-names'
import { base58btc } from 'multiformats/bases/base58'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { cidText } from '../dag/cid-text.ts'
import { blockKey, DAG_CBOR, DAG_PB, parseCid, RAW, SHA2_256 } from '../dag/cids.ts'

const LIBP2P_KEY = 0x72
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

/** The digest of a rule that is not a double hash. @param root - undefined for a path below any root */
export function clearDigest(root: Root | undefined, path: string, isPrefix: boolean): Uint8Array {
  const id = root === undefined ? '' : root.kind === 'domain' ? root.domain : blockKey(root.cid)
  // No text of a double hash begins with a space.
  const text = ` ${root?.kind ?? ''} ${isPrefix} ${id.length} ${id}${path}`
  return hash('sha256', bytesOfName(text), 'buffer')
}

/** What a double hash in base 58 is the hash of. */
export function modernText(root: Root, path: string): string | undefined {
  const below = path === '' ? '' : `/${path}`
  if (root.kind === 'domain') return `/ipns/${root.domain}${below}`
  const { multihash } = root.cid
  if (multihash.code === SHA2_256 && multihash.size === 32) return cidText(CID.createV0(multihash as never)) + below
  return multihash.bytes.length > MAX_BASE58_BYTES ? undefined : base58btc.baseEncode(multihash.bytes) + below
}

/** What a double hash in hexadecimal is the hash of. It contains the codec, so the usual ones are tried, because each of them returns the block. */
export function legacyTexts(root: Root, path: string): string[] {
  if (root.kind === 'domain') return [`${root.domain}/${path}`]
  const { code, multihash } = root.cid
  const codecs = root.kind === 'block' && path === '' ? new Set([code, RAW, DAG_PB, DAG_CBOR]) : [code]
  return Array.from(codecs, (codec) => `${CID.createV1(codec, multihash)}/${path}`)
}
