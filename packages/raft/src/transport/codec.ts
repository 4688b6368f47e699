/**
 * Messages between nodes as bytes: one type byte, fixed little-endian fields, and for AppendEntries the records of the
 * entries exactly as they are in the log, so that an entry is encoded once. This code is on the hot path, and costs
 * about a tenth of a general codec.
 *
 * `decodeMessage` gets bytes of peers that may be broken or hostile. It never throws, checks every bound, and accepts
 * entries only if they follow each other without a gap and their checksums are right. Used by `libp2p-transport.ts`.
 */

import { ByteReader, ByteWriter, MalformedError, readWhole } from '@quorate/base'
import { FIRST_LEVEL } from '../core/announcements.ts'
import { decodeConfig, encodeConfig, MAX_CONFIG_BYTES } from '../core/members.ts'
import type { AppendEntriesResponse, Message } from '../core/messages.ts'
import { MAX_PRIORITY } from '../core/options.ts'
import { isIntact, parseRecord, RECORD_HEADER_BYTES } from '../core/record.ts'
import type { Checksum, Entry, Health, LogBase } from '../core/types.ts'
import type { MessageLimits } from '../ports.ts'

/** Part of the hello. Increase it when the format of a message changes. */
export const CODEC_VERSION = 1

/** The first byte of a message. */
const Kind = {
  preVoteRequest: 1,
  preVoteResponse: 2,
  voteRequest: 3,
  voteResponse: 4,
  appendEntriesRequest: 5,
  appendEntriesResponse: 6,
  installSnapshotRequest: 7,
  installSnapshotResponse: 8,
  timeoutNow: 9,
  readIndexRequest: 10,
  readIndexResponse: 11,
  digestReport: 12,
  digestVerdict: 13
} as const

const outcomes = ['fetching', 'installed', 'failed'] as const

/** In the order of their numbers on the wire. */
const healths: readonly Health[] = ['good', 'degraded', 'unfit']

/** The size of an AppendEntries without its records. */
const APPEND_OVERHEAD_BYTES = 1 + 6 + 6 + 6 + 4 + 6 + 6

/**
 * Higher terms are refused. No group holds that many elections, and a node that followed such a term would soon
 * campaign in one that does not fit into 48 bits.
 */
export const MAX_TERM = 2 ** 47

/**
 * The largest message that a node with these limits sends. A transport that cannot carry it would block the group
 * forever.
 */
export function largestMessageBytes(limits: MessageLimits): number {
  const largestEntry = RECORD_HEADER_BYTES + Math.max(limits.maxEntryBytes, MAX_CONFIG_BYTES)
  return APPEND_OVERHEAD_BYTES + Math.max(limits.maxAppendBytes, largestEntry)
}

/**
 * Encodes a message.
 *
 * @returns the parts that make it up; the records among them share memory with the entries
 */
export function encodeMessage(message: Message): readonly Uint8Array[] {
  const head = writeFields(message).finish()
  if (message.type !== 'append-entries-request' || message.entries.length === 0) return [head]
  return [head, ...message.entries.map((entry) => entry.record)]
}

/** Every message begins with its kind and its term. */
const begin = (bytes: number, kind: number, term: number): ByteWriter => new ByteWriter(bytes).u8(kind).u48(term)

