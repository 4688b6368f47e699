/**
 * Encodes the two parts of a bitswap 1.2.0 message that `suppliers.ts` needs: requests for blocks, and blocks. `@helia/bitswap` does not export its
 * codec. A message is a Protocol Buffers message with its length before it.
 *
 * @see https://specs.ipfs.tech/bitswap-protocol/
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { hashFunctionOf, MAX_BLOCK_BYTES } from '../../dag/cids.ts'

export const BITSWAP_PROTOCOL = '/ipfs/bitswap/1.2.0'

/** Field numbers of the message, of its want list, of an entry there, and of a block. */
const WANTLIST = 1
const PAYLOAD = 3
const ENTRY = 1
const ENTRY_CID = 1
const PREFIX = 1
const DATA = 2
/** Wire types of Protocol Buffers. Bitswap uses no others. */
const VARINT = 0
const BYTES = 2
/** A shorter digest could be found by trial. */
const MIN_DIGEST_BYTES = 20

const field = (number: number, bytes: Uint8Array): Uint8Array =>
  new ByteWriter(16 + bytes.length)
    .u8((number << 3) | BYTES)
    .bytes(bytes)
    .finish()

/** A message that requests these blocks, with its length before it. */
export function encodeWants(cids: readonly CID[]): Uint8Array {
  const entries = cids.map((cid) => field(ENTRY, field(ENTRY_CID, cid.bytes)))
  return new ByteWriter().bytes(field(WANTLIST, Buffer.concat(entries))).finish()
}

/**
 * The blocks of a message, each with the CID that its bytes hash to. They share memory with the message. Skips blocks that this node cannot verify or store.
 *
 * @throws {MalformedError} if the message is malformed
 */
export function* decodeBlocks(message: Uint8Array): Generator<{ readonly cid: CID; readonly bytes: Uint8Array }> {
  for (const [number, block] of fieldsOf(message)) {
    if (number !== PAYLOAD) continue
    let prefix: Uint8Array = new Uint8Array(0)
    let bytes = prefix
    for (const [part, value] of fieldsOf(block)) {
      if (part === PREFIX) prefix = value
      else if (part === DATA) bytes = value
    }
    const reader = new ByteReader(prefix)
    const [, codec, code, digestBytes] = [reader.varint(), reader.varint(), reader.varint(), reader.varint()]
    const hash = hashFunctionOf(code)
    if (hash === undefined || digestBytes < MIN_DIGEST_BYTES || bytes.length > MAX_BLOCK_BYTES) continue
    yield { cid: CID.createV1(codec, Digest.create(code, hash.digest(bytes).subarray(0, digestBytes))), bytes }
  }
}

/** The fields that contain bytes, with their numbers. */
function* fieldsOf(message: Uint8Array): Generator<readonly [number, Uint8Array]> {
  for (const reader = new ByteReader(message); reader.remaining > 0; ) {
    const tag = reader.varint()
    if (tag % 8 === BYTES) yield [Math.floor(tag / 8), reader.bytes()]
    else if (tag % 8 === VARINT) reader.skipVarint()
    else throw new MalformedError(`a bitswap message has a field of type ${tag % 8}`)
  }
}
