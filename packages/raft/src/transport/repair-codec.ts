/**
 * The calls that repair a damaged node, as bytes. This file checks the form of what a peer sends;
 * `driver/shared-entries.ts` checks that the entries are the requested ones. Used by `bulk-calls.ts`.
 */

import { ByteWriter, readWhole } from '@quorate/base'
import { parseRecord } from '../core/record.ts'
import type { Entry, Index, LogBase } from '../core/types.ts'
import { SnapshotTransferError } from '../errors.ts'
import type { EntriesAnswer, EntriesRequest, LogReport } from '../ports.ts'
import { decodeBase, encodeBase, MAX_TERM } from './codec.ts'

const LEADS = 1
const HAS_LAST = 2
const HAS_BASE = 4

/** Omits a base without a configuration. A node that joined has such a base, and no other node can use it. */
export function encodeReport({ term, leads, base: full, last }: LogReport): Uint8Array {
  const base = full === undefined || full.config.voters.length === 0 ? undefined : full
  const encodedBase = base === undefined ? new Uint8Array(0) : encodeBase(base)
  return new ByteWriter(17 + encodedBase.length)
    .u8((leads ? LEADS : 0) | (last === undefined ? 0 : HAS_LAST) | (base === undefined ? 0 : HAS_BASE))
    .u48(term)
    .u48(last?.index ?? 0)
    .u32(last?.chain ?? 0)
    .raw(encodedBase)
    .finish()
}

/** @throws {SnapshotTransferError} when the bytes are not exactly one report */
export function decodeReport(bytes: Uint8Array): LogReport {
  const report = readWhole(bytes, (reader) => {
    const flags = reader.u8()
    const term = reader.u48()
    const last = { index: reader.u48(), chain: reader.u32() }
    const rest = reader.raw(reader.remaining)
    const base = (flags & HAS_BASE) === 0 ? undefined : decodeBase(rest)
    if (
      term >= MAX_TERM ||
      ((flags & HAS_BASE) !== 0) !== (base !== undefined) ||
      (base === undefined && rest.length > 0)
    ) {
      return undefined
    }
    return { term, leads: (flags & LEADS) !== 0, base, last: (flags & HAS_LAST) === 0 ? undefined : last }
  })
  if (report === undefined) throw new SnapshotTransferError('The report on a log is malformed')
  return report
}

export const encodeEntriesRequest = ({ from, to, chain }: EntriesRequest): Uint8Array =>
  new ByteWriter(16).u48(from).u48(to).u32(chain).finish()

/** @throws {SnapshotTransferError} when the bytes are not a request */
export function decodeEntriesRequest(bytes: Uint8Array): EntriesRequest {
  const request = readWhole(bytes, (reader) => ({ from: reader.u48(), to: reader.u48(), chain: reader.u32() }))
  if (request === undefined || request.from > request.to) {
    throw new SnapshotTransferError('The request for entries is malformed')
  }
  return request
}

export function encodeEntriesAnswer({ previousChain, entries }: EntriesAnswer): Uint8Array {
  const bytes = entries.reduce((sum, { record }) => sum + record.length, 0)
  const writer = new ByteWriter(8 + bytes).u32(previousChain).u32(entries.length)
  for (const { record } of entries) writer.raw(record)
  return writer.finish()
}

/** @throws {SnapshotTransferError} when the bytes are not exactly one answer */
export function decodeEntriesAnswer(bytes: Uint8Array): EntriesAnswer {
  const head = readWhole(bytes.subarray(0, 8), (reader) => ({ previousChain: reader.u32(), count: reader.u32() }))
  const entries: Entry[] = []
  let at = 8
  while (at < bytes.length) {
    const entry = parseRecord(bytes, at)
    if (entry === undefined) break
    entries.push(entry)
    at += entry.record.length
  }
  if (at !== bytes.length || entries.length !== head?.count)
    throw new SnapshotTransferError('The answer with entries is malformed')
  return { previousChain: head.previousChain, entries }
}

export const encodeOfferRequest = (atLeast: Index): Uint8Array => new ByteWriter(6).u48(atLeast).finish()

/** @throws {SnapshotTransferError} when the bytes are not a request */
export function decodeOfferRequest(bytes: Uint8Array): Index {
  const atLeast = readWhole(bytes, (reader) => reader.u48())
  if (atLeast === undefined) throw new SnapshotTransferError('The request for a snapshot is malformed')
  return atLeast
}

/** @throws {SnapshotTransferError} when the bytes are not exactly one base */
export function decodeOffer(bytes: Uint8Array): LogBase {
  const base = decodeBase(bytes)
  if (base === undefined) throw new SnapshotTransferError('The offer of a snapshot is malformed')
  return base
}
