/**
 * Encodes and parses the frames of a direct connection. A frame consists of its type (1 byte), the call ID (4 bytes,
 * little endian), the payload length (4 bytes, little endian), and the payload. The reader copies each payload into a
 * buffer from a pool of reusable buffers.
 */

import { takeBlockBuffer } from '../../../dag/block-buffers.ts'
import { malformed } from '../block-frames.ts'

/** The frame types. The response to a `call` is any number of `item` frames, followed by `end` or `failure`. */
export const FRAME = { call: 1, item: 2, end: 3, failure: 4 } as const
const HEADER_BYTES = 9

export interface Frame {
  readonly type: number
  readonly id: number
  readonly bytes: Buffer
}

export function encodeHeader(type: number, id: number, length: number): Buffer {
  const header = Buffer.allocUnsafe(HEADER_BYTES)
  header.writeUInt32LE(length, header.writeUInt32LE(id, header.writeUInt8(type)))
  return header
}

export class FrameReader {
  readonly #maxBytes: number
  readonly #onFrame: (frame: Frame) => void
  readonly #header = Buffer.alloc(HEADER_BYTES)
  #target: Buffer = this.#header
  #filled = 0

  constructor(maxBytes: number, onFrame: (frame: Frame) => void) {
    this.#maxBytes = maxBytes
    this.#onFrame = onFrame
  }

  /**
   * Parses received bytes, and calls `onFrame` for each complete frame. No reference to `chunk` is kept, so the caller
   * may reuse it.
   *
   * @throws {IpfsRequestError} if a frame is too long
   */
  read(chunk: Buffer, length = chunk.length): void {
    const header = this.#header
    for (let at = 0; at < length; ) {
      const copied = chunk.copy(this.#target, this.#filled, at, length)
      at += copied
      this.#filled += copied
      if (this.#filled < this.#target.length) return
      this.#filled = 0
      if (this.#target === header) {
        const bytes = header.readUInt32LE(5)
        if (bytes > this.#maxBytes) throw malformed(`a frame of ${bytes} bytes`)
        this.#target = takeBlockBuffer(bytes)
        if (bytes > 0) continue
      }
      const bytes = this.#target
      this.#target = header
      this.#onFrame({ type: header[0]!, id: header.readUInt32LE(1), bytes })
    }
  }
}
