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

/** Yields the bytes of the frames. Large content is a part of its own, and the same object as in its frame. @throws {DecodeError} beyond `frameLimits` */
export async function* encodeFrames(
  frames: Iterable<BlockFrame> | AsyncIterable<BlockFrame>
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
    }
  }
  if (end > start) yield buffer.subarray(start, end)
}

/**
 * Yields the frames that end in each chunk. Content that lies within one chunk shares its memory, and other content has its own.
 *
 * @param onUnused - gets each chunk in which no frame ends, after it was copied
 * @throws {DecodeError} if a frame exceeds `frameLimits`, or the source ends within one
 */
export async function* decodeFrames(
  source: AsyncIterable<Uint8Array>,
  onUnused?: (chunk: Uint8Array) => void
): AsyncGenerator<readonly BlockFrame[]> {
  /** The field that is being read: the head, the CID or the content. */
  let step: 'head' | 'cid' | 'content' = 'head'
  let wanted = HEAD_BYTES
  /** The beginning of a field that continues in the next chunk. */
  let partial: Uint8Array | undefined
  let filled = 0
  let cid: Uint8Array = NO_CID
  /** -1 if the frame has none. */
  let contentBytes = 0
  for await (const chunk of source) {
    const frames: BlockFrame[] = []
    for (let at = 0; at < chunk.length || wanted === 0; ) {
      let field = chunk.subarray(at, at + wanted - filled)
      at += field.length
      if (field.length < wanted) {
        partial ??= new Uint8Array(wanted)
        partial.set(field, filled)
        filled += field.length
        if (filled < wanted) break
        field = partial
        partial = undefined
        filled = 0
      }
      if (step === 'head') {
        wanted = field[0]! * 256 + field[1]!
        contentBytes = field[2]! * 2 ** 24 + (field[3]! << 16) + (field[4]! << 8) + field[5]! - 1
        checkLengths(wanted, contentBytes)
        step = 'cid'
      } else if (step === 'cid' && contentBytes >= 0) {
        // A copy, because a CID may be kept much longer than its chunk.
        cid = new Uint8Array(field)
        wanted = contentBytes
        step = 'content'
      } else {
        frames.push(step === 'cid' ? { cid: new Uint8Array(field), bytes: undefined } : { cid, bytes: field })
        wanted = HEAD_BYTES
        step = 'head'
      }
    }
    if (frames.length > 0) yield frames
    else onUnused?.(chunk)
  }
  if (step !== 'head' || filled > 0) throw new DecodeError('a frame', 'the body ends in the middle of it')
}
