/**
 * Converts CIDs, peer IDs, multiaddrs and content paths to their canonical text, so that the rest of the code can
 * compare them as strings. The codecs, the query readers and the command line pass all input through it, so later code
 * need not validate these values again.
 *
 * Multiaddrs are validated only as text: each protocol must be known, and must have a well-formed value if it needs
 * one. Converting them to bytes is left to libp2p, so that this package works in browsers and loads quickly.
 *
 * @see https://github.com/multiformats/cid
 * @see https://github.com/libp2p/specs/blob/master/peer-ids/peer-ids.md
 * @see https://github.com/multiformats/multiaddr/blob/master/protocols.csv
 */

import { base2 } from 'multiformats/bases/base2'
import { base16 } from 'multiformats/bases/base16'
import { base32, base32hex } from 'multiformats/bases/base32'
import { base36 } from 'multiformats/bases/base36'
import { base58btc, base58flickr } from 'multiformats/bases/base58'
import { base64, base64url } from 'multiformats/bases/base64'
import { base256emoji } from 'multiformats/bases/base256emoji'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { plainCidToBytes, plainCidToText } from './plain-cid.ts'
import type { CidString, MultiaddrString, PeerIdString } from './types.ts'

/**
 * Maximum length of a CID as text. Real CIDs are much shorter. The limit exists because converting a very long text
 * between bases could block a server.
 */
export const maxCidLength = 1024
const maxPeerIdLength = 128
const maxMultiaddrLength = 2048
/** The longest path of a tree, with room for its namespace and root. */
const maxPathLength = 4096 + 256

type Decode = (text: string) => Uint8Array

const anyCase =
  (base: { baseDecode: Decode }): Decode =>
  (text) =>
    base.baseDecode(text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase()))

/** The multibase encodings that Kubo accepts, each with its prefix characters. Padding is optional. */
const bases: readonly (readonly [prefixes: string, decode: Decode])[] = [
  ['bBcC', anyCase(base32)],
  ['kK', anyCase(base36)],
  ['z', (text) => base58btc.baseDecode(text)],
  ['fF', anyCase(base16)],
  ['vVtT', anyCase(base32hex)],
  ['Z', (text) => base58flickr.baseDecode(text)],
  ['mM', (text) => base64.baseDecode(text)],
  ['uU', (text) => base64url.baseDecode(text)],
  ['0', (text) => base2.baseDecode(text)],
  [base256emoji.prefix, (text) => base256emoji.baseDecode(text)]
]
const decoders = new Map(
  bases.flatMap(([prefixes, decode]) => [...prefixes].map((prefix) => [prefix, decode] as const))
)

const libp2pKeyCodec = 0x72
const identityHash = 0x00
const sha256Hash = 0x12

function shown(text: string): string {
  return JSON.stringify(text.length > 80 ? `${text.slice(0, 80)}…` : text)
}

/**
 * Checks for a CIDv0 without decoding it. The base58 alphabet is in ASCII order, so every CIDv0 sorts between the CIDs
 * of the lowest and the highest possible digest.
 */
const isVersion0 = (text: string): boolean =>
  /^[1-9A-HJ-NP-Za-km-z]{46}$/.test(text) &&
  text >= 'QmNLei78zWmzUdbeRB3CiUfAizWUrbeeZh5K1rhAQKCh51' &&
  text <= 'QmfZy5bvk7a3DQAjCbGNtmrPXWkyVvPrdnZMyBZ5q5ieKG'

/**
 * Parses a CID in any base. Returns version 1 in base32, and version 0 unchanged.
 *
 * @throws {SyntaxError} when it is invalid
 */
export function parseCid(text: string): CidString {
  if (isVersion0(text)) return text
  return plainCidToBytes(text) === undefined ? decodeCid(text).toString() : text
}

/** @throws {SyntaxError} when the CID is invalid */
export function cidToBytes(cid: CidString): Uint8Array {
  return plainCidToBytes(cid) ?? decodeCid(cid).bytes
}

