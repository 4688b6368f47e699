/**
 * Extracts the links of a block, which a recursive pin must follow. Blocks come from untrusted nodes, so an invalid
 * block must cause nothing worse than an `IpfsRequestError`. Called by `dag-walk.ts`.
 */

import { orUndefined } from '@quorate/base'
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

/**
 * The function that extracts the links for each codec that has links and that Kubo supports. Each function accepts at
 * least the blocks that Kubo can pin.
 */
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

/** Whether a block is raw or the chunk of a file, which shows without decoding it. */
export const isPlainLeaf = (cid: CID, bytes: Uint8Array): boolean =>
  isLeafCodec(cid) || (cid.code === DAG_PB && isOnlyData(bytes))

/**
 * Returns the links of a block, in the order in which they appear.
 *
 * @throws {IpfsRequestError} `unsupported` if the codec is unknown, or `corrupt` if the bytes are not valid for the
 *   codec
 */
export function linksOf(cid: CID, bytes: Uint8Array): CID[] {
  assertCodecKnown(cid)
  try {
    return READERS.get(cid.code)?.(bytes) ?? []
  } catch (cause) {
    throw malformedBlock(cid, cause)
  }
}

/**
 * The DAG-PB nodes with many links that were parsed last. To pin a changed folder, a node goes through the links of its
 * new and its previous version several times. They are found by their bytes, because a CID may not be verified yet.
 */
const recent: { readonly bytes: Buffer; readonly links: readonly string[] }[] = []
const RECENT = { nodes: 4, leastLinks: 32, mostBytes: 512 * 1024 } as const

function packedPbLinks(bytes: Uint8Array): readonly string[] {
  const known = recent.find((node) => node.bytes.length === bytes.length && node.bytes.equals(bytes))
  const links = known?.links ?? new PbNode(bytes).links()
  if (known === undefined && links.length >= RECENT.leastLinks && bytes.length <= RECENT.mostBytes)
    if (recent.unshift({ bytes: Buffer.from(bytes), links }) > RECENT.nodes) recent.pop()
  return links
}

/** Returns the same links as `linksOf`, but encoded by `packCid`, which takes much less memory. */
export function packedLinksOf(cid: CID, bytes: Uint8Array): readonly string[] {
  // `linksOf` either accepts a block that `PbNode` refuses, because it is less strict, or throws a descriptive error.
  const links = cid.code === DAG_PB ? orUndefined(() => packedPbLinks(bytes)) : undefined
  return links ?? linksOf(cid, bytes).map(packCid)
}

export const malformedBlock = (cid: CID, cause: unknown): IpfsRequestError =>
  new IpfsRequestError(`block ${cid} is malformed: ${(cause as Error).message}`, 'corrupt', { cause })

/**
 * Whether a block has links. Also returns true if the links cannot be read, so that a later walk of the DAG reports the
 * error.
 */
export function mayHaveLinks(cid: CID, bytes: Uint8Array): boolean {
  if (cid.code === DAG_PB) return bytes.length > 0 && !isOnlyData(bytes)
  return orUndefined(() => linksOf(cid, bytes))?.length !== 0
}