function writeFields(message: Message): ByteWriter {
  const { term } = message
  switch (message.type) {
    case 'pre-vote-request':
      return begin(19, Kind.preVoteRequest, term).u48(message.lastIndex).u48(message.lastTerm)
    case 'pre-vote-response':
      return begin(8, Kind.preVoteResponse, term).u8(flag(message.granted))
    case 'vote-request':
      return begin(20, Kind.voteRequest, term).u48(message.lastIndex).u48(message.lastTerm).u8(flag(message.transfer))
    case 'vote-response':
      return begin(8, Kind.voteResponse, term).u8(flag(message.granted))
    case 'append-entries-request':
      return begin(APPEND_OVERHEAD_BYTES, Kind.appendEntriesRequest, term)
        .u48(message.prevIndex)
        .u48(message.prevTerm)
        .u32(message.prevChain)
        .u48(message.commitIndex)
        .u48(message.readPosition)
    case 'append-entries-response':
      return begin(32, Kind.appendEntriesResponse, term)
        .u8(encodeStanding(message))
        .u48(message.index)
        .u48(message.hintIndex)
        .u48(message.hintTerm)
        .u48(message.readPosition)
    case 'install-snapshot-request': {
      const base = encodeBase(message.base)
      return begin(13 + base.length, Kind.installSnapshotRequest, term)
        .u48(message.readPosition)
        .raw(base)
    }
    case 'install-snapshot-response':
      return begin(20, Kind.installSnapshotResponse, term)
        .u48(message.index)
        .u8(outcomes.indexOf(message.outcome))
        .u48(message.readPosition)
    case 'timeout-now':
      return begin(7, Kind.timeoutNow, term)
    case 'read-index-request':
      return begin(13, Kind.readIndexRequest, term).u48(message.id)
    case 'read-index-response':
      return begin(20, Kind.readIndexResponse, term)
        .u48(message.id)
        .u8(flag(message.index !== undefined))
        .u48(message.index ?? 0)
    case 'digest-report':
      return begin(17, Kind.digestReport, term).u48(message.index).u32(message.digest)
    case 'digest-verdict':
      return begin(18, Kind.digestVerdict, term).u48(message.index).u32(message.digest).u8(flag(message.proven))
  }
}

/**
 * Decodes a message. The result shares memory with `bytes`.
 *
 * @returns a text that says why the bytes are not a message, if they are not
 */
export function decodeMessage(bytes: Uint8Array, checksum: Checksum): Message | string {
  const reader = new ByteReader(bytes)
  try {
    const message = readMessage(reader.u8(), reader, checksum)
    if (typeof message === 'string' || reader.remaining === 0) return message
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error
  }
  return `a message of kind ${bytes[0] ?? 0} has ${bytes.length} bytes`
}

/** Whether this version knows the kind of a message. Later versions may have more kinds. */
export function isOfKnownKind(bytes: Uint8Array): boolean {
  return Object.values(Kind).some((kind) => kind === bytes[0])
}

function readMessage(kind: number, reader: ByteReader, checksum: Checksum): Message | string {
  const term = reader.u48()
  if (term >= MAX_TERM) return `the term ${term} is beyond any that a group can reach`
  switch (kind) {
    case Kind.preVoteRequest:
      return { type: 'pre-vote-request', term, lastIndex: reader.u48(), lastTerm: reader.u48() }
    case Kind.preVoteResponse:
      return { type: 'pre-vote-response', term, granted: reader.u8() === 1 }
    case Kind.voteRequest:
      return {
        type: 'vote-request',
        term,
        lastIndex: reader.u48(),
        lastTerm: reader.u48(),
        transfer: reader.u8() === 1
      }
    case Kind.voteResponse:
      return { type: 'vote-response', term, granted: reader.u8() === 1 }
    case Kind.appendEntriesRequest: {
      const prevIndex = reader.u48()
      const prevTerm = reader.u48()
      const prevChain = reader.u32()
      const commitIndex = reader.u48()
      const readPosition = reader.u48()
      const entries = readEntries(reader.raw(reader.remaining), { term, prevIndex, prevTerm, prevChain }, checksum)
      if (typeof entries === 'string') return entries
      return {
        type: 'append-entries-request',
        term,
        prevIndex,
        prevTerm,
        prevChain,
        entries,
        commitIndex,
        readPosition
      }
    }
    case Kind.appendEntriesResponse: {
      const standing = reader.u8()
      const health = healths[(standing >> 1) & 3]
      // Extends the four-bit number by its sign.
      const priority = (standing << 25) >> 28
      if (health === undefined || Math.abs(priority) > MAX_PRIORITY)
        return `${standing} is not a valid health and priority`
      return {
        type: 'append-entries-response',
        term,
        success: (standing & 1) === 1,
        index: reader.u48(),
        hintIndex: reader.u48(),
        hintTerm: reader.u48(),
        readPosition: reader.u48(),
        health,
        priority
      }
    }
    case Kind.installSnapshotRequest: {
      const readPosition = reader.u48()
      const base = decodeBase(reader.raw(reader.remaining))
      return base === undefined
        ? 'the base of a snapshot is malformed'
        : { type: 'install-snapshot-request', term, base, readPosition }
    }
    case Kind.installSnapshotResponse: {
      const index = reader.u48()
      const outcome = outcomes[reader.u8()]
      const readPosition = reader.u48()
      return outcome === undefined
        ? 'the outcome of a snapshot is unknown'
        : { type: 'install-snapshot-response', term, index, outcome, readPosition }
    }
    case Kind.timeoutNow:
      return { type: 'timeout-now', term }
    case Kind.readIndexRequest:
      return { type: 'read-index-request', term, id: reader.u48() }
    case Kind.readIndexResponse: {
      const id = reader.u48()
      const known = reader.u8() === 1
      const index = reader.u48()
      return { type: 'read-index-response', term, id, index: known ? index : undefined }
    }
    case Kind.digestReport:
      return { type: 'digest-report', term, index: reader.u48(), digest: reader.u32() }
    case Kind.digestVerdict:
      return { type: 'digest-verdict', term, index: reader.u48(), digest: reader.u32(), proven: reader.u8() === 1 }
    default:
      return `there is no message of kind ${kind}`
  }
}

