/**
 * A series is content that is replaced from time to time: the versions of a name, or a pin that follows a name. This file defines its stored record and
 * the rules of the state machine for it (decision 0060). `series-writes.ts` applies them.
 *
 * Every CID in `versions` and `pending` has a claim of the series: a write adds the claim, and the CID leaves the series when the claim ends.
 */

import { hash } from 'node:crypto'
import { type ByteReader, type ByteWriter, errorMessage, MalformedError } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import { type Claimant, ownerIn } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import * as z from 'zod'
import { cidToBytes, decodePin, encodePin } from './pin-codec.ts'
import { decodeName, encodeName, type StoredName, type StoredNames, withoutKey } from './stored-name.ts'

export interface Series {
  /** The key of a name of the cluster, or the canonical `/ipns/…` path that is followed. That of an owner begins with `<owner>/`. */
  readonly id: string
  /** The log index of the last change. 0 if the series is not stored. */
  readonly revision: number
  /** How many versions stay pinned. */
  readonly keep: number
  /** The highest number that a version has had. */
  readonly lastNumber: number
  /** The newest first. A follow has one, or none after it has ended. */
  readonly versions: readonly { number: number; cid: CidString; atMs: number; by: string }[]
  /** Pinned, and waiting for their copies. */
  readonly pending: readonly { cid: CidString; atMs: number }[]
  /** Not needed any more. A write ends their claims, and keeps only those here to which a name points. */
  readonly retired: readonly CidString[]
  readonly follow?: FollowState | undefined
}

export interface FollowState {
  /** As the caller has written it. */
  readonly path: string
  /** The options of each pin, as a query string. */
  readonly options: string
  /** The highest sequence number that was seen of each IPNS key on the way, the most recent key last. */
  readonly sequences: readonly (readonly [key: string, sequence: string])[]
  readonly error: string
}

const RECORD_VERSION = 1

function parse(json: unknown): Series {
  const count = z.number().int().nonnegative()
  const cid = z.string()
  schema ??= z.object({
    id: z.string().min(1),
    revision: count,
    keep: count,
    lastNumber: count,
    versions: z.array(z.object({ number: count, cid, atMs: count, by: z.string() })),
    pending: z.array(z.object({ cid, atMs: count })),
    retired: z.array(cid),
    follow: z
      .object({
        path: z.string(),
        options: z.string(),
        sequences: z.array(z.tuple([z.string(), z.string().regex(/^\d+$/)])),
        error: z.string()
      })
      .optional()
  })
  return schema.parse(json)
}
/** Made when it is first needed. */
let schema: z.ZodType<Series> | undefined

/** The members are written in a fixed order, because the bytes are part of the digest. */
export function encodeSeries(series: Series): Uint8Array {
  const { id, revision, keep, lastNumber, retired, follow } = series
  const json = {
    id,
    revision,
    keep,
    lastNumber,
    versions: series.versions.map(({ number, cid, atMs, by }) => ({ number, cid, atMs, by })),
    pending: series.pending.map(({ cid, atMs }) => ({ cid, atMs })),
    retired,
    follow: follow && { path: follow.path, options: follow.options, sequences: follow.sequences, error: follow.error }
  }
  return Buffer.concat([Uint8Array.of(RECORD_VERSION), Buffer.from(JSON.stringify(json))])
}

/** @throws {MalformedError} */
export function decodeSeries(bytes: Uint8Array): Series {
  if (bytes[0] !== RECORD_VERSION)
    throw new MalformedError(`a series has version ${bytes[0]}, and this release reads version ${RECORD_VERSION}`)
  return readSeries(bytes.subarray(1))
}

/** @param json - parsed, or its bytes. @throws {MalformedError} */
export function readSeries(json: unknown): Series {
  try {
    const series = parse(json instanceof Uint8Array ? JSON.parse(Buffer.from(json).toString()) : json)
    for (const cid of listedBy(series)) cidToBytes(cid)
    return series
  } catch (error) {
    throw new MalformedError(`a series is invalid: ${errorMessage(error).slice(0, 200)}`)
  }
}

