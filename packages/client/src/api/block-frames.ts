/**
 * The binary bodies of the backup routes. A body is a sequence of frames, and each frame consists of:
 *
 * - the length of the CID (2 bytes, big endian)
 * - the length of the content plus one, or 0 if the frame has no content (4 bytes, big endian)
 * - the CID
 * - the content
 *
 * A frame with an empty CID contains text, whose meaning depends on the route.
 */

import { DecodeError } from './json.ts'

export const blockFramesType = 'application/vnd.quorate.blocks'

export const frameLimits = {
  cidBytes: 1024,
  /** The largest block that IPFS nodes exchange. */
  contentBytes: 2 * 1024 * 1024
} as const

export interface BlockFrame {
  /** The binary CID. Empty if the frame contains text. */
  readonly cid: Uint8Array
  readonly bytes: Uint8Array | undefined
}

const HEAD_BYTES = 6
/**
 * Small frames are combined into chunks that grow to this size, because each chunk costs a write. Content of at least
 * half this size is passed on without being copied.
 */
const PART_BYTES = 256 * 1024
const NO_CID = new Uint8Array(0)
const encoder = new TextEncoder()

export const textFrame = (text: string): BlockFrame => ({ cid: NO_CID, bytes: encoder.encode(text) })

function checkLengths(cidBytes: number, contentBytes: number): void {
  if (cidBytes > frameLimits.cidBytes)
    throw new DecodeError('a frame', `its CID has ${cidBytes} bytes, at most ${frameLimits.cidBytes} are allowed`)
  if (contentBytes > frameLimits.contentBytes)
    throw new DecodeError('a frame', `it has ${contentBytes} bytes, at most ${frameLimits.contentBytes} are allowed`)
}

/** Writes the two lengths with which a frame begins, and returns the position of its CID. */
export function writeFrameHead(view: DataView, at: number, cidBytes: number, contentBytes: number | undefined): number {
  view.setUint16(at, cidBytes)
  view.setUint32(at + 2, contentBytes === undefined ? 0 : contentBytes + 1)
  return at + HEAD_BYTES
}

/**
 * Encodes frames as a stream of chunks. Large content is yielded as a chunk of its own, without being copied.
 * An item that is a `Uint8Array` must contain whole encoded frames, and is passed on unchanged.
 *
 * @param onCopied - called with each small content buffer after it has been copied, so that the caller can free it
 * @throws {DecodeError} if a frame exceeds `frameLimits`
 */
export async function* encodeFrames(
  frames:
    | Iterable<BlockFrame>
    | AsyncIterable<BlockFrame>
    | Iterable<Uint8Array>
    | AsyncIterable<BlockFrame | Uint8Array>,
  onCopied?: (bytes: Uint8Array) => void
): AsyncGenerator<Uint8Array> {
  let buffer = new Uint8Array(0)
  let view = new DataView(buffer.buffer)
  /**
   * The bytes of `buffer` before `start` have been yielded. The bytes from `start` to `end` are still to be yielded.
   */
  let [start, end] = [0, 0]
  for await (const frame of frames) {
    if (frame instanceof Uint8Array) {
      if (end > start) yield buffer.subarray(start, end)
      start = end
      yield frame
      continue
    }
    const { cid, bytes } = frame
    checkLengths(cid.length, bytes?.length ?? 0)
    const isLarge = bytes !== undefined && bytes.length >= PART_BYTES / 2
    const length = HEAD_BYTES + cid.length + (isLarge ? 0 : (bytes?.length ?? 0))
    if (end + length > buffer.length) {
      if (end > start) yield buffer.subarray(start, end)
      buffer = new Uint8Array(Math.min(PART_BYTES, 4 * Math.max(buffer.length, length, 4096)))
      view = new DataView(buffer.buffer)
      start = end = 0
    }
    buffer.set(cid, writeFrameHead(view, end, cid.length, bytes?.length))
    end += HEAD_BYTES + cid.length
    if (isLarge) {
      yield buffer.subarray(start, end)
      yield bytes
      start = end
    } else if (bytes !== undefined) {
      buffer.set(bytes, end)
      end += bytes.length
      onCopied?.(bytes)
    }
  }
  if (end > start) yield buffer.subarray(start, end)
}

