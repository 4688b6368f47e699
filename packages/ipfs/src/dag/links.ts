/**
 * Extracts the links of a block. A recursive pin also needs every linked block. The bytes come from untrusted nodes, so invalid ones cause
 * only an `IpfsRequestError`. Called by `dag-walk.ts`.
 */

import { decode as decodeCbor } from '@ipld/dag-cbor'
import { decode as decodePb } from '@ipld/dag-pb'
import { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { DAG_CBOR, DAG_JSON, DAG_PB, RAW } from './cids.ts'

/** Codecs without links: raw, plain CBOR, plain JSON, and signed libp2p records. */
const LEAF_CODECS: ReadonlySet<number> = new Set([RAW, 0x51, 0x0200, 0x72])

/** @throws {IpfsRequestError} `unsupported` if the links of this codec cannot be read */
export function assertCodecKnown(cid: CID): void {
  if (LEAF_CODECS.has(cid.code) || cid.code === DAG_PB || cid.code === DAG_CBOR || cid.code === DAG_JSON) return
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
  if (isLeafCodec(cid)) return []
  try {
    if (cid.code === DAG_PB) return isOnlyData(bytes) ? [] : decodePb(bytes).Links.map((link) => link.Hash)
    const links: CID[] = []
    collect(
      cid.code === DAG_CBOR ? decodeCbor(bytes) : JSON.parse(new TextDecoder().decode(bytes)),
      cid.code === DAG_JSON,
      links
    )
    return links
  } catch (cause) {
    throw new IpfsRequestError(`block ${cid} is malformed: ${(cause as Error).message}`, 'corrupt', { cause })
  }
}

/** True also if the links cannot be read. A walk of the DAG then tells why. */
export function mayHaveLinks(cid: CID, bytes: Uint8Array): boolean {
  if (cid.code === DAG_PB) return bytes.length > 0 && !isOnlyData(bytes)
  try {
    return linksOf(cid, bytes).length > 0
  } catch {
    return true
  }
}

/** Whether a dag-pb node consists of one field `Data`, as the chunks of a file do: its tag, its length as a varint, and that many bytes. */
function isOnlyData(bytes: Uint8Array): boolean {
  if (bytes[0] !== 0x0a) return false
  let length = 0
  for (let at = 1; at <= 4 && at < bytes.length; at++) {
    length |= (bytes[at]! & 0x7f) << (7 * (at - 1))
    if (bytes[at]! < 0x80) return at + 1 + length === bytes.length
  }
  return false
}

/** Without recursion, because a malicious block can be nested deeply enough to overflow the stack. */
function collect(root: unknown, isJson: boolean, links: CID[]): void {
  const stack: unknown[] = [root]
  while (stack.length > 0) {
    const value = stack.pop()
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) continue
    const cid = CID.asCID(value)
    if (cid !== null) {
      links.push(cid)
      continue
    }
    if (Array.isArray(value)) {
      for (let i = value.length - 1; i >= 0; i--) stack.push(value[i])
      continue
    }
    // DAG-JSON writes a link as {"/": "<cid>"}, and bytes as {"/": {"bytes": …}}.
    const slash: unknown = isJson ? (value as Record<string, unknown>)['/'] : undefined
    if (slash !== undefined && Object.keys(value).length === 1) {
      if (typeof slash === 'string') links.push(CID.parse(slash))
      continue
    }
    const children = Object.values(value)
    for (let i = children.length - 1; i >= 0; i--) stack.push(children[i])
  }
}