/** @throws {Error} when the bytes are not exactly one CID */
export function cidFromBytes(bytes: Uint8Array): CidString {
  return plainCidToText(bytes) ?? CID.decode(bytes).toString()
}

/**
 * Returns the length of a CID's hash digest in bytes.
 *
 * @throws {SyntaxError} when the CID is invalid
 */
export function digestBytes(cid: CidString): number {
  const plain = plainCidToBytes(cid)
  return plain === undefined ? decodeCid(cid).multihash.size : (plain[isVersion0(cid) ? 1 : 3] as number)
}

function decodeCid(text: string): CID {
  if (text.length < 2) throw new SyntaxError(`invalid CID ${shown(text)}: too short`)
  if (text.length > maxCidLength)
    throw new SyntaxError(`invalid CID ${shown(text)}: longer than ${maxCidLength} characters`)
  try {
    const [prefix = ''] = text
    const bytes = isVersion0(text) ? base58btc.baseDecode(text) : decoders.get(prefix)?.(text.slice(prefix.length))
    if (bytes === undefined) throw new Error('it does not begin with the prefix of a base')
    const cid = CID.decode(bytes)
    // The library also accepts some invalid first bytes as version 0. The length check detects that case.
    if (cid.bytes.length !== bytes.length) throw new Error('it has an unknown version')
    return cid
  } catch (error) {
    throw new SyntaxError(`invalid CID ${shown(text)}: ${cidFault(text)}`, { cause: error })
  }
}

/**
 * Explains to a user why a CID is invalid. The decoders' own errors talk about bases and codecs, but most users have
 * simply mistyped the CID, or given a link or a path.
 */
function cidFault(text: string): string {
  const other = /[^A-Za-z0-9]/u.exec(text)?.[0]
  if (other !== undefined) return `a CID has only letters and digits, not ${JSON.stringify(other)}`
  if (/^qm/i.test(text) && !text.startsWith('Qm')) return 'copy it unchanged, because upper and lower case matter'
  return /^(?:Qm|[bzkfFBmu])/.test(text) ? 'it is incomplete or mistyped' : 'a CID begins with "Qm" or "b"'
}

/**
 * A cache of parsed peer IDs, because the same IDs recur in every item of a list. A cluster has at most a few hundred
 * peers.
 */
const knownPeerIds = new Map<string, PeerIdString>()
const maxKnownPeerIds = 1024

/**
 * Parses a peer ID that is written as `12D3Koo…`, as `Qm…`, or as a CID. Returns it in base58btc.
 *
 * @throws {SyntaxError} when it is invalid
 */
export function parsePeerId(text: string): PeerIdString {
  const known = knownPeerIds.get(text)
  if (known !== undefined) return known
  const id = decodePeerId(text)
  if (knownPeerIds.size >= maxKnownPeerIds) knownPeerIds.clear()
  knownPeerIds.set(text, id)
  return id
}

function decodePeerId(text: string): PeerIdString {
  const fail = (reason: string, cause?: unknown): never => {
    throw new SyntaxError(`invalid peer ID ${shown(text)}: ${reason}`, { cause })
  }
  if (text === '') fail('empty')
  if (text.length > maxPeerIdLength) fail(`longer than ${maxPeerIdLength} characters`)
  const isBase58 = /^(Qm|1)/.test(text)
  let digest: Digest.Digest<number, number>
  try {
    if (isBase58) digest = Digest.decode(base58btc.baseDecode(text))
    else {
      const cid = decodeCid(text)
      if (cid.version !== 1 || cid.code !== libp2pKeyCodec) throw new SyntaxError('not the CID of a libp2p key')
      digest = Digest.decode(cid.multihash.bytes)
    }
  } catch (error) {
    return fail(isBase58 ? 'it is incomplete or mistyped' : 'a peer ID begins with "12D3KooW" or "Qm"', error)
  }
  // A peer ID is the SHA-256 hash of the public key, or the key itself if that has at most 42 bytes.
  const sound = digest.code === sha256Hash ? digest.size === 32 : digest.code === identityHash && digest.size <= 42
  if (!sound || digest.size === 0) fail(`neither a SHA-256 hash nor a short key`)
  return base58btc.baseEncode(digest.bytes)
}

