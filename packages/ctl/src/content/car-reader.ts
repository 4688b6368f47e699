/**
 * Splits a CAR stream into its blocks. All blocks are assembled in one buffer, so that a long download allocates
 * nothing for each block. The blocks are not verified here. Used by `download.ts`.
 *
 * @see https://ipld.io/specs/transport/car/carv1/
 */

import { MAX_BLOCK_BYTES } from '@quorate/backup/blocks'

/** A section is a block together with its CID. */
const MAX_SECTION_BYTES = MAX_BLOCK_BYTES + 4096

/** The peer has sent something other than the requested content. */
export class WrongAnswerError extends Error {
  static override readonly name = 'WrongAnswerError'
  override readonly name = 'WrongAnswerError'
}

export class CarReader implements AsyncDisposable {
  readonly #chunks: AsyncIterator<Uint8Array>
  readonly #buffer = Buffer.allocUnsafeSlow(MAX_SECTION_BYTES)
  #chunk: Uint8Array = new Uint8Array()
  /** The position of the first unread byte in `#chunk`. */
  #at = 0
  #isAfterHeader = false

  constructor(body: AsyncIterable<Uint8Array>) {
    this.#chunks = body[Symbol.asyncIterator]()
  }

  /**
   * Reads the next section, which is a CID followed by its block. The bytes are valid only until the next call.
   *
   * @returns undefined if the stream ends before the section is complete
   */
  async next(): Promise<Uint8Array | undefined> {
    if (!this.#isAfterHeader) {
      this.#isAfterHeader = true
      if ((await this.next()) === undefined) return undefined
    }
    let length = 0
    for (let factor = 1, byte = 0x80; byte >= 0x80; factor *= 0x80) {
      if (this.#at === this.#chunk.length && !(await this.#receive())) return undefined
      byte = this.#chunk[this.#at++]!
      length += (byte & 0x7f) * factor
      if (length > MAX_SECTION_BYTES || factor > MAX_SECTION_BYTES)
        throw new WrongAnswerError(`the peer has sent a block of more than ${MAX_BLOCK_BYTES} bytes`)
    }
    if (this.#at + length <= this.#chunk.length) return this.#take(length)
    for (let filled = 0; filled < length; ) {
      if (this.#at === this.#chunk.length && !(await this.#receive())) return undefined
      const piece = this.#take(length - filled)
      this.#buffer.set(piece, filled)
      filled += piece.length
    }
    return this.#buffer.subarray(0, length)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return?.()
  }

  #take(maxBytes: number): Uint8Array {
    const piece = this.#chunk.subarray(this.#at, this.#at + maxBytes)
    this.#at += piece.length
    return piece
  }

  /** Waits for more bytes. Returns false at the end of the stream. */
  async #receive(): Promise<boolean> {
    for (;;) {
      const step = await this.#chunks.next()
      if (step.done === true) return false
      this.#chunk = step.value
      this.#at = 0
      if (step.value.length > 0) return true
    }
  }
}
