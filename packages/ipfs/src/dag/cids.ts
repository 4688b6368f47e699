/**
 * CIDs and the hashes and codecs that the IPFS connectors and the importer understand. Blocks are stored and compared by multihash, as
 * every IPFS node does, so that the same bytes under a version 0 and a version 1 CID are one block. Node's crypto computes the common hashes:
 * synchronous, and faster than a round trip through the thread pool for blocks of up to 2 MiB. The others need a library.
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

/** The largest block that IPFS nodes exchange: Kubo refuses to make larger ones, and a bitswap message holds no more than twice this. */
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

/** BLAKE2b with shorter digests, from 20 bytes on: shorter ones are not safe, and IPFS nodes reject them. */
const shortBlake2b: readonly HashFunction[] = Array.from({ length: 44 }, (_, at) => {
  const dkLen = 20 + at
  return { name: `blake2b-${dkLen * 8}`, code: 0xb200 + dkLen, digest: (bytes) => blake2b(bytes, { dkLen }) }
})

/** By the names of the multihash table. */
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

/** The hash function of this multihash name, e.g. `sha2-256`; undefined if it cannot be computed here. */
export function hashFunctionNamed(name: string): HashFunction | undefined {
  return byName.get(name)
}

/** The hash function of this multihash code; undefined if it cannot be computed here. */
export function hashFunctionOf(code: number): HashFunction | undefined {
  return byCode.get(code)
}

/** Decoding these bases takes quadratic time, so their texts have a limit. The letters are their prefixes. */
const SLOW_BASES = /^[QzZkK9]/
const MAX_SLOW_CHARACTERS = 1024

/** Reads a CID that the program has checked. What users send goes through `parseCid` of `@quorate/client/api` first. @throws {IpfsRequestError} `bad-request` if it is no CID */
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

/** True if these bytes hash to this CID. @throws {IpfsRequestError} `unsupported` if the hash function is not known here */
export function matchesCid(cid: CID, bytes: Uint8Array): boolean {
  const { code, digest } = cid.multihash
  let actual: Uint8Array
  if (code === IDENTITY) actual = bytes
  else {
    const hash = byCode.get(code)
    if (hash === undefined) throw unsupportedHash(cid)
    actual = hash.digest(bytes)
  }
  // A digest may be shortened in its multihash, but not to a length that could be found by trial.
  if (digest.length !== actual.length && (digest.length < 20 || digest.length > actual.length)) return false
  return Buffer.compare(actual.subarray(0, digest.length), digest) === 0
}

/** Fails before anything is fetched that could not be verified. @throws {IpfsRequestError} `unsupported` */
export function assertHashKnown(cid: CID): void {
  if (cid.multihash.code !== IDENTITY && !byCode.has(cid.multihash.code)) throw unsupportedHash(cid)
}

function unsupportedHash(cid: CID): IpfsRequestError {
  return new IpfsRequestError(
    `cannot verify ${cid}: hash function 0x${cid.multihash.code.toString(16)} is not supported`,
    'unsupported'
  )
}

/** The key of a block in memory: its multihash as a latin1 string. */
export const multihashKey = (multihash: Uint8Array): string => Buffer.from(multihash).toString('latin1')

/** The last result of `blockKey`, which each layer of the store asks for in turn. */
let last: { readonly cid: CID; readonly key: string } | undefined

export function blockKey(cid: CID): string {
  if (last?.cid !== cid) last = { cid, key: multihashKey(cid.multihash.bytes) }
  return last.key
}

/** A CID as a short string, for memory and for the other thread. It is quicker to make and to read than the usual text. */
export const packCid = (cid: CID): string => Buffer.from(cid.bytes).toString('latin1')

export const unpackCid = (packed: string): CID => CID.decode(Buffer.from(packed, 'latin1'))

/** The CID by which a stored block is listed, because the store does not know its codec. */
export const rawCidOf = (multihash: Uint8Array): CID => CID.createV1(RAW, Digest.decode(multihash))

/** The bytes of an identity CID are in the CID; undefined for all others. */
export function inlineBytes(cid: CID): Uint8Array | undefined {
  return cid.multihash.code === IDENTITY ? cid.multihash.digest : undefined
}
