/**
 * The binary format of the RPC frames. Numbers are little endian. Every frame begins with its type (1 byte) and the ID
 * of the call (4 bytes). The caller chooses the ID, which is unique within its stream. *Credit* is the number of
 * response bytes that the server may send. In the table, sizes in bytes are in parentheses.
 *
 * | type | sender | rest of the frame |
 * | --- | --- | --- |
 * | REQUEST | caller | initial credit (4), length of the method name (1), the method name, the request |
 * | CREDIT | caller | additional credit (4) |
 * | CANCEL | caller | nothing |
 * | RESPONSE | server | the whole response; completes the call |
 * | ITEM | server | one item of a streamed response; uses up credit (see `itemCost`) |
 * | END | server | nothing; completes a streamed response |
 * | FAILURE | server | refused or failed (1), then name, code and message, each after its length (2); ends the call |
 */

import { ByteReader, ByteWriter, orUndefined } from '@quorate/base'

export const RpcFrame = { request: 1, credit: 2, cancel: 3, response: 4, item: 5, end: 6, failure: 7 } as const

/** The name, code and message of an error are each truncated to this length before they are sent. */
const MAX_TEXT_BYTES = 4096

/**
 * Returns the size of the largest possible frame, which is either a request with the longest method name or a failure
 * with the longest texts.
 */
export const maxRpcFrameBytes = (maxMessageBytes: number): number =>
  Math.max(1 + 4 + 4 + 1 + 255 + maxMessageBytes, 1 + 4 + 1 + 3 * (2 + MAX_TEXT_BYTES))

export interface RpcFailure {
  /** True if the call was refused before it ran. False if it ran and failed. */
  readonly refused: boolean
  readonly name: string
  readonly code: string
  readonly message: string
}

export interface RpcRequest {
  readonly credit: number
  readonly method: string
  readonly payload: Uint8Array
}

const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** Encodes the type and the ID at the start of a frame. */
export function frameHead(type: number, id: number): Uint8Array {
  return new ByteWriter(5).u8(type).u32(id).finish()
}

export function creditFrame(id: number, bytes: number): Uint8Array {
  return new ByteWriter(9).u8(RpcFrame.credit).u32(id).u32(bytes).finish()
}

/**
 * Encodes everything before the payload of a request.
 *
 * @throws {RangeError} when the method's name is longer than 255 bytes
 */
export function requestHead(id: number, credit: number, method: string): Uint8Array {
  const name = encoder.encode(method)
  if (name.length > 255)
    throw new RangeError(`The name of a method may have at most 255 bytes, but this one has ${name.length}`)
  return new ByteWriter(10 + name.length).u8(RpcFrame.request).u32(id).u32(credit).u8(name.length).raw(name).finish()
}

export function failureFrame(id: number, failure: RpcFailure): Uint8Array {
  const frame = new ByteWriter().u8(RpcFrame.failure).u32(id)
  frame.u8(failure.refused ? 1 : 0)
  for (const text of [failure.name, failure.code, failure.message]) {
    const bytes = encoder.encode(text).subarray(0, MAX_TEXT_BYTES)
    frame.u16(bytes.length).raw(bytes)
  }
  return frame.finish()
}

/** Reads the type and the ID of a frame. Undefined if the frame is too short. */
export function readHead(frame: Uint8Array): { type: number; id: number } | undefined {
  if (frame.length < 5) return undefined
  return { type: frame[0]!, id: readU32(frame, 1) }
}

/**
 * Each item uses this much credit in addition to its payload. Otherwise an unlimited number of empty items could fill
 * the memory of either side.
 */
const ITEM_OVERHEAD_BYTES = 64

/** The credit that an item uses. Both sides compute the same number. */
export const itemCost = (payload: Uint8Array): number => payload.length + ITEM_OVERHEAD_BYTES

/** The bytes after the type and the ID. */
export const payloadOfFrame = (frame: Uint8Array): Uint8Array => frame.subarray(5)

export function readCredit(frame: Uint8Array): number | undefined {
  return frame.length === 9 ? readU32(frame, 5) : undefined
}

export function readRequest(frame: Uint8Array): RpcRequest | undefined {
  if (frame.length < 10) return undefined
  const end = 10 + frame[9]!
  if (frame.length < end) return undefined
  return { credit: readU32(frame, 5), method: decoder.decode(frame.subarray(10, end)), payload: frame.subarray(end) }
}

export function readFailure(frame: Uint8Array): RpcFailure | undefined {
  const reader = new ByteReader(payloadOfFrame(frame))
  const text = (): string => decoder.decode(reader.raw(reader.u16()))
  return orUndefined(() => ({ refused: reader.u8() === 1, name: text(), code: text(), message: text() }))
}

const readU32 = (bytes: Uint8Array, at: number): number =>
  (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
