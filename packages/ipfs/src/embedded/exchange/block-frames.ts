/**
 * Encodes and decodes the messages of the block protocol, which transfers blocks between nodes that know each other.
 * These are pure functions, used by both `block-requests.ts` and `block-server.ts`.
 *
 * - In a list of CIDs, each entry consists of the length of the CID (1 byte) and the CID.
 * - A list of records is a *batch*. Each record consists of the length of the CID (1 byte), the CID, the length of the
 *   block plus one (4 bytes, little endian), and the block. A value of 0 in the 4-byte field means that the sender does
 *   not have the block.
 * - A `get` is a list of CIDs. The first one is an identity CID that contains the *terms*: the limit in bytes (4 bytes,
 *   little endian), and 1 byte that is 1 if descendants are wanted, or 2 if only public blocks are.
 */

import { ByteWriter } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { IDENTITY, inlineBytes, RAW, unpackCid } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'

/** The maximum number of CIDs in a request. */
export const MAX_CIDS = 256
/** The maximum number of blocks that a `get` asks for, beside its terms. */
export const MAX_WANTED = MAX_CIDS - 1
const TERMS_BYTES = 5
/** The maximum number of records in a message. A decoded record takes about 700 bytes, however small its block is. */
export const MAX_RECORDS = 4096

/**
 * A message of at least this size indicates a bulk transfer, for which opening a direct connection
 * (`direct/direct-links.ts`) is worth the cost of the handshake.
 */
export const BULK_BYTES = 64 * 1024
/** The combined size of the two length fields in a record. */
export const RECORD_HEAD_BYTES = 5

export interface BlockRecord {
  readonly cid: CID
  /** Undefined if the sender does not have the block. */
  readonly bytes: Uint8Array | undefined
}

/** A record as it has arrived. */
export interface ReceivedRecord extends BlockRecord {
  /** The CID in the encoding of `packCid`. */
  readonly packedCid: string
  /** The bytes of the whole record, with which it can be passed on. */
  readonly parts: readonly Uint8Array[]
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
    cids.push(readCid(packedCidAt(viewOf(bytes), at + 1, end)))
    at = end
  }
  return cids
}

export interface GetTerms {
  /** The response ends with the block that reaches this size. The caller must ask again for the blocks after it. */
  readonly limitBytes: number
  /** Whether the response may continue with blocks below the requested ones. */
  readonly withBelow: boolean
  /** Whether blocks that are not public count as missing. It takes precedence over `withBelow`. */
  readonly onlyPublic?: boolean
}

export function withTerms({ limitBytes, withBelow, onlyPublic }: GetTerms, cids: readonly CID[]): CID[] {
  const head = Buffer.from([1, RAW, IDENTITY, TERMS_BYTES, 0, 0, 0, 0, onlyPublic ? 2 : Number(withBelow)])
  head.writeUInt32LE(Math.ceil(limitBytes), 4)
  return [unpackCid(head.toString('latin1')), ...cids]
}

/** @throws like `decodeCids`, and if a request that is not empty lacks its terms */
export function decodeGet(request: Uint8Array): GetTerms & { readonly cids: CID[] } {
  const [first, ...cids] = decodeCids(request)
  // An empty request confirms a new direct connection.
  if (first === undefined) return { cids, limitBytes: 0, withBelow: false }
  const terms = inlineBytes(first)
  if (terms?.length !== TERMS_BYTES) throw malformed('a request without its terms')
  return {
    cids,
    limitBytes: viewOf(terms).readUInt32LE(),
    withBelow: terms[4] === 1,
    ...(terms[4] === 2 && { onlyPublic: true })
  }
}

/** The maximum number of nodes in a request that a relay passes on. */
export const MAX_RELAYED_NODES = 1024

/**
 * Encodes a request to a relay. It consists of the length of the ID list (4 bytes, little endian), the IDs of the
 * target nodes separated by spaces, and a list of CIDs.
 */
export function encodeRelayed(nodes: readonly string[], cids: readonly CID[]): Uint8Array {
  const ids = Buffer.from(nodes.join(' '), 'latin1')
  return new ByteWriter().u32(ids.length).raw(ids).raw(encodeCids(cids)).finish()
}

/**
 * @throws {IpfsRequestError} `bad-request` if the message is malformed, names a node twice, or has too many nodes or
 *   CIDs
 */
export function decodeRelayed(bytes: Uint8Array): { readonly nodes: string[]; readonly cids: CID[] } {
  const message = viewOf(bytes)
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

/**
 * Decodes records. The blocks share memory with `message`.
 *
 * @throws {IpfsRequestError} `bad-request` if the message is malformed
 */
export function decodeRecords(message: Uint8Array): ReceivedRecord[] {
  const view = viewOf(message)
  const records: ReceivedRecord[] = []
  for (let at = 0, end = 0; at < view.length; at = end) {
    const start = at + view[at]! + RECORD_HEAD_BYTES
    const packedCid = packedCidAt(view, at + 1, start - 4)
    const cid = readCid(packedCid)
    if (start > view.length) throw malformed('a record without a length')
    const length = view.readUInt32LE(start - 4)
    end = start + Math.max(0, length - 1)
    if (end > view.length) throw malformed('a block that is longer than its message')
    const bytes = length === 0 ? undefined : message.subarray(start, end)
    if (records.push({ cid, packedCid, bytes, parts: [message.subarray(at, end)] }) > MAX_RECORDS)
      throw malformed(`more than ${MAX_RECORDS} blocks in one message`)
  }
  return records
}

const viewOf = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

function packedCidAt(message: Buffer, start: number, end: number): string {
  if (end > message.length) throw malformed('a CID that is longer than its message')
  return message.toString('latin1', start, end)
}

function readCid(packed: string): CID {
  try {
    return unpackCid(packed)
  } catch (cause) {
    throw malformed(`what is no CID: ${(cause as Error).message}`)
  }
}

export function malformed(what: string): IpfsRequestError {
  return new IpfsRequestError(`a known IPFS node sent ${what}`, 'bad-request')
}

/**
 * The size of the upload ID that precedes the records in a message with pushed blocks. The sender chooses the ID, and
 * encodes it in little endian.
 */
export const UPLOAD_ID_BYTES = 4

export function encodeUploadId(id: number): Uint8Array {
  return new ByteWriter(UPLOAD_ID_BYTES).u32(id % 2 ** 32).finish()
}

export function readUploadId(message: Uint8Array): number {
  if (message.length < UPLOAD_ID_BYTES) throw malformed('an upload without a number')
  return new DataView(message.buffer, message.byteOffset, UPLOAD_ID_BYTES).getUint32(0, true)
}
