/**
 * A *series* is content that is replaced from time to time. It is either the versions of one of the cluster's own IPNS
 * names, or a *follow*: a pin that tracks whatever a name points to. This file defines the stored record of a series
 * and the rules for changing it (decision 0060). `series-writes.ts` applies the rules.
 *
 * The series has a claim on every CID in `versions` and `pending`. The write that adds a CID also adds the claim, and
 * when the claim is removed, the CID is removed from the series.
 */

import { hash } from 'node:crypto'
import { type ByteReader, type ByteWriter, errorMessage, MalformedError, orUndefined } from '@quorate/base'
import { type CidString, type Pin, versionLimits } from '@quorate/client/api'
import type { Claimant } from '@quorate/ports'
import { ownerIn } from '@quorate/rules'
import { CID } from 'multiformats/cid'
import * as z from 'zod'
import { cidToBytes, decodePin, encodePin } from '../pins/pin-codec.ts'
import { decodeName, encodeName, type StoredName, type StoredNames, withoutKey } from './stored-name.ts'

export interface Version {
  readonly number: number
  readonly cid: CidString
  readonly atMs: number
  readonly by: string
}

/** A version that has lost the claim of its series. `dropped-versions.ts` says what becomes of it. */
export interface FormerVersion extends Version {
  /** Until when the peers retain its content. 0 if a user has removed the version. */
  readonly untilMs: number
  /** True if the content had an ordinary pin before it was published. Such a pin does not bring the version back. */
  readonly hadPin?: true | undefined
}

export interface Series {
  /**
   * The key ID of one of the cluster's names, or the canonical `/ipns/…` path that is followed. The ID of an owner's
   * series begins with `<owner>/`.
   */
  readonly id: string
  /** The log index of the last change. 0 if the series is not stored. */
  readonly revision: number
  /** How many versions stay pinned. */
  readonly keep: number
  /** The highest version number that has been assigned. */
  readonly lastNumber: number
  /** The versions, newest first. A follow has one version, or none after it has ended. */
  readonly versions: readonly Version[]
  /** New content that is already pinned, and is waiting for its copies before it becomes a version. */
  readonly pending: readonly { cid: CidString; atMs: number }[]
  /**
   * CIDs that the series does not need any more. Applying a write removes the claims on them and drops them from this
   * list, except for the CIDs to which a name still points.
   */
  readonly retired: readonly CidString[]
  readonly follow?: FollowState | undefined
  /** The former versions of a name. It is set from the first publication at `SAFE_DEFAULTS_LEVEL` on. */
  readonly former?: readonly FormerVersion[] | undefined
}

export interface FollowState {
  /** The followed path, exactly as the caller wrote it. */
  readonly path: string
  /** The pin options for the followed content, as a query string. */
  readonly options: string
  /**
   * The highest sequence number seen for each IPNS key that was met while resolving the path. The most recently seen
   * key comes last.
   */
  readonly sequences: readonly (readonly [key: string, sequence: string])[]
  readonly error: string
}

const RECORD_VERSION = 1

