/**
 * Collects the sound entries of a damaged log: every entry that provably follows the entry before it, and the end of
 * the log if it is certain. Called by `log-reader.ts` after a fault; `driver/repair.ts` rebuilds the log from these
 * entries and from peers.
 *
 * An entry is sound if another readable place (the entry before it, the header of a segment or a commit, the base, the
 * mark) contains the chain that seeds its checksum. There may be several sound entries at one index. `driver/repair.ts`
 * finds the right one, because it walks back from a known end by index and chain.
 */

import { decodeConfig } from '../core/members.ts'
import { isIntact, parseRecord, payloadOf, recordLength } from '../core/record.ts'
import { type ClusterConfig, type Entry, EntryKind, type Index, type LogBase } from '../core/types.ts'
import type { LogPlace, LogRemains } from '../ports.ts'
import { checksum } from './checksum.ts'
import type { DurableMark } from './hard-state.ts'
import {
  decodeFrameHeader,
  decodeSegmentHeader,
  FRAME_HEADER_BYTES,
  findFrame,
  frameSeedOf,
  mayBeTorn,
  SEGMENT_HEADER_BYTES
} from './segment.ts'

export interface Remnants {
  /** The segments that belong to the log, in order, including damaged ones. */
  readonly segments: readonly Uint8Array[]
  readonly seed: number
  /** Undefined if it cannot be read. */
  readonly base: LogBase | undefined
  readonly mark: DurableMark
}

/** A commit that can be read, and whether the log may have ended with it. */
interface Commit {
  readonly seq: number
  readonly end: LogPlace | undefined
  /** Whether it is the last frame of the last file. */
  readonly isTail: boolean
}

export function salvage(remnants: Remnants): LogRemains {
  const { segments, seed, base, mark } = remnants
  const entries: Entry[] = []
  const places = new Map<Index, Set<number>>()
  const know = (index: Index, chain: number): unknown =>
    places.set(index, (places.get(index) ?? new Set<number>()).add(chain))
  know(0, 0)
  if (base !== undefined) know(base.index, base.chain)
  if (mark.chain !== undefined) know(mark.lastIndex, mark.chain)

  /** The one with the highest number. */
  let last: Commit | undefined
  for (const [n, bytes] of segments.entries()) {
    if (bytes.length < SEGMENT_HEADER_BYTES) continue
    const header = decodeSegmentHeader(bytes, seed)
    const sound = header !== undefined && header !== 'newer'
    if (sound) know(header.previousIndex, header.previousChain)
    for (const frame of readFrames(bytes, n === segments.length - 1, entries)) {
      if (frame.end !== undefined) know(frame.end.index, frame.end.chain)
      if (sound && (last === undefined || frame.seq > last.seq)) last = frame
    }
  }
  for (const { index, chain } of entries) know(index, chain)
  // Without a base it is unknown which files belong to the log, so the last one may come from an interrupted repair.
  const end = endOf(base === undefined ? undefined : last, mark)
  return { find: linksOf(entries, places), end, configs: configsOf(entries, base) }
}

/** Lists the commits that can be found in a segment, and adds their entries to `into`. */
function* readFrames(bytes: Uint8Array, isLastFile: boolean, into: Entry[]): Generator<Commit> {
  // This field may be right although the header is damaged; the checksums of the frames then confirm it. They also do
  // so in a file of another node. Its entries are still checked by their chains, but it says nothing about the end of
  // this log.
  const frameSeed = frameSeedOf(bytes)
  for (let at = findFrame(bytes, SEGMENT_HEADER_BYTES, frameSeed); at !== undefined; ) {
    const { seq, bodyBytes, cutAfter, count, lastChain } = decodeFrameHeader(bytes, at, frameSeed)!
    const after = at + FRAME_HEADER_BYTES + bodyBytes
    const whole = readEntries(bytes, at + FRAME_HEADER_BYTES, Math.min(after, bytes.length), into)
    const isTail =
      isLastFile && after <= bytes.length && (after === bytes.length || mayBeTorn(bytes, after, bytes.length))
    yield { seq, end: count > 0 ? { index: cutAfter + count, chain: lastChain } : undefined, isTail }
    at = findFrame(bytes, whole ? after : at + FRAME_HEADER_BYTES, frameSeed)
  }
}

/** @returns whether all entries could be parsed */
function readEntries(bytes: Uint8Array, from: number, end: number, into: Entry[]): boolean {
  let at = from
  while (at < end) {
    const length = recordLength(bytes, at)
    const entry = length === undefined || at + length > end ? undefined : parseRecord(bytes, at)
    if (entry === undefined) return false
    into.push(entry)
    at += entry.record.length
  }
  return true
}

function linksOf(entries: readonly Entry[], places: ReadonlyMap<Index, ReadonlySet<number>>): LogRemains['find'] {
  const links = new Map<Index, { entry: Entry; previousChain: number }[]>()
  for (const entry of entries) {
    for (const previousChain of places.get(entry.index - 1) ?? []) {
      if (!isIntact(entry, previousChain, checksum)) continue
      const known = links.get(entry.index)
      if (known === undefined) links.set(entry.index, [{ entry, previousChain }])
      else known.push({ entry, previousChain })
    }
  }
  return (index, chain) => links.get(index)?.find(({ entry }) => entry.chain === chain)
}

/**
 * A log that was closed ends at its mark. Otherwise it ends with the last frame, if that is the last data in the last
 * file, and the mark does not count a later one. If the end of the file is corrupt, the end of the log is unknown,
 * because there may have been more frames than the mark counts.
 */
function endOf(last: Commit | undefined, mark: DurableMark): LogPlace | undefined {
  if (last !== undefined && last.seq > mark.seq) return last.isTail ? last.end : undefined
  if (mark.closed) return mark.chain === undefined ? undefined : { index: mark.lastIndex, chain: mark.chain }
  return last !== undefined && last.seq === mark.seq && last.isTail ? last.end : undefined
}

function configsOf(entries: readonly Entry[], base: LogBase | undefined): ClusterConfig[] {
  const configs = base === undefined ? [] : [base.config]
  for (const entry of entries) {
    const config = entry.kind === EntryKind.config ? decodeConfig(payloadOf(entry)) : undefined
    if (config !== undefined) configs.push(config)
  }
  return configs
}
