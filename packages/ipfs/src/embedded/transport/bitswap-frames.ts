/**
 * Encodes and decodes the parts of a bitswap 1.2.0 message that a node needs to fetch blocks: requests and their
 * responses. This is needed because `@helia/bitswap` does not export its codec. On the wire, each message is a
 * length-prefixed Protocol Buffers message.
 *
 * @see https://specs.ipfs.tech/bitswap-protocol/
 */

import { ByteReader, ByteWriter } from '@quorate/base'
import { bytesField, fieldNumber, fieldsOf, valuesOf, varintField } from '@quorate/base/protobuf'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { hashFunctionOf, MAX_BLOCK_BYTES } from '../../dag/cids.ts'

export const BITSWAP_PROTOCOL = '/ipfs/bitswap/1.2.0'

/**
 * Protobuf field numbers, in this order: of the message, its want list, a want list entry, a block, and a presence (a
 * statement that the sender has or lacks a block).
 */
const WANTLIST = 1
const PAYLOAD = 3
const PRESENCE = 4
const ENTRY = 1
const ENTRY_CID = 1
const PRIORITY = 2
const CANCEL = 3
const WANT_TYPE = 4
const SEND_DONT_HAVE = 5
const PREFIX = 1
const DATA = 2
const PRESENCE_CID = 1
const PRESENCE_TYPE = 2
/** Blocks with a shorter digest are ignored, because matching bytes could be forged by brute force. */
const MIN_DIGEST_BYTES = 20

/** Encodes the given fields, each with the value 1. */
const flags = (...numbers: number[]): Uint8Array => Buffer.concat(numbers.map((number) => varintField(number, 1)))

const REQUESTS = {
  /** Requests the block. A node that lacks the block does not respond. */
  silent: flags(),
  block: flags(PRIORITY, SEND_DONT_HAVE),
  /** Asks whether the node has the block. If the block is small, the node may respond with the block itself. */
  have: flags(PRIORITY, WANT_TYPE, SEND_DONT_HAVE),
  cancel: flags(CANCEL)
}

export type Request = keyof typeof REQUESTS

const frameOf = (wantlist: Uint8Array): Uint8Array => new ByteWriter().bytes(bytesField(WANTLIST, wantlist)).finish()

/** Encodes a length-prefixed message that contains one request for each CID. */
export function encodeWants(cids: readonly CID[], request: Request = 'silent'): Uint8Array {
  const entries = cids.map((cid) => bytesField(ENTRY, bytesField(ENTRY_CID, cid.bytes), REQUESTS[request]))
  return frameOf(Buffer.concat(entries))
}

/**
 * Extracts the want lists from a message, and yields each one as a separate length-prefixed message.
 *
 * @throws {MalformedError} if the message is malformed
 */
export function* requestsOf(message: Uint8Array): Generator<Uint8Array> {
  for (const wantlist of valuesOf(message, WANTLIST)) if (wantlist.length > 0) yield frameOf(wantlist)
}

/**
 * Yields the presences in a message. Each one states that the sender has or lacks a block.
 *
 * @throws if the message or a CID is malformed
 */
export function* decodePresences(message: Uint8Array): Generator<{ readonly cid: CID; readonly has: boolean }> {
  for (const presence of valuesOf(message, PRESENCE)) {
    let cid: CID | undefined
    let has = true
    for (const [tag, value] of fieldsOf(presence)) {
      const part = fieldNumber(tag)
      const bytes = value instanceof Uint8Array ? value : Uint8Array.of(value > 0 ? 1 : 0)
      if (part === PRESENCE_CID) cid = CID.decode(bytes)
      else if (part === PRESENCE_TYPE) has = bytes[0] === 0
    }
    if (cid !== undefined) yield { cid, has }
  }
}

/**
 * Yields the blocks in a message, each with a CID that is computed by hashing its bytes. The bytes share memory with
 * the message. Blocks that this node cannot verify or store are skipped.
 *
 * @throws {MalformedError} if the message is malformed
 */
export function* decodeBlocks(message: Uint8Array): Generator<{ readonly cid: CID; readonly bytes: Uint8Array }> {
  for (const block of valuesOf(message, PAYLOAD)) {
    const reader = new ByteReader(lastValue(block, PREFIX))
    const bytes = lastValue(block, DATA)
    const [, codec, code, digestBytes] = [reader.varint(), reader.varint(), reader.varint(), reader.varint()]
    const hash = hashFunctionOf(code)
    if (hash === undefined || digestBytes < MIN_DIGEST_BYTES || bytes.length > MAX_BLOCK_BYTES) continue
    yield { cid: CID.createV1(codec, Digest.create(code, hash.digest(bytes).subarray(0, digestBytes))), bytes }
  }
}

/**
 * Filters an outgoing message. Each block or presence for which `isWithheld` is true is replaced by a statement that
 * this node lacks the block.
 *
 * @param frame - the outgoing message, with its length prefix
 */
export function withholding(frame: Uint8Array, isWithheld: (cid: CID) => boolean): Uint8Array {
  const fields: Uint8Array[] = []
  let isChanged = false
  for (const [tag, value] of fieldsOf(new ByteReader(frame).bytes())) {
    const number = fieldNumber(tag)
    const field = value instanceof Uint8Array ? bytesField(number, value) : varintField(number, Number(value))
    const cid = offeredIn(field)
    if (cid === undefined || !isWithheld(cid)) fields.push(field)
    else {
      fields.push(bytesField(PRESENCE, bytesField(PRESENCE_CID, cid.bytes), flags(PRESENCE_TYPE)))
      isChanged = true
    }
  }
  return isChanged ? new ByteWriter().bytes(Buffer.concat(fields)).finish() : frame
}

/**
 * Returns the CID of the block or presence in a field, in the CID version that the other node requested. Undefined for
 * any other field.
 */
function offeredIn(field: Uint8Array): CID | undefined {
  const [block] = valuesOf(field, PAYLOAD)
  const [{ cid } = { cid: undefined }] = block === undefined ? decodePresences(field) : decodeBlocks(field)
  return block !== undefined && lastValue(block, PREFIX)[0] === 0 ? cid?.toV0() : cid
}

const lastValue = (message: Uint8Array, number: number): Uint8Array =>
  valuesOf(message, number).reduce((_earlier, value) => value, new Uint8Array(0))
