/**
 * Content-defined chunking with Rabin fingerprints. The fingerprint covers the last 16 bytes, and a chunk ends where
 * the fingerprint's low bits are all zero. An insertion into a file therefore only changes the chunks near it.
 *
 * The fingerprint treats the 16 bytes as a polynomial over GF(2), and reduces it modulo an irreducible polynomial. That
 * polynomial, the window size and the initial value must be the same as in Kubo, or the CIDs would differ. Called by
 * `chunker.ts`.
 *
 * @see https://github.com/whyrusleeping/chunker, which Kubo uses
 */

/** The irreducible polynomial that Kubo uses. Its degree is 53. */
const POLYNOMIAL = 17_437_180_132_763_653n
const DEGREE = 53n
const WINDOW_BYTES = 16

/**
 * Computes the tables for updating the fingerprint. Fingerprints have 53 bits and bitwise operators support only 32, so
 * each value is stored as a high and a low part.
 *
 * - `out[b]` is the fingerprint of byte `b` followed by `WINDOW_BYTES - 1` zeros. XORing it removes that byte from the
 *   window.
 * - `reduce[b]` is XORed after the fingerprint has been shifted left by one byte, where `b` is the byte that overflowed
 *   the 53 bits. This reduces the fingerprint modulo the polynomial.
 */
function makeTables(): Record<'outHigh' | 'outLow' | 'reduceHigh' | 'reduceLow', Uint32Array> {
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
  return tables
}
/** Made at the first use, because that takes several milliseconds of a peer's start. */
let knownTables: ReturnType<typeof makeTables> | undefined

function modulo(value: bigint): bigint {
  let rest = value
  for (let bits = rest.toString(2).length; rest !== 0n && BigInt(bits) > DEGREE; bits = rest.toString(2).length) {
    rest ^= POLYNOMIAL << (BigInt(bits) - 1n - DEGREE)
  }
  return rest
}

/**
 * Yields chunks of `minBytes` to `maxBytes`, with an average size of `averageBytes`. The last chunk may be shorter.
 * Requires `16 <= minBytes <= averageBytes <= maxBytes`.
 */
export async function* cutByContent(
  content: AsyncIterable<Uint8Array>,
  minBytes: number,
  averageBytes: number,
  maxBytes: number
): AsyncGenerator<Uint8Array> {
  const mask = 2 ** Math.floor(Math.log2(averageBytes)) - 1
  const window = new Uint8Array(WINDOW_BYTES)
  knownTables ??= makeTables()
  const { outHigh, outLow, reduceHigh, reduceLow } = knownTables
  const chunk = new Uint8Array(maxBytes)
  let filled = 0
  // At the start of each chunk, the sliding window contains one byte with the value 1, and otherwise zeros.
  let high = 0
  let low = 1
  let at = 1
  window[0] = 1
  for await (const piece of content) {
    for (let i = 0; i < piece.length; ) {
      // A chunk cannot end before `minBytes`, and the fingerprint depends only on the last `WINDOW_BYTES` bytes. The
      // first `minBytes - WINDOW_BYTES` bytes of a chunk are therefore copied without being hashed.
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
