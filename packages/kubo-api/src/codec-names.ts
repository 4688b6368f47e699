/**
 * Looks up the codecs and hash functions that are named in command options.
 *
 * @see https://github.com/multiformats/multicodec/blob/master/table.csv
 */

import { BadRequestError } from '@quorate/client/api'
import { type HashFunction, hashFunctionNamed, hashFunctionOf, IDENTITY } from '@quorate/ipfs/dag'
import { quoted } from './options.ts'

/** The IPLD codecs in the multicodec table, by name. */
export const CODECS: ReadonlyMap<string, number> = new Map(
  Object.entries({
    cbor: 0x51,
    raw: 0x55,
    'dag-pb': 0x70,
    'dag-cbor': 0x71,
    'libp2p-key': 0x72,
    'git-raw': 0x78,
    'torrent-info': 0x7b,
    'torrent-file': 0x7c,
    'blake3-hashseq': 0x80,
    'leofcoin-block': 0x81,
    'leofcoin-tx': 0x82,
    'leofcoin-pr': 0x83,
    'dag-jose': 0x85,
    'dag-cose': 0x86,
    'eth-block': 0x90,
    'eth-block-list': 0x91,
    'eth-tx-trie': 0x92,
    'eth-tx': 0x93,
    'eth-tx-receipt-trie': 0x94,
    'eth-tx-receipt': 0x95,
    'eth-state-trie': 0x96,
    'eth-account-snapshot': 0x97,
    'eth-storage-trie': 0x98,
    'eth-receipt-log-trie': 0x99,
    'eth-receipt-log': 0x9a,
    'bitcoin-block': 0xb0,
    'bitcoin-tx': 0xb1,
    'bitcoin-witness-commitment': 0xb2,
    'zcash-block': 0xc0,
    'zcash-tx': 0xc1,
    'stellar-block': 0xd0,
    'stellar-tx': 0xd1,
    'decred-block': 0xe0,
    'decred-tx': 0xe1,
    'dash-block': 0xf0,
    'dash-tx': 0xf1,
    'swarm-manifest': 0xfa,
    'swarm-feed': 0xfb,
    beeson: 0xfc,
    'dag-json': 0x129,
    'swhid-1-snp': 0x1f0,
    json: 0x200,
    'rdfc-1': 0xb403,
    'json-jcs': 0xb601
  })
)

export const nameOfCodec = (code: number): string =>
  CODECS.entries().find(([, each]) => each === code)?.[0] ?? `Code(${code})`

const numberIn = (name: string): number => (/^(?:\d{1,9}|0x[\da-f]{1,8})$/i.test(name) ? Number(name) : -1)

/**
 * Returns the code of a codec.
 *
 * @param name - the name or number of a known codec, or a number in the private-use range
 * @throws {BadRequestError} if the codec is unknown
 */
export function codecNamed(name: string): number {
  const code = CODECS.get(name) ?? numberIn(name)
  if ((code >= 0x300000 && code < 0x400000) || CODECS.values().some((each) => each === code)) return code
  throw new BadRequestError(`unknown multicodec: ${quoted(name)}`)
}

export const identityHash: HashFunction = { name: 'identity', code: IDENTITY, digest: (bytes) => bytes }

export const hashOf = (code: number): HashFunction | undefined =>
  code === IDENTITY ? identityHash : hashFunctionOf(code)

/**
 * Returns the hash function with this name or number.
 *
 * @throws {BadRequestError} if the hash function is unknown
 */
export function hashNamed(name: string): HashFunction {
  const hash =
    name === 'identity'
      ? identityHash
      : (hashFunctionNamed(name === 'sha3' ? 'sha3-512' : name) ?? hashOf(numberIn(name)))
  if (hash === undefined) throw new BadRequestError(`unrecognized multihash function: ${name.slice(0, 80)}`)
  return hash
}