/**
 * Decodes the frames of one body. Content that lies within a single chunk is a view of that chunk. Content that spans
 * several chunks is copied into a new buffer.
 */
export class FrameDecoder {
  readonly #onUnused: ((chunk: Uint8Array) => void) | undefined
  readonly #allocate: (bytes: number) => Uint8Array
  /** The field that is being read. */
  #step: 'head' | 'cid' | 'content' = 'head'
  #wanted = HEAD_BYTES
  /** The beginning of a field that continues in the next chunk. */
  #partial: Uint8Array | undefined
  #filled = 0
  #cid: Uint8Array = NO_CID
  /** The content length of the current frame, or -1 if the frame has no content. */
  #contentBytes = 0

  /**
   * @param onUnused - called with each input chunk that has been processed and that no frame refers to, so that the
   *   caller can free it
   * @param allocate - allocates the buffer for a field that spans chunks. The buffer need not be zeroed
   */
  constructor(onUnused?: (chunk: Uint8Array) => void, allocate = (bytes: number): Uint8Array => new Uint8Array(bytes)) {
    this.#onUnused = onUnused
    this.#allocate = allocate
  }

  /**
   * Consumes a chunk, and returns the frames that it completes.
   *
   * @throws {DecodeError} if a frame exceeds `frameLimits`
   */
  push(chunk: Uint8Array): BlockFrame[] {
    const frames: BlockFrame[] = []
    for (let at = 0; at < chunk.length || this.#wanted === 0; ) {
      let field = chunk.subarray(at, at + this.#wanted - this.#filled)
      at += field.length
      if (field.length < this.#wanted) {
        this.#partial ??= this.#allocate(this.#wanted)
        this.#partial.set(field, this.#filled)
        this.#filled += field.length
        if (this.#filled < this.#wanted) break
        field = this.#partial
        this.#partial = undefined
        this.#filled = 0
      }
      const frame = this.#take(field)
      if (frame !== undefined) frames.push(frame)
    }
    if (!frames.some(({ bytes }) => bytes?.buffer === chunk.buffer)) this.#onUnused?.(chunk)
    return frames
  }

  /**
   * Marks the end of the body.
   *
   * @throws {DecodeError} if the body ends in the middle of a frame
   */
  end(): void {
    if (this.#step !== 'head' || this.#filled > 0) throw new DecodeError('a frame', 'the body ends in the middle of it')
  }

  #take(field: Uint8Array): BlockFrame | undefined {
    if (this.#step === 'head') {
      this.#wanted = field[0]! * 256 + field[1]!
      this.#contentBytes = field[2]! * 2 ** 24 + (field[3]! << 16) + (field[4]! << 8) + field[5]! - 1
      checkLengths(this.#wanted, this.#contentBytes)
      this.#step = 'cid'
      return undefined
    }
    const isCid = this.#step === 'cid'
    // Copy the CID, because it may be kept much longer than the chunk that contains it.
    if (isCid) this.#cid = new Uint8Array(field)
    const hasMore = isCid && this.#contentBytes >= 0
    this.#wanted = hasMore ? this.#contentBytes : HEAD_BYTES
    this.#step = hasMore ? 'content' : 'head'
    return hasMore ? undefined : { cid: this.#cid, bytes: isCid ? undefined : field }
  }
}

/** Decodes a stream of chunks, and yields the frames that each chunk completes. See `FrameDecoder`. */
export async function* decodeFrames(
  source: AsyncIterable<Uint8Array>,
  onUnused?: (chunk: Uint8Array) => void
): AsyncGenerator<readonly BlockFrame[]> {
  const decoder = new FrameDecoder(onUnused)
  for await (const chunk of source) {
    const frames = decoder.push(chunk)
    if (frames.length > 0) yield frames
  }
  decoder.end()
}