// --- multiaddrs ------------------------------------------------------------------------------------------------------

function isIp4(text: string): boolean {
  return /^(0|[1-9]\d{0,2})(\.(0|[1-9]\d{0,2})){3}$/.test(text) && text.split('.').every((part) => Number(part) <= 255)
}

function isIp6(text: string): boolean {
  const halves = text.split('::')
  if (halves.length > 2) return false
  let groups = 0
  for (const [index, half] of halves.entries()) {
    const parts = half === '' ? [] : half.split(':')
    for (const [at, part] of parts.entries()) {
      const isLast = index === halves.length - 1 && at === parts.length - 1
      if (isLast && part.includes('.') && isIp4(part)) groups += 2
      else if (/^[\da-f]{1,4}$/i.test(part)) groups++
      else return false
    }
  }
  return halves.length === 2 ? groups <= 7 : groups === 8
}

const isHost = (text: string): boolean => text.length <= 253 && /^[^\s/]+$/.test(text)
const isPort = (text: string): boolean => /^\d{1,5}$/.test(text) && Number(text) <= 65_535
const isToken = (text: string): boolean => /^[^\s/]+$/.test(text)

/** Maps each multiaddr protocol to a function that validates its value, or to null if the protocol takes no value. */
const protocols: ReadonlyMap<string, ((value: string) => boolean) | null> = new Map<
  string,
  ((value: string) => boolean) | null
>([
  ['ip4', isIp4],
  ['ip6', isIp6],
  ['ip6zone', isToken],
  ['ipcidr', (value) => /^\d{1,3}$/.test(value) && Number(value) <= 128],
  ['dns', isHost],
  ['dns4', isHost],
  ['dns6', isHost],
  ['dnsaddr', isHost],
  ['tcp', isPort],
  ['udp', isPort],
  ['dccp', isPort],
  ['sctp', isPort],
  ['sni', isHost],
  ['certhash', isToken],
  ['onion3', isToken],
  ['garlic64', isToken],
  ['garlic32', isToken],
  ['http-path', isToken],
  ['memory', isToken],
  ...[
    'quic',
    'quic-v1',
    'ws',
    'wss',
    'tls',
    'noise',
    'http',
    'https',
    'p2p-circuit',
    'webtransport',
    'webrtc',
    'webrtc-direct',
    'p2p-webrtc-direct',
    'p2p-webrtc-star',
    'p2p-websocket-star',
    'p2p-stardust',
    'udt',
    'utp',
    'plaintextv2'
  ].map((name) => [name, null] as const)
])

export interface MultiaddrPart {
  readonly protocol: string
  /** Undefined if the protocol has no value. */
  readonly value: string | undefined
}

/**
 * Splits a multiaddr into its parts. Values are validated, and peer IDs are converted to their canonical form.
 *
 * @throws {SyntaxError} when it is invalid
 */
