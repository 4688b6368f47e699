/**
 * The format of a segment file: a header, then frames. Each frame is one group commit: a small header, then the entries
 * in the format of `core/record.ts`. All numbers are little endian.
 *
 * Segment header, 64 bytes: magic (8), CRC of bytes 12 to the end seeded with the node's context (4), version (4),
 * number of the segment (8), index, term and chain of the last entry before it (8, 8, 4), nonce (4), last frame number
 * before it (8), bytes of the segment before it (8).
 *
 * Frame header, 40 bytes: magic (4), CRC of bytes 8 to the end seeded with the CRC of the segment header (4), frame
 * number (8), the index after which the log was cut (8), number of entries (4), bytes of entries (4), chain of the last
 * entry (4), zero (4).
 *
 * A frame whose entries begin at or below the end of the log replaces the entries there. So one write both truncates
 * and appends, and a crash cannot separate the two.
 *
 * The CRC of a frame covers only its header. The entries are covered by their own chain, and their lengths must add up
 * to the length in the header. The nonce prevents that frames of an older file, or bytes in a client's payload, are
 * read as frames of this file.
 */

import { isIntact, parseRecord, RECORD_HEADER_BYTES, recordLength } from '../core/record.ts'
import type { Entry, Index, Term } from '../core/types.ts'
import { readU32, readU64, writeU32, writeU64 } from './bytes.ts'
import { checksum } from './checksum.ts'

export const SEGMENT_HEADER_BYTES = 64
export const FRAME_HEADER_BYTES = 40
export const SEGMENT_VERSION = 1
const SEGMENT_MAGIC = Buffer.from('QRAFTSEG')
const FRAME_MAGIC = Buffer.from('QRF1')

export interface SegmentHeader {
  /** Increases by 1 with each segment, from 1 on. */
  readonly number: number
  readonly previousIndex: Index
  readonly previousTerm: Term
  readonly previousChain: number
  readonly nonce: number
  readonly previousSeq: number
  /** The full length of the previous segment. If that file is shorter, data is missing. 0 if there is none. */
  readonly previousBytes: number
}

export interface FrameHeader {
  readonly seq: number
  /** Entries above this index were dropped. The entries of this frame follow it. */
  readonly cutAfter: Index
  readonly count: number
  readonly bodyBytes: number
  /** The chain of the frame's last entry. 0 without entries. */
  readonly lastChain: number
}

export const segmentName = (number: number, firstIndex: Index): string =>
  `log-${String(number).padStart(10, '0')}-${String(firstIndex).padStart(15, '0')}.seg`

/** @returns the number of the segment, or undefined if the name is not that of a segment */
export function segmentNumber(name: string): number | undefined {
  const match = /^log-(\d{10})-\d{15}\.seg$/.exec(name)
  return match === null ? undefined : Number(match[1])
}

export function encodeSegmentHeader(header: SegmentHeader, seed: number): Uint8Array {
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES)
  bytes.set(SEGMENT_MAGIC)
  writeU32(bytes, 12, SEGMENT_VERSION)
  writeU64(bytes, 16, header.number)
  writeU64(bytes, 24, header.previousIndex)
  writeU64(bytes, 32, header.previousTerm)
  writeU32(bytes, 40, header.previousChain)
  writeU32(bytes, 44, header.nonce)
  writeU64(bytes, 48, header.previousSeq)
  writeU64(bytes, 56, header.previousBytes)
  writeU32(bytes, 8, checksum(bytes.subarray(12), seed))
  return bytes
}

/**
 * @returns undefined if the header is damaged; `'newer'` if it is undamaged, but of a version that this one does not
 *   know
 */
export function decodeSegmentHeader(bytes: Uint8Array, seed: number): SegmentHeader | 'newer' | undefined {
  if (bytes.length < SEGMENT_HEADER_BYTES || !SEGMENT_MAGIC.equals(bytes.subarray(0, 8))) return undefined
  if (readU32(bytes, 8) !== checksum(bytes.subarray(12, SEGMENT_HEADER_BYTES), seed)) return undefined
  if (readU32(bytes, 12) !== SEGMENT_VERSION) return 'newer'
  return {
    number: readU64(bytes, 16),
    previousIndex: readU64(bytes, 24),
    previousTerm: readU64(bytes, 32),
    previousChain: readU32(bytes, 40),
    nonce: readU32(bytes, 44),
    previousSeq: readU64(bytes, 48),
    previousBytes: readU64(bytes, 56)
  }
}