interface AppendHead {
  readonly term: number
  readonly prevIndex: number
  readonly prevTerm: number
  readonly prevChain: number
}

/**
 * Reads the records that fill `bytes`. Each must follow the one before in index and chain, terms must not decrease, and
 * none may be above the term of the message.
 */
function readEntries(bytes: Uint8Array, head: AppendHead, checksum: Checksum): Entry[] | string {
  const entries: Entry[] = []
  let index = head.prevIndex
  let term = head.prevTerm
  let chain = head.prevChain
  for (let at = 0; at < bytes.length; ) {
    const entry = parseRecord(bytes, at)
    if (entry === undefined) return `the record after entry ${index} is malformed`
    if (entry.index !== index + 1) return `entry ${entry.index} comes after entry ${index}`
    if (entry.term < term || entry.term > head.term) {
      return `entry ${entry.index} has term ${entry.term}, after one of term ${term}, from a leader of term ${head.term}`
    }
    if (!isIntact(entry, chain, checksum)) return `entry ${entry.index} is not what its checksum says`
    entries.push(entry)
    at += entry.record.length
    index = entry.index
    term = entry.term
    chain = entry.chain
  }
  return entries
}

/**
 * Packs three fields of an answer into one byte: bit 0 is success, bits 1 and 2 the sender's health, bits 3 to 6 its
 * priority.
 */
function encodeStanding({ success, health, priority }: AppendEntriesResponse): number {
  return flag(success) | (healths.indexOf(health) << 1) | ((priority & 15) << 3)
}

/** This byte replaces the version of a configuration, which is 1, and announces that a feature level comes first. */
const EXTENDED_BASE = 0x80

/** Encodes a base. Also part of a manifest. */
export function encodeBase(base: LogBase): Uint8Array {
  const config = encodeConfig(base.config)
  const { index, term, chain, level } = base
  const writer = new ByteWriter(16 + (level === undefined ? 0 : 2) + config.length).u48(index).u48(term).u32(chain)
  if (level !== undefined) writer.u8(EXTENDED_BASE).u8(level)
  return writer.raw(config).finish()
}

/** @returns undefined if the bytes are not exactly one base */
export function decodeBase(bytes: Uint8Array): LogBase | undefined {
  return readWhole(bytes, (reader) => {
    const index = reader.u48()
    const term = reader.u48()
    const chain = reader.u32()
    const extended = bytes[16] === EXTENDED_BASE
    if (extended) reader.skip(1)
    const level = extended ? reader.u8() : FIRST_LEVEL
    const config = decodeConfig(reader.raw(reader.remaining))
    if (config === undefined || term >= MAX_TERM || level < FIRST_LEVEL) return undefined
    return { index, term, chain, config, ...(level === FIRST_LEVEL ? {} : { level }) }
  })
}

const flag = (value: boolean): number => (value ? 1 : 0)