function parse(json: unknown): Series {
  const count = z.number().int().nonnegative()
  const cid = z.string()
  const version = { number: count, cid, atMs: count, by: z.string() }
  schema ??= z.object({
    id: z.string().min(1),
    revision: count,
    keep: count,
    lastNumber: count,
    versions: z.array(z.object(version)),
    pending: z.array(z.object({ cid, atMs: count })),
    retired: z.array(cid),
    former: z.array(z.object({ ...version, untilMs: count, hadPin: z.literal(true).optional() })).optional(),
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
/** The schema of a series, created on first use. */
let schema: z.ZodType<Series> | undefined

/**
 * Encodes a series as JSON. The fields are written in a fixed order, because the bytes go into the digest that peers
 * compare.
 */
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
    follow: follow && { path: follow.path, options: follow.options, sequences: follow.sequences, error: follow.error },
    former: series.former?.map(({ number, cid, atMs, by, untilMs, hadPin }) => ({
      number,
      cid,
      atMs,
      by,
      untilMs,
      hadPin
    }))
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
    for (const { cid } of series.former ?? []) cidToBytes(cid)
    return series
  } catch (error) {
    throw new MalformedError(`a series is invalid: ${errorMessage(error).slice(0, 200)}`)
  }
}

/** Returns the CIDs that a series needs: its versions and its pending content. */
export const cidsOf = ({ versions, pending }: Series): CidString[] => [...versions, ...pending].map(({ cid }) => cid)

/** Returns all CIDs on which a series may have a claim, including the retired ones. */
export const listedBy = (series: Series): CidString[] => [...cidsOf(series), ...series.retired]

/** Whether a series lists no CIDs. An empty series is not stored. */
export const isEmpty = (series: Series): boolean => listedBy(series).length + (series.former?.length ?? 0) === 0

/**
 * Returns the claimant of a series. It contains a hash of the ID, because the ID of a follow can be a long path, and
 * every claim stores its claimant.
 */
export function claimantOf({ id }: Pick<Series, 'id'>): Claimant {
  const owner = ownerIn(id)
  const claimant = `series:${hash('sha256', id).slice(0, 32)}` as const
  return owner === undefined ? claimant : `owner:${owner}/${claimant}`
}

const listings = new WeakMap<ReadonlyMap<string, Series>, ReadonlyMap<CidString, readonly Series[]>>()

/**
 * Returns the series that list a CID, sorted by ID. The result comes from a cached index, because every unpin needs it.
 *
 * @param all - all series. The map is the key of the cache, so it must not be modified afterwards
 */
export function seriesWith(all: ReadonlyMap<string, Series>, cid: CidString): readonly Series[] {
  const byCid = listings.getOrInsertComputed(all, () => {
    const lists = new Map<CidString, Series[]>()
    // Sort, because the order of the map depends on when the peer loaded it, and the digest must be the same on all
    // peers.
    for (const series of [...all.values()].sort((a, b) => (a.id < b.id ? -1 : 1))) {
      for (const listed of new Set(listedBy(series))) lists.getOrInsertComputed(listed, () => []).push(series)
    }
    return lists
  })
  return byCid.get(cid) ?? []
}

/** `by` is shortened, so that a series with the most versions and former versions fits into one log entry. */
export const asFormer = (version: Version, untilMs: number): FormerVersion => ({
  ...version,
  by: version.by.slice(0, 64).toWellFormed(),
  untilMs
})

/**
 * Returns the series without a CID that was unpinned. A follow ends when its current content is unpinned, and its
 * pending content is then retired. A name remembers the version, so that restoring the pin brings its number back.
 */
export function withoutPin(series: Series, cid: CidString): Series {
  const versions = series.versions.filter((version) => version.cid !== cid)
  const pending = series.pending.filter((entry) => entry.cid !== cid)
  const removed = series.versions.filter((version) => version.cid === cid).map((version) => asFormer(version, 0))
  const former = series.former && [...removed, ...series.former].slice(0, versionLimits.dropped)
  if (series.follow === undefined || versions.length > 0)
    return { ...series, versions, pending, ...(former && { former }) }
  return { ...series, versions, pending: [], retired: [...series.retired, ...pending.map((entry) => entry.cid)] }
}

/**
 * Whether the value of a name is a path whose root is `cid`. CIDv0 and CIDv1 of the same content are treated as equal.
 */
export function pointsInto(value: string | undefined, cid: CidString): boolean {
  const [, namespace, root = ''] = (value ?? '').split('/')
  if (namespace === 'ipns') return false
  return orUndefined(() => CID.parse(root).toV1().equals(CID.parse(cid).toV1())) ?? false
}

/**
 * Returns the label of a name that points into the content of `cid`. Only the names of `owner` are considered, or the
 * operators' names if it is undefined, so that one owner cannot keep another owner's content pinned.
 */
export const nameFor = (names: StoredNames, cid: CidString, owner: string | undefined): string | undefined =>
  names.values().find(({ label, published }) => ownerIn(label) === owner && pointsInto(published?.value, cid))?.label

/** Whether a name with the same owner as the series points into the content of `cid`. */
export const isNamed = (names: StoredNames, cid: CidString, { id }: Pick<Series, 'id'>): boolean =>
  nameFor(names, cid, ownerIn(id)) !== undefined

/**
 * The command that changes a series, and optionally a claim and a name. Either all of it is applied or nothing.
 */
export interface SeriesWrite {
  readonly kind: 'series-write'
  /** The new series. The command fails if its `revision` differs from the revision of the stored series. */
  readonly series: Series
  /** A claim to add for the series. If the command has no scope, the pin is added only if its CID is not pinned yet. */
  readonly pin?: Pin | undefined
  /** A name to update in the same command, under the rules of `name-update`. */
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