/** The CRC of the segment header. It seeds the CRCs of the frames. */
export const frameSeedOf = (segment: Uint8Array): number => readU32(segment, 8)

export function encodeFrameHeader(frame: FrameHeader, frameSeed: number): Uint8Array {
  const bytes = new Uint8Array(FRAME_HEADER_BYTES)
  bytes.set(FRAME_MAGIC)
  writeU64(bytes, 8, frame.seq)
  writeU64(bytes, 16, frame.cutAfter)
  writeU32(bytes, 24, frame.count)
  writeU32(bytes, 28, frame.bodyBytes)
  writeU32(bytes, 32, frame.lastChain)
  writeU32(bytes, 4, checksum(bytes.subarray(8), frameSeed))
  return bytes
}

/** The CRC of an encoded frame header. A durable mark uses it to identify the frame. */
export const frameCrcOf = (frame: Uint8Array): number => readU32(frame, 4)

/** The index after which the frame at `at` cuts the log. The frame must be undamaged. */
export const frameCutOf = (segment: Uint8Array, at: number): Index => readU64(segment, at + 16)

/** @returns undefined if there is no undamaged header at `at` */
export function decodeFrameHeader(segment: Uint8Array, at: number, frameSeed: number): FrameHeader | undefined {
  const bytes = segment.subarray(at, at + FRAME_HEADER_BYTES)
  if (bytes.length < FRAME_HEADER_BYTES || !FRAME_MAGIC.equals(bytes.subarray(0, 4))) return undefined
  if (readU32(bytes, 4) !== checksum(bytes.subarray(8), frameSeed)) return undefined
  return {
    seq: readU64(bytes, 8),
    cutAfter: readU64(bytes, 16),
    count: readU32(bytes, 24),
    bodyBytes: readU32(bytes, 28),
    lastChain: readU32(bytes, 32)
  }
}

/**
 * The log as far as it has been read: the entries after `startIndex`, up to the frame with the number `seq`.
 * `replayFrame` changes it.
 */
export interface Replay {
  readonly startIndex: Index
  readonly startTerm: Term
  readonly startChain: number
  readonly entries: Entry[]
  seq: number
  /** The CRC of the frame with the number `seq`. 0 if it was not read. */
  frame: number
}

export const lastIndexOf = (replay: Replay): Index => replay.startIndex + replay.entries.length

export interface FrameDamage {
  readonly fromIndex: Index
  readonly detail: string
}

/**
 * Reads the frame at `at` and applies it to `replay`, completely or not at all.
 *
 * @returns the offset after the frame, or a description of the damage
 */
export function replayFrame(segment: Uint8Array, at: number, frameSeed: number, replay: Replay): number | FrameDamage {
  const lastIndex = lastIndexOf(replay)
  const frame = decodeFrameHeader(segment, at, frameSeed)
  if (frame === undefined) return { fromIndex: lastIndex + 1, detail: 'the header of a commit is damaged' }
  const damage = (detail: string): FrameDamage => ({ fromIndex: Math.min(frame.cutAfter, lastIndex) + 1, detail })
  if (frame.seq !== replay.seq + 1)
    return damage(`commit ${replay.seq + 1} is missing; ${frame.seq} stands in its place`)
  // This form of the condition also excludes NaN.
  if (!(frame.cutAfter >= replay.startIndex && frame.cutAfter <= lastIndex)) {
    return damage(`commit ${frame.seq} continues at index ${frame.cutAfter} a log that ends at ${lastIndex}`)
  }
  const end = at + FRAME_HEADER_BYTES + frame.bodyBytes
  if (end > segment.length) return damage(`commit ${frame.seq} is cut short by ${end - segment.length} bytes`)

  const kept = frame.cutAfter - replay.startIndex
  let chain = kept === 0 ? replay.startChain : replay.entries[kept - 1]!.chain
  let term = kept === 0 ? replay.startTerm : replay.entries[kept - 1]!.term
  const read: Entry[] = []
  let offset = at + FRAME_HEADER_BYTES
  for (let n = 0; n < frame.count; n++) {
    const index = frame.cutAfter + 1 + n
    const length = recordLength(segment, offset)
    const entry = length === undefined || offset + length > end ? undefined : parseRecord(segment, offset)
    if (entry === undefined || !isIntact(entry, chain, checksum))
      return damage(`the entry at index ${index} is damaged`)
    if (entry.index !== index || entry.term < term)
      return damage(`an entry of index ${entry.index} and term ${entry.term} stands at ${index}`)
    read.push(entry)
    chain = entry.chain
    term = entry.term
    offset += entry.record.length
  }
  if (offset !== end || (frame.count > 0 && chain !== frame.lastChain))
    return damage(`the entries of commit ${frame.seq} are not those it was made of`)

  replay.entries.length = kept
  for (const entry of read) replay.entries.push(entry)
  replay.seq = frame.seq
  replay.frame = readU32(segment, at + 4)
  return end
}

