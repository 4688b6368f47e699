/**
 * The binary bodies of the backup routes. A body is a sequence of frames. Each has the length of a CID (2 bytes), the length of the content plus one
 * (4 bytes), the CID, and the content. Numbers are big endian. A content length of 0 means that there is no content. A frame without a CID contains
 * text, whose meaning depends on the route.
 */

import { DecodeError } from './json.ts'

export const blockFramesType = 'application/vnd.quorate.blocks'

export const frameLimits = {
  cidBytes: 1024,
  /** The largest block that IPFS nodes exchange. */
  contentBytes: 2 * 1024 * 1024
} as const

export interface BlockFrame {
  /** Empty if the content is text. */
  readonly cid: Uint8Array
  readonly bytes: Uint8Array | undefined
}

const HEAD_BYTES = 6
/** Small frames are joined to parts of this size. Larger content is not copied. */
const PART_BYTES = 64 * 1024
const NO_CID = new Uint8Array(0)
const encoder = new TextEncoder()

export const textFrame = (text: string): BlockFrame => ({ cid: NO_CID, bytes: encoder.encode(text) })

function checkLengths(cidBytes: number, contentBytes: number): void {
  if (cidBytes > frameLimits.cidBytes)
    throw new DecodeError('a frame', `its CID has ${cidBytes} bytes, at most ${frameLimits.cidBytes} are allowed`)
  if (contentBytes > frameLimits.contentBytes)
    throw new DecodeError('a frame', `it has ${contentBytes} bytes, at most ${frameLimits.contentBytes} are allowed`)
}

/**
 * Yields the bytes of the frames. Large content is a part of its own, and the same object as in its frame.
 *
 * @param onCopied - gets all other content, after it was copied
 * @throws {DecodeError} beyond `frameLimits`
 */
export async function* encodeFrames(
  frames: Iterable<BlockFrame> | AsyncIterable<BlockFrame>,
  onCopied?: (bytes: Uint8Array) => void
): AsyncGenerator<Uint8Array> {
  let buffer = new Uint8Array(0)
  let view = new DataView(buffer.buffer)
  /** `buffer` was yielded up to `start`, and is filled up to `end`. */
  let [start, end] = [0, 0]
  for await (const { cid, bytes } of frames) {
    checkLengths(cid.length, bytes?.length ?? 0)
    const isLarge = bytes !== undefined && bytes.length >= PART_BYTES / 2
    if (end + HEAD_BYTES + cid.length + (isLarge ? 0 : (bytes?.length ?? 0)) > buffer.length) {
      if (end > start) yield buffer.subarray(start, end)
      buffer = new Uint8Array(PART_BYTES)
      view = new DataView(buffer.buffer)
      start = end = 0
    }
    view.setUint16(end, cid.length)
    view.setUint32(end + 2, bytes === undefined ? 0 : bytes.length + 1)
    buffer.set(cid, end + HEAD_BYTES)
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

/** Reads the frames of one body. Content that lies within one chunk shares its memory, and other content has its own. */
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
  /** -1 if the frame has none. */
  #contentBytes = 0

  /**
   * @param onUnused - gets each chunk whose memory no frame shares, after it was copied
   * @param allocate - makes the memory of a field that spans chunks. It need not be cleared
   */
  constructor(onUnused?: (chunk: Uint8Array) => void, allocate = (bytes: number): Uint8Array => new Uint8Array(bytes)) {
    this.#onUnused = onUnused
    this.#allocate = allocate
  }

  /** Returns the frames that end in this chunk. @throws {DecodeError} if a frame exceeds `frameLimits` */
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

  /** @throws {DecodeError} in the middle of a frame */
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
    // A copy, because a CID may be kept much longer than its chunk.
    if (isCid) this.#cid = new Uint8Array(field)
    const hasMore = isCid && this.#contentBytes >= 0
    this.#wanted = hasMore ? this.#contentBytes : HEAD_BYTES
    this.#step = hasMore ? 'content' : 'head'
    return hasMore ? undefined : { cid: this.#cid, bytes: isCid ? undefined : field }
  }
}

/** Yields the frames that end in each chunk. See `FrameDecoder`. */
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
