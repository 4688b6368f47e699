/**
 * Splits a stream of bytes into frames: a length of 4 bytes, little endian, then that many bytes. A frame may arrive in several chunks, and a chunk
 * may contain several frames. Used by `framed-stream.ts`.
 *
 * A frame that lies within one chunk shares memory with it. A frame that spans chunks is joined once it is complete, so a peer that announces a large
 * frame and sends little does not cost memory. Small pieces are copied together as they arrive, because a view of one byte takes a hundred bytes and
 * keeps the network's buffer alive.
 */

/** The length of the header before each frame. */
export const FRAME_HEADER_BYTES = 4

/** Pieces of at least this size are not copied. They keep the network's buffer in memory. */
const SMALL_PIECE_BYTES = 4096
const TAIL_BYTES = 4 * SMALL_PIECE_BYTES

export class FrameParser {
  /** The largest accepted frame, without its header. A change applies from the next header on. */
  maxFrameBytes: number
  readonly #onFrame: (frame: Uint8Array) => void
  readonly #onCopied: ((piece: Uint8Array) => void) | undefined
  /** The received part of the header. Valid while `#missing` is undefined. */
  readonly #header = new Uint8Array(FRAME_HEADER_BYTES)
  #headerBytes = 0
  /** The number of missing bytes of the current frame. Undefined while its header is incomplete. */
  #missing: number | undefined
  /** The received pieces of the current frame. */
  #pieces: Uint8Array[] = []
  /** The buffer for small pieces. Filled up to `#tailAt`. */
  #tail = new Uint8Array(0)
  #tailAt = 0
  #failure: string | undefined

  /**
   * @param maxFrameBytes - the largest accepted frame, without its header
   * @param onFrame - called with each frame, in order. Must not throw.
   * @param onCopied - called with each piece of a frame after the pieces were joined
   */
  constructor(maxFrameBytes: number, onFrame: (frame: Uint8Array) => void, onCopied?: (piece: Uint8Array) => void) {
    this.#onCopied = onCopied
    this.maxFrameBytes = maxFrameBytes
    this.#onFrame = onFrame
  }

  /**
   * Parses the next bytes.
   *
   * @returns undefined, or the reason why the bytes are not valid frames. After that, all further bytes are ignored.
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

  /** Stores a piece of a frame. The memory is at most a few times its size, however small the piece is. */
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

  /** @returns the position where the content of the frame begins, or the end of the chunk */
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