/** The content that a series needs. */
export const cidsOf = ({ versions, pending }: Series): CidString[] => [...versions, ...pending].map(({ cid }) => cid)

/** The content that a series may have a claim on. */
export const listedBy = (series: Series): CidString[] => [...cidsOf(series), ...series.retired]

/** Such a series is not stored. */
export const isEmpty = (series: Series): boolean => listedBy(series).length === 0

/** A hash, because the path of a follow may be long, and each of its claims names the claimant. */
export function claimantOf({ id }: Pick<Series, 'id'>): Claimant {
  const owner = ownerIn(id)
  const claimant = `series:${hash('sha256', id).slice(0, 32)}` as const
  return owner === undefined ? claimant : `owner:${owner}/${claimant}`
}

const listings = new WeakMap<ReadonlyMap<string, Series>, ReadonlyMap<CidString, readonly Series[]>>()

/** The series that list a CID, sorted by ID. Cached, because each unpin asks. @param all - must not change afterwards */
export function seriesWith(all: ReadonlyMap<string, Series>, cid: CidString): readonly Series[] {
  let byCid = listings.get(all)
  if (byCid === undefined) {
    const lists = new Map<CidString, Series[]>()
    // The order of the map depends on when it was loaded, and the digest must not.
    for (const series of [...all.values()].sort((a, b) => (a.id < b.id ? -1 : 1))) {
      for (const listed of new Set(listedBy(series))) {
        if (!lists.has(listed)) lists.set(listed, [])
        lists.get(listed)!.push(series)
      }
    }
    byCid = lists
    listings.set(all, byCid)
  }
  return byCid.get(cid) ?? []
}

/** The series after a pin was removed. A follow ends with its pin, and gives up its successor. */
export function withoutPin(series: Series, cid: CidString): Series {
  const versions = series.versions.filter((version) => version.cid !== cid)
  const pending = series.pending.filter((entry) => entry.cid !== cid)
  if (series.follow === undefined || versions.length > 0) return { ...series, versions, pending }
  return { ...series, versions, pending: [], retired: [...series.retired, ...pending.map((entry) => entry.cid)] }
}

/** Whether the value of a name leads into this content, with whichever version of its CID. */
export function pointsInto(value: string | undefined, cid: CidString): boolean {
  const [, namespace, root = ''] = (value ?? '').split('/')
  if (namespace === 'ipns') return false
  try {
    return CID.parse(root).toV1().equals(CID.parse(cid).toV1())
  } catch {
    return false
  }
}

/** Only the names of the series' own owner count, because nobody may keep content at the cost of another. */
export const isNamed = (names: StoredNames, cid: CidString, { id }: Pick<Series, 'id'>): boolean =>
  names.values().some(({ label, published }) => ownerIn(label) === ownerIn(id) && pointsInto(published?.value, cid))

/** Only for groups of feature level 7. All of it is applied, or nothing. */
export interface SeriesWrite {
  readonly kind: 'series-write'
  /** Replaces the series, unless that has another revision. */
  readonly series: Series
  /** The claim of the series. Without a scope, it is added only if its CID is not pinned. */
  readonly pin?: Pin | undefined
  /** As in a `name-update`. */
  readonly name?: StoredName | undefined
}

export function writeSeriesWrite(writer: ByteWriter, { series, pin, name }: SeriesWrite): void {
  const absent = new Uint8Array(0)
  writer.bytes(encodeSeries(series))
  writer.bytes(pin === undefined ? absent : encodePin(pin))
  writer.bytes(name === undefined ? absent : encodeName(withoutKey(name)))
}

/** @throws {MalformedError} */
export function readSeriesWrite(reader: ByteReader): SeriesWrite {
  const [series, pin, name] = [reader.bytes(), reader.bytes(), reader.bytes()]
  reader.end()
  return {
    kind: 'series-write',
    series: decodeSeries(series),
    pin: pin.length === 0 ? undefined : decodePin(pin).pin,
    name: name.length === 0 ? undefined : decodeName(name)
  }
}
