/**
 * Decodes documents such as JSON or CBOR into the values of `ipld-value.ts`, and encodes them again. Decoding is
 * charged to the request's `Allowance`. Used by the IPFS proxy.
 */

import { errorMessage } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import type { Allowance } from './allowance.ts'
import { CBOR, DAG_CBOR, DAG_JSON, DAG_PB, JSON_CODEC, RAW } from './cids.ts'
import { decodeCbor, encodeCbor } from './ipld-cbor.ts'
import { decodeJson, encodeJson } from './ipld-json.ts'
import { decodePb, encodePb } from './ipld-pb.ts'
import { bufferOf, Decoding, type IpldValue, Output } from './ipld-value.ts'

/**
 * Maximum size of a document that is not stored as a block. It is large enough for the JSON form of nearly every block.
 */
export const MAX_DOCUMENT_BYTES = 16 * 1024 * 1024

interface Codec {
  readonly decode: (bytes: Buffer, decoding: Decoding, isDag: boolean) => IpldValue
  readonly encode: (value: IpldValue, output: Output, isDag: boolean) => void
}

function encodeRaw(value: IpldValue, output: Output): void {
  if (!(value instanceof Uint8Array)) throw new Error('the codec raw takes only bytes')
  output.write(value)
}

const cbor: Codec = { decode: decodeCbor, encode: encodeCbor }
const json: Codec = { decode: decodeJson, encode: encodeJson }
const CODECS: ReadonlyMap<number, Codec> = new Map([
  [CBOR, cbor],
  [RAW, { decode: (bytes) => bytes, encode: encodeRaw }],
  [DAG_PB, { decode: decodePb, encode: encodePb }],
  [DAG_CBOR, cbor],
  [DAG_JSON, json],
  [JSON_CODEC, json]
])

export const isDocumentCodec = (code: number): boolean => CODECS.has(code)

function withCodec<T>(code: number, work: (codec: Codec, isDag: boolean) => T): T {
  const codec = CODECS.get(code)
  if (codec === undefined)
    throw new IpfsRequestError(
      `codec 0x${code.toString(16)} is not supported. block/get reads the block`,
      'unsupported'
    )
  try {
    return work(codec, code !== CBOR && code !== JSON_CODEC)
  } catch (cause) {
    throw new IpfsRequestError(errorMessage(cause), 'bad-request', { cause })
  }
}

/** A decoded document. Its memory is charged to the request until the document is disposed of. */
export interface IpldDocument extends Disposable {
  readonly value: IpldValue
}

/**
 * Decodes a document with the codec `code`.
 *
 * @throws {IpfsRequestError} `bad-request` if the document is malformed or too large, or `unsupported` if the codec is
 *   not supported
 */
export async function decodeDocument(code: number, bytes: Uint8Array, allowance: Allowance): Promise<IpldDocument> {
  const decoding = new Decoding()
  const value = withCodec(code, ({ decode }, isDag) => decode(bufferOf(bytes), decoding, isDag))
  const heldBytes = bytes.length + decoding.memoryBytes
  allowance.hold(heldBytes)
  await allowance.turn(heldBytes)
  return { value, [Symbol.dispose]: () => allowance.hold(-heldBytes) }
}

/**
 * Encodes a value with the codec `code`.
 *
 * @throws {IpfsRequestError} `bad-request` if the codec cannot represent the value, or if the result is too large
 */
export function encodeDocument(code: number, value: IpldValue): Uint8Array {
  const output = new Output(MAX_DOCUMENT_BYTES)
  withCodec(code, ({ encode }, isDag) => encode(value, output, isDag))
  return output.bytes
}

/**
 * Returns the map field with this name, or the list element with this index.
 *
 * @param name - a latin1 string with one character for each byte
 */
export function childOf(value: IpldValue, name: string): IpldValue | undefined {
  if (Array.isArray(value)) return /^\d+$/.test(name) ? value[Number(name)] : undefined
  return value instanceof Map ? value.get(name) : undefined
}

/** Builds the error for a missing link. The message is Kubo's, because its clients match on the text. */
export const noLink = (name: string, cid: CID | string): Error =>
  new IpfsRequestError(`no link named ${JSON.stringify(name)} under ${cid}`, 'not-found')
