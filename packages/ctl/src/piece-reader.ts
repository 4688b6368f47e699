/**
 * Reads files for the importer, into buffers that it uses again and again. New buffers for gigabytes of content would
 * cost more than hashing it, in page faults and garbage collections.
 */

const PIECE_BYTES = 1024 * 1024
/** The importer copies a chunk before it has read three further ones, and a chunk has at most 2 MiB. */
const PIECES = 10

export class PieceReader {
  readonly #buffers: Buffer[] = [];

  /**
   * Yields the content of one file. Only the last piece is short. It stays valid until the next file is read.
   *
   * @param read - reads the next bytes into a buffer, and returns their number
   */
  *pieces(read: (buffer: Buffer) => number): Generator<Uint8Array, undefined> {
    for (let count = 0; ; count++) {
      this.#buffers[count % PIECES] ??= Buffer.allocUnsafeSlow(PIECE_BYTES)
      const buffer = this.#buffers[count % PIECES]!
      let length = 0
      for (let more = 1; more > 0 && length < PIECE_BYTES; length += more) more = read(buffer.subarray(length))
      yield buffer.subarray(0, length)
      if (length < PIECE_BYTES) return
    }
  }
}

export const isLastPiece = (piece: Uint8Array): boolean => piece.length < PIECE_BYTES
