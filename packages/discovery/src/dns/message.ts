/**
 * Reads DNS queries and writes answers (RFC 1035, EDNS0 of RFC 6891). `dns-packet` reads and writes the records. Pure functions, called by
 * `dns-server.ts` for each query.
 *
 * Any machine may send anything, also in the name of another one. A query therefore gets at most one answer, an answer is never answered, and an
 * answer over UDP has at most `MAX_UDP_BYTES`.
 */

import { orUndefined } from '@quorate/base'
import { type Answer, decode, encode } from 'dns-packet'

const HEADER_BYTES = 12
/** What a client without EDNS0 takes over UDP. */
const MIN_UDP_BYTES = 512
/** Fits in one packet on usual networks, so that no answer is fragmented. */
const MAX_UDP_BYTES = 1232
export const MAX_TCP_BYTES = 65_535
/** `OPT` and `TSIG`. */
const MAX_ADDITIONAL_RECORDS = 2

export const rcodes = {
  NOERROR: 0,
  FORMERR: 1,
  SERVFAIL: 2,
  NXDOMAIN: 3,
  NOTIMP: 4,
  REFUSED: 5,
  /** In two parts: the upper 8 bits are in the `OPT` record. */
  BADVERS: 16
} as const

export interface Query {
  readonly id: number
  readonly recursionDesired: boolean
  /** The bytes of the question. They are repeated in the answer, because clients compare them, also their case. */
  readonly question: Buffer
  /** In lower case, without the dot at the end. Empty for the root. */
  readonly name: string
  /** `A`, `ANY`, `UNKNOWN_65` … */
  readonly type: string
  /** The largest answer that the client takes over UDP; undefined: it does not know EDNS0. */
  readonly ednsBytes: number | undefined
}

/** A record in an answer. Without `name` it belongs to the name of the question. */
export type DnsRecord = Pick<Answer, 'type'> & { readonly name?: string; readonly data: unknown }

export interface Response {
  readonly rcode: number
  readonly answers: readonly DnsRecord[]
  readonly authorities?: readonly DnsRecord[]
  readonly additionals?: readonly DnsRecord[]
  readonly ttlSeconds: number
}

/** @returns the query, the finished answer to a faulty one, or undefined for bytes that get no answer */
export function readQuery(bytes: Buffer): Query | Buffer | undefined {
  if (bytes.length < HEADER_BYTES || (bytes[2]! & 0x80) !== 0) return undefined
  if (((bytes[2]! >> 3) & 0xf) !== 0) return refusal(bytes, rcodes.NOTIMP)
  const counts = [4, 6, 8, 10].map((offset) => bytes.readUInt16BE(offset))
  const end = endOfQuestion(bytes)
  if (counts[0] !== 1 || counts[1] !== 0 || counts[2] !== 0 || counts[3]! > MAX_ADDITIONAL_RECORDS || end === undefined)
    return refusal(bytes, rcodes.FORMERR)
  const packet = orUndefined(() => decode(bytes))
  if (packet === undefined) return refusal(bytes, rcodes.FORMERR)
  const { name, type, class: questionClass } = packet.questions![0]!
  const opt = packet.additionals!.find((record) => record.type === 'OPT')
  const query = {
    id: packet.id!,
    recursionDesired: packet.flag_rd,
    question: bytes.subarray(HEADER_BYTES, end),
    name: name === '.' ? '' : name.toLowerCase(),
    type,
    ednsBytes: opt?.udpPayloadSize
  }
  const refuse = (rcode: number): Buffer => writeResponse(query, { rcode, answers: [], ttlSeconds: 0 }, MIN_UDP_BYTES)
  if (opt !== undefined && opt.ednsVersion !== 0) return refuse(rcodes.BADVERS)
  return questionClass === 'IN' ? query : refuse(rcodes.REFUSED)
}

/** The largest answer to a query that came over UDP. */
export const udpLimit = ({ ednsBytes = 0 }: Query): number =>
  Math.max(MIN_UDP_BYTES, Math.min(ednsBytes, MAX_UDP_BYTES))

/** Leaves out the last records that do not fit in `maxBytes`, and marks an answer that misses some as truncated. */
export function writeResponse(query: Query, response: Response, maxBytes: number): Buffer {
  const { rcode, answers, authorities = [], additionals = [], ttlSeconds } = response
  const opt = query.ednsBytes === undefined ? undefined : optRecord(rcode >> 4)
  const parts = [Buffer.alloc(HEADER_BYTES), query.question]
  let left = maxBytes - HEADER_BYTES - query.question.length - (opt?.length ?? 0)
  const append = (records: readonly DnsRecord[]): number => {
    let count = 0
    for (const record of records) {
      const bytes = recordBytes(record, ttlSeconds)
      if (bytes.length > left) break
      left -= bytes.length
      parts.push(bytes)
      count++
    }
    return count
  }
  const answerCount = append(answers)
  const isTruncated = answerCount < answers.length
  const authorityCount = isTruncated ? 0 : append(authorities)
  const additionalCount = isTruncated ? 0 : append(additionals)
  if (opt !== undefined) parts.push(opt)

  const header = parts[0]!
  header.writeUInt16BE(query.id, 0)
  // The answer bit, authoritative, truncated, and "recursion desired" as in the query.
  header[2] = 0x84 | (isTruncated ? 2 : 0) | (query.recursionDesired ? 1 : 0)
  header[3] = rcode & 0xf
  header.writeUInt16BE(1, 4)
  header.writeUInt16BE(answerCount, 6)
  header.writeUInt16BE(authorityCount, 8)
  header.writeUInt16BE(additionalCount + (opt === undefined ? 0 : 1), 10)
  return Buffer.concat(parts)
}

/** The header alone, because the question may be unreadable. */
function refusal(query: Buffer, rcode: number): Buffer {
  const header = Buffer.alloc(HEADER_BYTES)
  query.copy(header, 0, 0, 3)
  header[2] = 0x80 | (query[2]! & 0x79)
  header[3] = rcode
  return header
}

/** The offset after the first question; undefined if it is cut off, or if its name refers to another place in the message. */
function endOfQuestion(bytes: Buffer): number | undefined {
  let offset = HEADER_BYTES
  for (;;) {
    const length = bytes[offset]
    if (length === undefined || length > 63) return undefined
    offset += 1 + length
    if (length === 0) return offset + 4 <= bytes.length ? offset + 4 : undefined
  }
}

function optRecord(extendedRcode: number): Buffer {
  const record = { type: 'OPT', name: '.', udpPayloadSize: MAX_UDP_BYTES, extendedRcode, ednsVersion: 0, flags: 0 }
  return encode({ additionals: [{ ...record, flag_do: false, options: [] } as Answer] }).subarray(HEADER_BYTES)
}

/** Refers to the name of the question, which is always at the same place, in place of writing it out. */
const QUESTION_NAME = Buffer.from([0xc0, HEADER_BYTES])

function recordBytes({ name, type, data }: DnsRecord, ttl: number): Buffer {
  const bytes = encode({ answers: [{ name: name ?? '.', type, ttl, data } as Answer] }).subarray(HEADER_BYTES)
  return name === undefined ? Buffer.concat([QUESTION_NAME, bytes.subarray(1)]) : bytes
}
