/**
 * Splits files into chunks according to Kubo's `--chunker` option: `size-<bytes>`, `rabin`, `rabin-<average>` or
 * `rabin-<min>-<average>-<max>`. The syntax and the limits are the same as in Kubo, because the chunks determine the
 * CID. A chunk may share memory with the input. Called by `unixfs.ts`.
 *
 * @see https://github.com/ipfs/boxo/blob/main/chunker/parse.go for the grammar and the messages
 */

import { MAX_BLOCK_BYTES } from '../dag/cids.ts'
import type { Chunk } from './dag-pb.ts'
import { AddError } from './errors.ts'
import { cutByContent } from './rabin.ts'

const DEFAULT_CHUNK_BYTES = 262_144
/**
 * Maximum chunk size, the same as in Kubo. IPFS nodes do not exchange blocks larger than `MAX_BLOCK_BYTES`. A block
 * contains a UnixFS header as well as the chunk, so 256 bytes are left for that header.
 */
const MAX_CHUNK_BYTES = MAX_BLOCK_BYTES - 256
const MIN_RABIN_BYTES = 16

export interface Chunker {
  /** Content of at most this size is never split into several chunks. */
  readonly minBytes: number
  readonly cut: (content: AsyncIterable<Uint8Array>) => AsyncIterable<Chunk>
}

/**
 * Parses the `--chunker` option.
 *
 * @throws {AddError} `invalid-parameter` if the option is invalid or not supported
 */
export function parseChunker(text: string): Chunker {
  if (text === '' || text === 'default') return bySize(DEFAULT_CHUNK_BYTES)
  if (text.startsWith('size-')) {
    const bytes = parseSize(text.slice('size-'.length), text)
    if (bytes === 0) throw new AddError('invalid-parameter', 'chunker size must be greater than 0')
    assertNotTooLarge(bytes)
    return bySize(bytes)
  }
  if (text === 'rabin' || text.startsWith('rabin-')) return parseRabin(text)
  if (text.startsWith('buzhash')) {
    throw new AddError(
      'invalid-parameter',
      `chunker ${text} is not supported; use size-<bytes> or rabin-<min>-<avg>-<max>`
    )
  }
  throw new AddError('invalid-parameter', `unrecognized chunker option: ${text}`)
}

function parseRabin(text: string): Chunker {
  const parts = text.split('-').slice(1)
  if (parts.length === 0) return averaging(DEFAULT_CHUNK_BYTES)
  if (parts.length === 1) {
    const average = parseSize(parts[0] as string, text)
    assertNotTooLarge(Math.floor(average + average / 2))
    return averaging(average)
  }
  if (parts.length !== 3) {
    throw new AddError(
      'invalid-parameter',
      "incorrect format (expected 'rabin' 'rabin-[avg]' or 'rabin-[min]-[avg]-[max]'"
    )
  }
  const names = ['min', 'avg', 'max']
  const [min, average, max] = parts.map((part, i) =>
    parseSize(part.startsWith(`${names[i]}:`) ? part.slice(4) : part, text)
  ) as [number, number, number]
  if (min < MIN_RABIN_BYTES) throw new AddError('invalid-parameter', 'rabin min must be greater than 16')
  if (average < min)
    throw new AddError('invalid-parameter', 'incorrect format: rabin-min must be smaller than rabin-avg')
  if (max < average)
    throw new AddError('invalid-parameter', 'incorrect format: rabin-avg must be smaller than rabin-max')
  assertNotTooLarge(max)
  return byContent(min, average, max)
}

function averaging(average: number): Chunker {
  const min = Math.floor(average / 3)
  if (min < MIN_RABIN_BYTES) throw new AddError('invalid-parameter', 'rabin min must be greater than 16')
  return byContent(min, average, average + Math.floor(average / 2))
}

function parseSize(text: string, whole: string): number {
  if (!/^\d{1,15}$/.test(text))
    throw new AddError('invalid-parameter', `chunker ${whole}: "${text}" is not a number of bytes`)
  return Number(text)
}

function assertNotTooLarge(bytes: number): void {
  if (bytes <= MAX_CHUNK_BYTES) return
  throw new AddError(
    'invalid-parameter',
    `chunker parameters may not exceed the maximum chunk size of ${MAX_CHUNK_BYTES}`
  )
}

/** Returns a chunker that cuts chunks of a fixed size. It yields no chunk for an empty file. */
function bySize(chunkBytes: number): Chunker {
  async function* cut(content: AsyncIterable<Uint8Array>) {
    const parts: Uint8Array[] = []
    let missing = chunkBytes
    for await (let piece of content) {
      while (piece.length >= missing) {
        yield [...parts.splice(0), piece.subarray(0, missing)]
        piece = piece.subarray(missing)
        missing = chunkBytes
      }
      if (piece.length > 0) parts.push(piece)
      missing -= piece.length
    }
    if (parts.length > 0) yield parts
  }
  return { minBytes: chunkBytes, cut }
}

function byContent(min: number, average: number, max: number): Chunker {
  async function* cut(content: AsyncIterable<Uint8Array>) {
    for await (const piece of cutByContent(content, min, average, max)) yield [new Uint8Array(piece)]
  }
  return { minBytes: min, cut }
}
