/**
 * Helpers for CIDs, and the hash functions and codecs that the IPFS connectors and the importer support.
 *
 * Blocks are stored and compared by multihash, as in every IPFS node, so the same bytes under a version 0 CID and a
 * version 1 CID are one block. The common hash functions come from `node:crypto`, and the rest from a library. Hashing
 * is synchronous, which for blocks of up to 2 MiB is faster than a round trip through the thread pool.
 */

import { createHash, hash as hashAtOnce } from 'node:crypto'
import { blake2b } from '@noble/hashes/blake2.js'
import { blake3 } from '@noble/hashes/blake3.js'
import { keccak_224, keccak_256, keccak_384, keccak_512 } from '@noble/hashes/sha3.js'
import { bases } from 'multiformats/basics'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { IpfsRequestError } from '../errors.ts'
import type { CidString } from '../types.ts'

export const RAW = 0x55
export const DAG_PB = 0x70
export const DAG_CBOR = 0x71
export const DAG_JSON = 0x0129
export const DAG_JOSE = 0x85
export const GIT_RAW = 0x78
export const CBOR = 0x51
export const JSON_CODEC = 0x0200
export const IDENTITY = 0x00
export const SHA2_256 = 0x12

/**
 * The size of the largest block that IPFS nodes exchange. Kubo refuses to create larger blocks, and a bitswap message
 * is limited to twice this size.
 */
export const MAX_BLOCK_BYTES = 2 * 1024 * 1024

export interface HashFunction {
  readonly name: string
  readonly code: number
  readonly digest: (bytes: Uint8Array) => Uint8Array
}

function byNode(name: string, code: number, algorithm: string, outputLength?: number): HashFunction {
  const digest = (bytes: Uint8Array): Uint8Array =>
    outputLength === undefined
      ? hashAtOnce(algorithm, bytes, 'buffer')
      : createHash(algorithm, { outputLength }).update(bytes).digest()
  return { name, code, digest }
}

/** The BLAKE2b variants with digests of 20 to 63 bytes. Shorter digests are not safe, and IPFS nodes reject them. */
const shortBlake2b: readonly HashFunction[] = Array.from({ length: 44 }, (_, at) => {
  const dkLen = 20 + at
  return { name: `blake2b-${dkLen * 8}`, code: 0xb200 + dkLen, digest: (bytes) => blake2b(bytes, { dkLen }) }
})

/** All supported hash functions, with their names from the multihash table. */
export const hashFunctions: readonly HashFunction[] = [
  byNode('sha1', 0x11, 'sha1'),
  byNode('sha2-256', SHA2_256, 'sha256'),
  byNode('sha2-512', 0x13, 'sha512'),
  byNode('sha2-384', 0x20, 'sha384'),
  byNode('sha2-512-256', 0x1015, 'sha512-256'),
  byNode('sha3-224', 0x17, 'sha3-224'),
  byNode('sha3-256', 0x16, 'sha3-256'),
  byNode('sha3-384', 0x15, 'sha3-384'),
  byNode('sha3-512', 0x14, 'sha3-512'),
  byNode('shake-128', 0x18, 'shake128', 32),
  byNode('shake-256', 0x19, 'shake256', 64),
  byNode('blake2b-512', 0xb240, 'blake2b512'),
  byNode('blake2s-256', 0xb260, 'blake2s256'),
  ...shortBlake2b,
  { name: 'blake3', code: 0x1e, digest: (bytes) => blake3(bytes) },
  { name: 'keccak-224', code: 0x1a, digest: keccak_224 },
  { name: 'keccak-256', code: 0x1b, digest: keccak_256 },
  { name: 'keccak-384', code: 0x1c, digest: keccak_384 },
  { name: 'keccak-512', code: 0x1d, digest: keccak_512 },
  {
    name: 'dbl-sha2-256',
    code: 0x56,
    digest: (bytes) => createHash('sha256').update(createHash('sha256').update(bytes).digest()).digest()
  }
]

const byCode = new Map(hashFunctions.map((hash) => [hash.code, hash]))
const byName = new Map(hashFunctions.map((hash) => [hash.name, hash]))

/** Returns the hash function with this multihash name, such as `sha2-256`, or undefined if it is not supported. */
export function hashFunctionNamed(name: string): HashFunction | undefined {
  return byName.get(name)
}

/** Returns the hash function with this multihash code, or undefined if it is not supported. */
export function hashFunctionOf(code: number): HashFunction | undefined {
  return byCode.get(code)
}

/**
 * Matches the prefixes of CIDs in base 58, 36 and 10. Decoding these bases takes quadratic time, so such CIDs are
 * limited to `MAX_SLOW_CHARACTERS`.
 */
const SLOW_BASES = /^[QzZkK9]/
const MAX_SLOW_CHARACTERS = 1024

/**
 * Parses a CID that has already been validated. Input from users first goes through `parseCid` of
 * `@quorate/client/api`.
 *
 * @throws {IpfsRequestError} `bad-request` if the string is not a CID
 */
