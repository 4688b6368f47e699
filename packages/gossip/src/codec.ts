/**
 * Encodes and decodes the messages between members. The decoder limits the size of every field, because any peer that
 * knows the cluster's secret can send arbitrary bytes.
 *
 * A message consists of its type (1 byte), the hash of the sender's member table (4 bytes), the fields that belong to
 * its type, and a list of updates.
 */

import { MalformedError } from '@quorate/base'
import { MAX_UPDATES } from './core/links.ts'
import { FORCED, MAX_ACCUSERS } from './core/suspicion.ts'
import { BUCKETS } from './core/table.ts'
import type { Accusation, Claim, Message, MessageBody, Update } from './core/types.ts'
import { FieldReader, FieldWriter } from './fields.ts'
import { MAX_RECORD_BYTES, type ReceivedRecord, readRecord } from './signed-record.ts'

/**
 * Maximum size of a message. The limits in `core/links.ts` and `core/comparison.ts` keep outgoing messages below it.
 */
export const MAX_MESSAGE_BYTES = 256 * 1024

const TYPES = ['ping', 'ack', 'news', 'probe-request', 'probe-result', 'summary', 'digest', 'want'] as const
const UPDATE_TYPES = ['record', 'accusation'] as const
const CLAIMS: readonly Claim[] = [0, 1, 2, 3]
const BOOLEANS = [false, true] as const

/** Peer IDs have 46 to 64 characters. */
const MAX_PEER_ID_BYTES = 80
/** Maximum number of members in one `digest` or `want` message. */
const MAX_MEMBERS = 4000

export function encodeMessage({ body, tableHash, updates }: Message): Uint8Array {
  const writer = new FieldWriter().u8(TYPES.indexOf(body.type)).u32(tableHash)
  writeBody(writer, body)
  writer.u16(updates.length)
  for (const update of updates) writeUpdate(writer, update)
  return writer.finish()
}

function writeBody(writer: FieldWriter, body: MessageBody): void {
  switch (body.type) {
    case 'ping':
    case 'ack':
      writer.u32(body.sequence)
      break
    case 'news':
      break
    case 'probe-request':
      writer.text(body.target)
      break
    case 'probe-result':
      writer.text(body.target).u8(Number(body.reached))
      break
    case 'summary':
      for (const hash of body.buckets) writer.u32(hash)
      break
    case 'digest':
      writer.u16(body.buckets.length)
      for (const bucket of body.buckets) writer.u8(bucket)
      writer.u16(body.entries.length)
      for (const { peerId, incarnation, claim } of body.entries) writer.text(peerId).u48(incarnation).u8(claim)
      break
    case 'want':
      writer.u16(body.peerIds.length)
      for (const peerId of body.peerIds) writer.text(peerId)
      break
  }
}

function writeUpdate(writer: FieldWriter, update: Update): void {
  writer.u8(UPDATE_TYPES.indexOf(update.type)).u32(update.ageSeconds)
  if (update.type === 'record') {
    writer.field(update.record.signed)
    return
  }
  const { peerId, incarnation, accusers, closed, forced } = update.accusation
  writer.text(peerId).u48(incarnation).u8(Number(closed)).u8(FORCED.indexOf(forced)).u16(accusers.length)
  for (const accuser of accusers) writer.text(accuser)
}

/**
 * Decodes a message from a peer.
 *
 * @param accept - called for each member record in the message, to decide whether the record is needed and correctly
 *   signed. Records that it rejects are left out of the result
 * @throws {MalformedError} if the message violates the protocol
 */
export function decodeMessage(bytes: Uint8Array, accept: (record: ReceivedRecord) => boolean): Message {
  const reader = new FieldReader(bytes)
  const type = reader.oneOf(TYPES)
  const tableHash = reader.u32()
  const body = readBody(reader, type)
  const updates: Update[] = []
  for (let left = reader.listLength(MAX_UPDATES); left > 0; left--) {
    const update = readUpdate(reader, accept)
    if (update !== undefined) updates.push(update)
  }
  reader.end()
  return { body, tableHash, updates }
}

function readBody(reader: FieldReader, type: MessageBody['type']): MessageBody {
  const peerId = (): string => reader.text(MAX_PEER_ID_BYTES)
  const list = <T>(most: number, read: () => T): T[] => Array.from({ length: reader.listLength(most) }, read)
  switch (type) {
    case 'ping':
    case 'ack':
      return { type, sequence: reader.u32() }
    case 'news':
      return { type }
    case 'probe-request':
      return { type, target: peerId() }
    case 'probe-result':
      return { type, target: peerId(), reached: reader.oneOf(BOOLEANS) }
    case 'summary':
      return { type, buckets: Array.from({ length: BUCKETS }, () => reader.u32()) }
    case 'digest': {
      const buckets = list(BUCKETS, () => reader.u8())
      if (buckets.some((bucket) => bucket >= BUCKETS)) throw new MalformedError('there is no such bucket')
      const entry = () => ({ peerId: peerId(), incarnation: reader.u48(), claim: reader.oneOf(CLAIMS) })
      return { type, buckets, entries: list(MAX_MEMBERS, entry) }
    }
    case 'want':
      return { type, peerIds: list(MAX_MEMBERS, peerId) }
  }
}

function readUpdate(reader: FieldReader, accept: (record: ReceivedRecord) => boolean): Update | undefined {
  const type = reader.oneOf(UPDATE_TYPES)
  const ageSeconds = reader.u32()
  if (type === 'record') {
    // The bytes are copied because the record is stored. A view would keep the buffer of the whole message in memory.
    const received = readRecord(Uint8Array.from(reader.field(MAX_RECORD_BYTES)))
    return accept(received) ? { type, record: received.record, ageSeconds } : undefined
  }
  const peerId = reader.text(MAX_PEER_ID_BYTES)
  const incarnation = reader.u48()
  const closed = reader.oneOf(BOOLEANS)
  const forced = reader.oneOf(FORCED)
  const accusers = Array.from({ length: reader.listLength(MAX_ACCUSERS) }, () => reader.text(MAX_PEER_ID_BYTES))
  if (accusers.length === 0) throw new MalformedError('an accusation without an accuser')
  const accusation: Accusation = { peerId, incarnation, accusers, closed, forced }
  return { type, accusation, ageSeconds }
}