/** The offset of the next undamaged frame header at or after `from`. */
export function findFrame(segment: Uint8Array, from: number, frameSeed: number): number | undefined {
  const bytes = Buffer.from(segment.buffer, segment.byteOffset, segment.length)
  for (let at = bytes.indexOf(FRAME_MAGIC, from); at >= 0; at = bytes.indexOf(FRAME_MAGIC, at + 1)) {
    if (decodeFrameHeader(segment, at, frameSeed) !== undefined) return at
  }
  return undefined
}

/**
 * Whether there is an undamaged frame with a number above `seq` at or after `from`. A frame is written only when the
 * one before is durable. So such a frame proves that everything before it was complete once.
 */
export function hasLaterFrame(segment: Uint8Array, from: number, frameSeed: number, seq: number): boolean {
  for (let at = findFrame(segment, from, frameSeed); at !== undefined; at = findFrame(segment, at + 1, frameSeed)) {
    if (decodeFrameHeader(segment, at, frameSeed)!.seq > seq) return true
  }
  return false
}

const SECTOR_BYTES = 512

/**
 * Whether the bytes from `at` to `end` may be the result of an interrupted write to the end of a new file. In that
 * case, some sectors were never written, so they are zero or beyond the end of the file. If all bytes were written and
 * some are wrong, they were damaged later.
 */
export function mayBeTorn(segment: Uint8Array, at: number, end: number): boolean {
  if (end > segment.length || at >= segment.length) return true
  for (let from = at; from < end; ) {
    const to = Math.min(end, from - (from % SECTOR_BYTES) + SECTOR_BYTES)
    if (segment.subarray(from, to).every((byte) => byte === 0)) return true
    from = to
  }
  return false
}

/**
 * The end of the frame at `at` according to its header. If the header cannot be read, returns the end of the file, or a
 * position past it if the file has no room for a header.
 */
export function frameEndOf(segment: Uint8Array, at: number, frameSeed: number): number {
  const frame = decodeFrameHeader(segment, at, frameSeed)
  return frame === undefined
    ? Math.max(segment.length, at + FRAME_HEADER_BYTES)
    : at + FRAME_HEADER_BYTES + frame.bodyBytes
}

const COALESCE_BYTES = 64 * 1024

/**
 * Returns the buffers of one write. Small records are copied into shared buffers, because a system call takes at most
 * 1,024 buffers, and each buffer costs more than copying a few hundred bytes. Large records are not copied.
 */
export function gather(headers: readonly Uint8Array[], entries: readonly Entry[]): Uint8Array[] {
  const buffers: Uint8Array[] = []
  let run: Uint8Array[] = [...headers]
  const flush = (): void => {
    if (run.length > 0) buffers.push(run.length === 1 ? run[0]! : Buffer.concat(run))
    run = []
  }
  for (const { record } of entries) {
    if (record.length < COALESCE_BYTES) {
      run.push(record)
    } else {
      flush()
      buffers.push(record)
    }
  }
  flush()
  return buffers
}

/** The number of bytes that `entries` take on disk. */
export const bodyBytesOf = (entries: readonly Entry[]): number =>
  entries.reduce((sum, entry) => sum + entry.record.length, 0)

/** The length of the smallest frame with one entry. A segment must have room for at least one. */
export const MIN_FRAME_BYTES = FRAME_HEADER_BYTES + RECORD_HEADER_BYTES

/** Splits `entries` into commits that fit into one segment each. Each has at least one entry. */
export function* framesOf(entries: readonly Entry[], segmentBytes: number): Generator<readonly Entry[]> {
  for (let from = 0; from < entries.length; ) {
    let to = from
    let bytes = 0
    while (to < entries.length && (to === from || bytes + entries[to]!.record.length <= segmentBytes)) {
      bytes += entries[to]!.record.length
      to++
    }
    yield entries.slice(from, to)
    from = to
  }
}