export function parseCid(cid: CidString): CID {
  try {
    if (cid.length > MAX_SLOW_CHARACTERS && SLOW_BASES.test(cid)) throw new Error('it is too long')
    if (/^[Qbzk]/.test(cid)) return CID.parse(cid)
    const base = Object.values(bases).find(({ prefix }) => cid.startsWith(prefix))
    if (base === undefined) throw new Error('it does not begin with the letter of a base')
    return CID.decode(base.decode(cid as never))
  } catch (cause) {
    throw new IpfsRequestError(`"${cid.slice(0, 200)}" is not a CID: ${(cause as Error).message}`, 'bad-request', {
      cause
    })
  }
}

/**
 * Whether these bytes hash to this CID.
 *
 * @throws {IpfsRequestError} `unsupported` if the hash function is not supported
 */
export function matchesCid(cid: CID, bytes: Uint8Array): boolean {
  const { code, digest } = cid.multihash
  let actual: Uint8Array
  if (code === IDENTITY) actual = bytes
  else {
    const hash = byCode.get(code)
    if (hash === undefined) throw unsupportedHash(cid)
    actual = hash.digest(bytes)
  }
  // A multihash may contain a truncated digest. Fewer than 20 bytes are rejected, because matching bytes could then be
  // forged by brute force.
  if (digest.length !== actual.length && (digest.length < 20 || digest.length > actual.length)) return false
  return Buffer.compare(actual.subarray(0, digest.length), digest) === 0
}

/**
 * Checks that the hash function of a CID is supported. Call this before fetching a block, so that nothing is fetched
 * that cannot be verified.
 *
 * @throws {IpfsRequestError} `unsupported` if the hash function is not supported
 */
export function assertHashKnown(cid: CID): void {
  if (cid.multihash.code !== IDENTITY && !byCode.has(cid.multihash.code)) throw unsupportedHash(cid)
}

function unsupportedHash(cid: CID): IpfsRequestError {
  return new IpfsRequestError(
    `cannot verify ${cid}: hash function 0x${cid.multihash.code.toString(16)} is not supported`,
    'unsupported'
  )
}

/** Returns the key of a block in in-memory maps, which is its multihash as a latin1 string. */
export const multihashKey = (multihash: Uint8Array): string => Buffer.from(multihash).toString('latin1')

/** Caches the last result of `blockKey`, because each layer of the store asks for the key of the same CID in turn. */
let last: { readonly cid: CID; readonly key: string } | undefined

/** Returns the key of a CID's block in in-memory maps. CIDs with the same multihash have the same key. */
export function blockKey(cid: CID): string {
  if (last?.cid !== cid) last = { cid, key: multihashKey(cid.multihash.bytes) }
  return last.key
}

/**
 * Encodes a CID as a compact string with one character for each byte, to keep it in memory or send it to another
 * thread. This form is faster to create and parse than the usual text.
 */
export const packCid = (cid: CID): string => Buffer.from(cid.bytes).toString('latin1')

export function unpackCid(packed: string): CID {
  const bytes = Buffer.from(packed, 'latin1')
  // Nearly every CID is a SHA-256 hash, either alone (version 0) or after the version and a codec of one byte. Building
  // these directly is several times as fast as the general decoder.
  const at = bytes.length === 36 && bytes[0] === 1 && bytes[1]! < 0x80 ? 2 : 0
  if (bytes.length !== at + 34 || bytes[at] !== SHA2_256 || bytes[at + 1] !== 32) return CID.decode(bytes)
  const view = (start: number): Uint8Array<ArrayBuffer> =>
    new Uint8Array(bytes.buffer, bytes.byteOffset + start, bytes.length - start)
  const digest = new Digest.Digest(SHA2_256, 32, view(at + 2), view(at))
  return at === 0 ? new CID(0, DAG_PB, digest, digest.bytes) : new CID(1, bytes[1]!, digest, view(0))
}

/**
 * Returns the CID with the codec `raw` for a multihash. Stored blocks are listed in this form, because the store does
 * not record their codec.
 */
export const rawCidOf = (multihash: Uint8Array): CID => CID.createV1(RAW, Digest.decode(multihash))

/** Returns the block that an identity CID contains. Undefined for any other CID. */
export function inlineBytes(cid: CID): Uint8Array | undefined {
  return cid.multihash.code === IDENTITY ? cid.multihash.digest : undefined
}

const EMPTY_FOLDER_BYTES = [0x0a, 0x02, 0x08, 0x01]
const EMPTY_FOLDER_DIGEST = hashAtOnce('sha256', Uint8Array.from(EMPTY_FOLDER_BYTES), 'buffer')

/** Returns a block that every node knows without storing it: that of an identity CID, or the empty folder. */
export function builtInBytes(cid: CID): Uint8Array | undefined {
  const { code, digest } = cid.multihash
  const isEmptyFolder = code === SHA2_256 && digest[0] === EMPTY_FOLDER_DIGEST[0] && EMPTY_FOLDER_DIGEST.equals(digest)
  return isEmptyFolder ? Uint8Array.from(EMPTY_FOLDER_BYTES) : inlineBytes(cid)
}
