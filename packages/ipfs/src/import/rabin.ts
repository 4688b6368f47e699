/**
 * Content-defined chunking with Rabin fingerprints. The fingerprint covers the last 16 bytes, and a chunk ends where its low bits are all zero, so
 * an insertion changes only the chunks near it. The fingerprint is the polynomial of these bytes over GF(2), modulo an irreducible polynomial.
 * The polynomial, the window and the initial value must be the same as in Kubo, otherwise the CIDs differ. Called by `chunker.ts`.
 *
 * @see https://github.com/whyrusleeping/chunker, which Kubo uses
 */

/** Of degree 53. */
const POLYNOMIAL = 17_437_180_132_763_653n
const DEGREE = 53n
const WINDOW_BYTES = 16

/**
 * Fingerprints have 53 bits. Bitwise operators support only 32, so each fingerprint is stored as a high and a low part.
 * `out[b]`: the fingerprint of byte `b` followed by `WINDOW_BYTES - 1` zeros, which removes a byte from the window.
 * `reduce[b]`: the value to add to a fingerprint that was shifted by a byte and has `b` above its degree.
 */
const tables = {
  outHigh: new Uint32Array(256),
  outLow: new Uint32Array(256),
  reduceHigh: new Uint32Array(256),
  reduceLow: new Uint32Array(256)
}

for (let byte = 0; byte < 256; byte++) {
  const out = modulo(BigInt(byte) << BigInt(8 * (WINDOW_BYTES - 1)))
  tables.outHigh[byte] = Number(out >> 32n)
  tables.outLow[byte] = Number(out & 0xffff_ffffn)
  const above = BigInt(byte) << DEGREE
  const reduce = modulo(above) | above
  tables.reduceHigh[byte] = Number(reduce >> 32n)
  tables.reduceLow[byte] = Number(reduce & 0xffff_ffffn)
}

function modulo(value: bigint): bigint {
  let rest = value
  for (let bits = rest.toString(2).length; rest !== 0n && BigInt(bits) > DEGREE; bits = rest.toString(2).length) {
    rest ^= POLYNOMIAL << (BigInt(bits) - 1n - DEGREE)
  }
  return rest
}

/** Yields chunks of `minBytes` to `maxBytes`, with `averageBytes` on average. The last one may be shorter. Requires `16 <= min <= average <= max`. */
export async function* cutByContent(
  content: AsyncIterable<Uint8Array>,
  minBytes: number,
  averageBytes: number,
  maxBytes: number
): AsyncGenerator<Uint8Array> {
  const mask = 2 ** Math.floor(Math.log2(averageBytes)) - 1
  const window = new Uint8Array(WINDOW_BYTES)
  const { outHigh, outLow, reduceHigh, reduceLow } = tables
  const chunk = new Uint8Array(maxBytes)
  let filled = 0
  // The initial window of each chunk contains a single byte 1.
  let high = 0
  let low = 1
  let at = 1
  window[0] = 1
  for await (const piece of content) {
    for (let i = 0; i < piece.length; ) {
      // Skips the bytes before the window of the first possible end of a chunk.
      const skipped = Math.min(minBytes - WINDOW_BYTES - filled, piece.length - i)
      if (skipped > 0) {
        chunk.set(piece.subarray(i, i + skipped), filled)
        filled += skipped
        i += skipped
        continue
      }
      const byte = piece[i++] as number
      chunk[filled++] = byte
      const leaving = window[at] as number
      window[at] = byte
      at = (at + 1) % WINDOW_BYTES
      high ^= outHigh[leaving] as number
      low ^= outLow[leaving] as number
      const above = (high >>> 13) & 0xff
      high = ((high << 8) | (low >>> 24)) ^ (reduceHigh[above] as number)
      low = ((low << 8) | byte) ^ (reduceLow[above] as number)
      if (filled < minBytes || ((low & mask) !== 0 && filled < maxBytes)) continue
      yield chunk.slice(0, filled)
      filled = 0
      high = 0
      low = 1
      at = 1
      window.fill(0)
      window[0] = 1
    }
  }
  if (filled > 0) yield chunk.slice(0, filled)
}
