/**
 * Extracts the links of a block. A recursive pin also needs every linked block. The bytes come from untrusted nodes, so invalid ones cause
 * only an `IpfsRequestError`. Called by `dag-walk.ts`.
 */

import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { cborLinks, joseLinks } from './cbor-links.ts'
import { CBOR, DAG_CBOR, DAG_JOSE, DAG_JSON, DAG_PB, GIT_RAW, JSON_CODEC, packCid, RAW } from './cids.ts'
import { gitLinks } from './git-links.ts'
import { jsonLinks } from './json-links.ts'
import { isOnlyData, pbLinks } from './pb-links.ts'
import { PbNode } from './pb-node.ts'

/** Codecs without links: raw, plain CBOR, plain JSON, and signed libp2p records. */
const LEAF_CODECS: ReadonlySet<number> = new Set([RAW, CBOR, JSON_CODEC, 0x72])

/** The codecs with links that Kubo has. Each reader accepts at least the blocks that Kubo pins. */
const READERS: ReadonlyMap<number, (bytes: Uint8Array) => CID[]> = new Map([
  [DAG_PB, pbLinks],
  [DAG_CBOR, cborLinks],
  [DAG_JSON, jsonLinks],
  [DAG_JOSE, joseLinks],
  [GIT_RAW, gitLinks]
])

/** @throws {IpfsRequestError} `unsupported` if the links of this codec cannot be read */
export function assertCodecKnown(cid: CID): void {
  if (LEAF_CODECS.has(cid.code) || READERS.has(cid.code)) return
  throw new IpfsRequestError(
    `cannot follow the links of ${cid}: codec 0x${cid.code.toString(16)} is not supported`,
    'unsupported'
  )
}

/** True if blocks of this codec have no links, so that they need not be read. */
export function isLeafCodec(cid: Pick<CID, 'code'>): boolean {
  return LEAF_CODECS.has(cid.code)
}

/**
 * Returns the links in the order of the block. @throws {IpfsRequestError} `unsupported`, or `corrupt` if the bytes do not match the codec
 */
export function linksOf(cid: CID, bytes: Uint8Array): CID[] {
  assertCodecKnown(cid)
  try {
    return READERS.get(cid.code)?.(bytes) ?? []
  } catch (cause) {
    throw malformedBlock(cid, cause)
  }
}

/** The same links as `packCid` makes them, which need much less memory. */
export function packedLinksOf(cid: CID, bytes: Uint8Array): string[] {
  try {
    if (cid.code === DAG_PB) return new PbNode(bytes).links()
  } catch {
    // `linksOf` is less strict, or names the fault.
  }
  return linksOf(cid, bytes).map(packCid)
}

export const malformedBlock = (cid: CID, cause: unknown): IpfsRequestError =>
  new IpfsRequestError(`block ${cid} is malformed: ${(cause as Error).message}`, 'corrupt', { cause })

/** True also if the links cannot be read. A walk of the DAG then tells why. */
export function mayHaveLinks(cid: CID, bytes: Uint8Array): boolean {
  if (cid.code === DAG_PB) return bytes.length > 0 && !isOnlyData(bytes)
  try {
    return linksOf(cid, bytes).length > 0
  } catch {
    return true
  }
}
