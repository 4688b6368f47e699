/**
 * Decodes DNS queries and encodes responses (RFC 1035, with EDNS0 from RFC 6891). The library `dns-packet` handles the
 * individual records. This file does no I/O.
 *
 * Any machine can send any bytes, possibly with a forged source address. To limit abuse, a query gets at most one
 * response, a message that is itself a response is never answered, and a UDP response has at most `MAX_UDP_BYTES`.
 */

import { orUndefined } from '@quorate/base'
import { type Answer, decode, encode } from 'dns-packet'

const HEADER_BYTES = 12
/** The largest UDP response that a client without EDNS0 accepts. */
const MIN_UDP_BYTES = 512
/** Maximum size of a UDP response. It fits in one packet on common networks, so responses are not fragmented. */
const MAX_UDP_BYTES = 1232
export const MAX_TCP_BYTES = 65_535
/** A valid query has at most two additional records, `OPT` and `TSIG`. */
const MAX_ADDITIONAL_RECORDS = 2

export const rcodes = {
  NOERROR: 0,
  FORMERR: 1,
  SERVFAIL: 2,
  NXDOMAIN: 3,
  NOTIMP: 4,
  REFUSED: 5,
  /** This code does not fit into the four bits of the header. Its upper eight bits are sent in the `OPT` record. */
  BADVERS: 16
} as const

export interface Query {
  readonly id: number
  readonly recursionDesired: boolean
  /**
   * The raw bytes of the question. They are copied into the response, because clients compare them exactly, including
   * the case of the letters.
   */
  readonly question: Buffer
  /** The queried name, in lower case and without the trailing dot. Empty for the root. */
  readonly name: string
  /** The queried record type, such as `A`, `ANY` or `UNKNOWN_65`. */
  readonly type: string
  /** The largest UDP response that the client accepts. Undefined if the client does not use EDNS0. */
  readonly ednsBytes: number | undefined
}

/** A record in a response. If `name` is missing, the record has the queried name. */
export type DnsRecord = Pick<Answer, 'type'> & { readonly name?: string; readonly data: unknown }

export interface Response {
  readonly rcode: number
  readonly answers: readonly DnsRecord[]
  readonly authorities?: readonly DnsRecord[]
  readonly additionals?: readonly DnsRecord[]
  readonly ttlSeconds: number
}

/**
 * Decodes a query.
 *
 * @returns the query, or a complete error response if the query is invalid or unsupported, or undefined if the bytes
 *   must not be answered
 */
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

/** Returns the maximum size of the response to a query that arrived over UDP. */
export const udpLimit = ({ ednsBytes = 0 }: Query): number =>
  Math.max(MIN_UDP_BYTES, Math.min(ednsBytes, MAX_UDP_BYTES))

/**
 * Encodes a response, omitting the trailing records that do not fit in `maxBytes`. The response is marked as truncated
 * if records of the answer section had to be omitted.
 */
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
  // The flags are QR (this is a response), AA (authoritative), TC (truncated), and RD (recursion desired), which is
  // copied from the query.
  header[2] = 0x84 | (isTruncated ? 2 : 0) | (query.recursionDesired ? 1 : 0)
  header[3] = rcode & 0xf
  header.writeUInt16BE(1, 4)
  header.writeUInt16BE(answerCount, 6)
  header.writeUInt16BE(authorityCount, 8)
  header.writeUInt16BE(additionalCount + (opt === undefined ? 0 : 1), 10)
  return Buffer.concat(parts)
}

/** Builds an error response that consists of only a header, because the question may be unreadable. */
function refusal(query: Buffer, rcode: number): Buffer {
  const header = Buffer.alloc(HEADER_BYTES)
  query.copy(header, 0, 0, 3)
  header[2] = 0x80 | (query[2]! & 0x79)
  header[3] = rcode
  return header
}

/**
 * Returns the offset just after the first question. Returns undefined if the question is incomplete, or if its name
 * uses a compression pointer.
 */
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

/**
 * A compression pointer to the queried name, which always begins right after the header. It saves repeating that name
 * in each record.
 */
const QUESTION_NAME = Buffer.from([0xc0, HEADER_BYTES])

function recordBytes({ name, type, data }: DnsRecord, ttl: number): Buffer {
  const bytes = encode({ answers: [{ name: name ?? '.', type, ttl, data } as Answer] }).subarray(HEADER_BYTES)
  return name === undefined ? Buffer.concat([QUESTION_NAME, bytes.subarray(1)]) : bytes
}
