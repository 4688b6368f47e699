/**
 * Splits a stream of bytes into frames. Each frame is a 4-byte little-endian length followed by that many bytes. A
 * frame may arrive in several chunks, and a chunk may contain several frames. Used by `framed-stream.ts`.
 *
 * A frame that lies within one chunk is a view of that chunk. A frame that spans chunks is concatenated only once it is
 * complete, so a peer cannot use up memory by announcing a large frame and sending little of it. Small pieces are
 * copied into a shared buffer as they arrive, because even a view of one byte costs about a hundred bytes and keeps the
 * whole network buffer alive.
 */

/** The length of the header before each frame. */
export const FRAME_HEADER_BYTES = 4

/** Pieces of at least this size are kept as views of the network buffer. Smaller pieces are copied. */
const SMALL_PIECE_BYTES = 4096
const TAIL_BYTES = 4 * SMALL_PIECE_BYTES

/** Splits a stream of bytes into frames, each of which is prefixed with its length as 4 bytes, little endian. */
export class FrameParser {
  /** Maximum size of a frame, excluding its header. A change takes effect when the next header is read. */
  maxFrameBytes: number
  readonly #onFrame: (frame: Uint8Array) => void
  readonly #onCopied: ((piece: Uint8Array) => void) | undefined
  /** The received part of the header. Valid while `#missing` is undefined. */
  readonly #header = new Uint8Array(FRAME_HEADER_BYTES)
  #headerBytes = 0
  /** Number of bytes of the current frame that have not arrived yet. Undefined while its header is incomplete. */
  #missing: number | undefined
  /** The received pieces of the current frame. */
  #pieces: Uint8Array[] = []
  /** The buffer into which small pieces are copied. It is filled up to `#tailAt`. */
  #tail = new Uint8Array(0)
  #tailAt = 0
  #failure: string | undefined

  /**
   * @param maxFrameBytes - maximum size of a frame, excluding its header
   * @param onFrame - called with each frame, in order. If it throws, the parser must not be used again
   * @param onCopied - for a frame that spans chunks, called with each piece after it has been copied into the complete
   *   frame
   */
  constructor(maxFrameBytes: number, onFrame: (frame: Uint8Array) => void, onCopied?: (piece: Uint8Array) => void) {
    this.#onCopied = onCopied
    this.maxFrameBytes = maxFrameBytes
    this.#onFrame = onFrame
  }

  /**
   * Parses the next chunk, and calls `onFrame` for each frame that it completes.
   *
   * @returns undefined on success, or the reason why the bytes are invalid. After a failure, all further input is
   *   ignored
   */
  push(chunk: Uint8Array): string | undefined {
    let at = 0
    while (this.#failure === undefined && (at < chunk.length || this.#missing === 0)) {
      if (this.#missing === undefined) {
        at = this.#takeHeader(chunk, at)
        continue
      }
      const take = Math.min(this.#missing, chunk.length - at)
      const piece = chunk.subarray(at, at + take)
      at += take
      this.#missing -= take
      if (this.#missing > 0) {
        this.#keep(piece)
        break
      }
      this.#missing = undefined
      if (this.#pieces.length === 0) {
        this.#onFrame(piece)
      } else {
        this.#pieces.push(piece)
        const pieces = this.#pieces
        this.#pieces = []
        this.#tail = new Uint8Array(0)
        this.#tailAt = 0
        const frame = Buffer.concat(pieces)
        for (const copied of pieces) this.#onCopied?.(copied)
        this.#onFrame(frame)
      }
    }
    return this.#failure
  }

  /**
   * Stores a piece of an incomplete frame. Small pieces are copied together, so that they use at most a few times their
   * size in memory.
   */
  #keep(piece: Uint8Array): void {
    if (piece.length >= SMALL_PIECE_BYTES) {
      this.#pieces.push(piece)
      return
    }
    for (let from = 0; from < piece.length; ) {
      if (this.#tailAt === this.#tail.length) {
        this.#tail = new Uint8Array(TAIL_BYTES)
        this.#tailAt = 0
      }
      const take = Math.min(piece.length - from, this.#tail.length - this.#tailAt)
      this.#tail.set(piece.subarray(from, from + take), this.#tailAt)
      const last = this.#pieces.at(-1)
      const continues = last?.buffer === this.#tail.buffer && last.byteOffset + last.length === this.#tailAt
      const start = continues ? last.byteOffset : this.#tailAt
      this.#tailAt += take
      const view = this.#tail.subarray(start, this.#tailAt)
      if (continues) this.#pieces[this.#pieces.length - 1] = view
      else this.#pieces.push(view)
      from += take
    }
  }

  /**
   * Reads header bytes from a chunk. Returns the position after the header, or the end of the chunk if the header is
   * still incomplete.
   */
  #takeHeader(chunk: Uint8Array, start: number): number {
    let at = start
    while (this.#headerBytes < FRAME_HEADER_BYTES && at < chunk.length) this.#header[this.#headerBytes++] = chunk[at++]!
    if (this.#headerBytes < FRAME_HEADER_BYTES) return at
    this.#headerBytes = 0
    const header = this.#header
    const length = (header[0]! | (header[1]! << 8) | (header[2]! << 16) | (header[3]! << 24)) >>> 0
    if (length > this.maxFrameBytes) {
      this.#failure = `a frame of ${length} bytes was announced, but at most ${this.maxFrameBytes} are allowed`
    } else {
      this.#missing = length
    }
    return at
  }
}
