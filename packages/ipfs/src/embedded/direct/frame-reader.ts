/**
 * The frames of a direct connection: the type (1 byte), the number of the call and the length (4 bytes each, little endian), and that many bytes.
 * The reader copies each frame into memory that is used again and again.
 */

import { takeBlockBuffer } from '../../dag/block-buffers.ts'
import { IpfsRequestError } from '../../errors.ts'

/** A call is answered by any number of items, and then `end` or `failure`. */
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

  /** Keeps nothing of `chunk`. @throws {IpfsRequestError} if a frame is too long */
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
        if (bytes > this.#maxBytes)
          throw new IpfsRequestError(`a known IPFS node sent a frame of ${bytes} bytes`, 'bad-request')
        this.#target = takeBlockBuffer(bytes)
        if (bytes > 0) continue
      }
      const bytes = this.#target
      this.#target = header
      this.#onFrame({ type: header[0]!, id: header.readUInt32LE(1), bytes })
    }
  }
}
