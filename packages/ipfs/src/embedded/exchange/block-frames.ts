/**
 * Encodes the messages of the block protocol between nodes that know each other. Pure functions for both ends: `block-client.ts` and
 * `block-server.ts`.
 *
 * A list of CIDs has for each CID: its length (1 byte), the CID. A list of records has for each block: the length of the CID (1 byte), the
 * CID, the length of the block plus one (4 bytes, little endian), the block. A length of 0 means that the sender does not have the block.
 */

import { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../../errors.ts'

/** The maximum number of CIDs in a request. */
export const MAX_CIDS = 256

/** A message of this size shows that a direct connection is worth its handshake. */
export const BULK_BYTES = 64 * 1024
/** The two lengths in a record. */
const RECORD_HEAD_BYTES = 5

export interface BlockRecord {
  readonly cid: CID
  /** Undefined if the sender does not have the block. */
  readonly bytes: Uint8Array | undefined
}

export function encodeCids(cids: readonly CID[]): Uint8Array {
  return Buffer.concat(cids.flatMap(({ bytes }) => [Uint8Array.of(bytes.length), bytes]))
}

/** @throws {IpfsRequestError} `bad-request` if the message is malformed or has more than `MAX_CIDS` CIDs */
export function decodeCids(bytes: Uint8Array): CID[] {
  const cids: CID[] = []
  for (let at = 0; at < bytes.length; ) {
    const end = at + 1 + (bytes[at] as number)
    if (cids.length === MAX_CIDS) throw malformed(`more than ${MAX_CIDS} CIDs`)
    cids.push(readCid(bytes, at + 1, end))
    at = end
  }
  return cids
}

/** The maximum number of nodes in a request that a relay passes on. */
export const MAX_RELAYED_NODES = 1024

/** The length of the IDs (4 bytes, little endian), the IDs of the nodes with spaces between them, a list of CIDs. */
export function encodeRelayed(nodes: readonly string[], cids: readonly CID[]): Uint8Array {
  const ids = Buffer.from(nodes.join(' '), 'latin1')
  const head = Buffer.allocUnsafe(4)
  head.writeUInt32LE(ids.length)
  return Buffer.concat([head, ids, encodeCids(cids)])
}

/** @throws {IpfsRequestError} `bad-request` if the message is malformed, names a node twice, or has too many nodes or CIDs */
export function decodeRelayed(bytes: Uint8Array): { readonly nodes: string[]; readonly cids: CID[] } {
  const message = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const end = message.length < 4 ? Number.POSITIVE_INFINITY : 4 + message.readUInt32LE()
  if (end > message.length) throw malformed('a list of nodes that is longer than its message')
  const nodes = message.toString('latin1', 4, end).split(' ', MAX_RELAYED_NODES + 1)
  if (nodes.length > MAX_RELAYED_NODES) throw malformed(`more than ${MAX_RELAYED_NODES} nodes`)
  if (new Set(nodes).size < nodes.length) throw malformed('a list that has a node twice')
  return { nodes, cids: decodeCids(message.subarray(end)) }
}

export function encodeRecord({ cid, bytes }: BlockRecord): Uint8Array[] {
  const head = Buffer.allocUnsafe(cid.bytes.length + RECORD_HEAD_BYTES)
  head[0] = cid.bytes.length
  head.set(cid.bytes, 1)
  head.writeUInt32LE(bytes === undefined ? 0 : bytes.length + 1, head.length - 4)
  return bytes === undefined ? [head] : [head, bytes]
}

/** Decodes records. The blocks share memory with `message`. @throws {IpfsRequestError} `bad-request` if the message is malformed */
export function* decodeRecords(message: Uint8Array): Generator<BlockRecord> {
  const view = new DataView(message.buffer, message.byteOffset, message.byteLength)
  for (let at = 0; at < message.length; ) {
    const cidEnd = at + 1 + (message[at] as number)
    const cid = readCid(message, at + 1, cidEnd)
    if (cidEnd + 4 > message.length) throw malformed('a record without a length')
    const length = view.getUint32(cidEnd, true)
    const start = cidEnd + 4
    at = length === 0 ? start : start + length - 1
    if (at > message.length) throw malformed('a block that is longer than its message')
    yield { cid, bytes: length === 0 ? undefined : message.subarray(start, at) }
  }
}

/** Whether the record is all of its message. Only then may the receiver of the block use its memory again. */
export const isAlone = ({ cid, bytes }: BlockRecord, message: Uint8Array): boolean =>
  cid.bytes.length + RECORD_HEAD_BYTES + (bytes?.length ?? 0) === message.length

function readCid(bytes: Uint8Array, start: number, end: number): CID {
  if (end > bytes.length) throw malformed('a CID that is longer than its message')
  try {
    // A copy, because the memory of the message may be used again.
    return CID.decode(new Uint8Array(bytes.subarray(start, end)))
  } catch (cause) {
    throw malformed(`what is no CID: ${(cause as Error).message}`)
  }
}

function malformed(what: string): IpfsRequestError {
  return new IpfsRequestError(`a known IPFS node sent ${what}`, 'bad-request')
}

/** Precedes the records of copied blocks: the ID of their upload, chosen by the sender (4 bytes, little endian). */
export const UPLOAD_ID_BYTES = 4

export function encodeUploadId(id: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(UPLOAD_ID_BYTES)
  bytes.writeUInt32LE(id, 0)
  return bytes
}

export function readUploadId(message: Uint8Array): number {
  if (message.length < UPLOAD_ID_BYTES) throw malformed('an upload without a number')
  return new DataView(message.buffer, message.byteOffset, UPLOAD_ID_BYTES).getUint32(0, true)
}