export function splitMultiaddr(text: string): MultiaddrPart[] {
  const fail = (reason: string, cause?: unknown): never => {
    throw new SyntaxError(`invalid multiaddr ${shown(text)}: ${reason}`, { cause })
  }
  if (!text.startsWith('/')) fail('it must begin with "/", like "/ip4/127.0.0.1/tcp/9094"')
  if (text.length > maxMultiaddrLength) fail(`longer than ${maxMultiaddrLength} characters`)
  const words = text.split('/').slice(1)
  while (words.at(-1) === '') words.pop()
  if (words.length === 0) fail('empty')
  const parts: MultiaddrPart[] = []
  for (let at = 0; at < words.length; at++) {
    const protocol = words[at] as string
    if (protocol === 'unix') {
      // A Unix path includes everything that follows.
      if (at + 1 >= words.length) fail('"unix" needs a path')
      parts.push({ protocol, value: `/${words.slice(at + 1).join('/')}` })
      break
    }
    const isPeer = protocol === 'p2p' || protocol === 'ipfs'
    const check = isPeer ? isToken : protocols.get(protocol)
    if (check === undefined) fail(`unknown protocol ${shown(protocol)}`)
    if (check === null || check === undefined) {
      parts.push({ protocol, value: undefined })
      continue
    }
    const value = words[++at]
    if (value === undefined || !check(value)) {
      return fail(
        value === undefined ? `"${protocol}" needs a value` : `${shown(value)} is not a valid value for "${protocol}"`
      )
    }
    if (!isPeer) parts.push({ protocol, value })
    else {
      try {
        parts.push({ protocol: 'p2p', value: parsePeerId(value) })
      } catch (error) {
        fail((error as Error).message, error)
      }
    }
  }
  return parts
}

export function joinMultiaddr(parts: readonly MultiaddrPart[]): MultiaddrString {
  let text = ''
  for (const { protocol, value } of parts) {
    text += `/${protocol}`
    if (value !== undefined) text += protocol === 'unix' ? value : `/${value}`
  }
  return text
}

/**
 * Validates a multiaddr and returns its canonical text.
 *
 * @throws {SyntaxError} when it is invalid
 */
export function parseMultiaddr(text: string): MultiaddrString {
  return joinMultiaddr(splitMultiaddr(text))
}

// --- content paths ---------------------------------------------------------------------------------------------------

/** The parts of `/ipfs/<cid>/a/b`, `/ipld/<cid>/…` or `/ipns/<name>/…`. */
export interface ContentPath {
  readonly namespace: 'ipfs' | 'ipns' | 'ipld'
  /** A canonical CID. In the namespace `ipns`, it is a domain name or a key instead. */
  readonly root: string
  /** The segments after the root. None of them is empty, `.` or `..`. */
  readonly segments: readonly string[]
}

/**
 * Parses and normalizes a content path. `.` and empty segments are dropped. `..` removes the preceding segment, but
 * must not go above the root.
 *
 * @throws {SyntaxError} when the path does not begin with a known namespace and a root, or goes above the root
 */
export function parseContentPath(text: string): ContentPath {
  if (text.length > maxPathLength)
    throw new SyntaxError(`invalid path ${shown(text)}: longer than ${maxPathLength} characters`)
  const [lead, namespace, root, ...rest] = text.split('/')
  if (lead !== '' || (namespace !== 'ipfs' && namespace !== 'ipns' && namespace !== 'ipld')) {
    throw new SyntaxError(`invalid path ${shown(text)}: it must begin with "/ipfs/", "/ipns/" or "/ipld/"`)
  }
  if (root === undefined || root === '')
    throw new SyntaxError(`invalid path ${shown(text)}: nothing after "/${namespace}/"`)
  const segments: string[] = []
  for (const segment of rest) {
    if (segment === '..') {
      if (segments.pop() === undefined) throw new SyntaxError(`invalid path ${shown(text)}: ".." leads above its root`)
    } else if (segment !== '' && segment !== '.') segments.push(segment)
  }
  if (namespace === 'ipns') {
    if (!/^[\w-]+(\.[\w-]+)*\.?$/.test(root))
      throw new SyntaxError(`invalid path ${shown(text)}: ${shown(root)} is neither a key nor a domain name`)
    return { namespace, root, segments }
  }
  try {
    return { namespace, root: parseCid(root), segments }
  } catch (error) {
    throw new SyntaxError(`invalid path ${shown(text)}: ${(error as Error).message}`, { cause: error })
  }
}

export function formatContentPath(path: ContentPath): string {
  return ['', path.namespace, path.root, ...path.segments].join('/')
}
