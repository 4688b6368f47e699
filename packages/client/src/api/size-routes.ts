/** The routes for the sizes of pins, with their queries and answers. They are part of `routes.ts`, and not of IPFS Cluster's API. */

import { BadRequestError } from './errors.ts'
import { parseCid, parsePeerId } from './identifiers.ts'
import { type Codec, readInteger, readList, readObject, readOptional, readRequired, readString } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import { integerParameter, listParameter, type QueryCodec } from './query.ts'
import type { ObjectAnswer, Route, StreamAnswer } from './route.ts'
import { type AllocationsQuery, allocationsQuery, type None } from './route-parameters.ts'
import { objectOf, plain, streamOf } from './route-shapes.ts'
import type { CidString, PeerIdString, Pin } from './types.ts'

export interface SizedPin {
  readonly pin: Pin
  /** Of one copy: the sum over the distinct blocks of the pin. Undefined if no holder knows it. */
  readonly bytes: number | undefined
  /** Set if the size is only the word of this member that only stores. */
  readonly reportedBy?: PeerIdString | undefined
}

/** A member whose pins may be missing from the largest ones. */
export interface SizeGap {
  readonly peer: PeerIdString
  readonly peername: string
  readonly reason: string
}

export interface LargestPins {
  /** The largest first. Members with full rights have measured them. */
  readonly pins: readonly SizedPin[]
  /** The largest pins whose holders all only store. They are apart, because their sizes cannot be checked. */
  readonly reported: readonly SizedPin[]
  readonly gaps: readonly SizeGap[]
}

export interface SizesQuery extends Pick<AllocationsQuery, 'filter'> {
  /** Empty: all pins. */
  readonly cids: readonly CidString[]
}

/** `cids` in one query, and pins in the list of the largest. */
export const sizeLimits = { cids: 100, largest: 1000 } as const
const DEFAULT_LARGEST = 20

const sizesQuery: QueryCodec<SizesQuery> = {
  read: (query) => {
    const cids = listParameter(query, 'cids', 'error decoding Cid', parseCid)
    if (cids.length > sizeLimits.cids)
      throw new BadRequestError(
        `parameter cids invalid: it has ${cids.length} CIDs, and ${sizeLimits.cids} are allowed`
      )
    return { cids, filter: allocationsQuery.read(query).filter }
  },
  write: ({ cids, filter }) => {
    const query = allocationsQuery.write({ filter, consistency: 'local' })
    if (cids.length > 0) query.set('cids', cids.join(','))
    return query
  }
}

const largestQuery: QueryCodec<{ readonly limit: number }> = {
  read: (query) => {
    const limit = integerParameter(query, 'limit', DEFAULT_LARGEST)
    if (limit < 1 || limit > sizeLimits.largest)
      throw new BadRequestError(`parameter limit invalid: ${limit} is not from 1 to ${sizeLimits.largest}`)
    return { limit }
  },
  write: ({ limit }) => new URLSearchParams({ limit: String(limit) })
}

export const sizedPinCodec: Codec<SizedPin> = {
  encode: ({ pin, bytes, reportedBy }) => ({ pin: pinCodec.encode(pin), size: bytes ?? null, reported_by: reportedBy }),
  decode: (value) => {
    const at = 'sized pin'
    const json = readObject(value, at)
    return {
      pin: pinCodec.decode(json.pin),
      bytes: (json.size ?? undefined) === undefined ? undefined : readInteger(json, 'size', at),
      reportedBy: readOptional(json, 'reported_by', at, parsePeerId)
    }
  }
}

const largestPinsCodec: Codec<LargestPins> = {
  encode: ({ pins, reported, gaps }) => ({
    pins: pins.map(sizedPinCodec.encode),
    reported: reported.map(sizedPinCodec.encode),
    gaps: gaps.map(({ peer, peername, reason }) => ({ peer, peername, reason }))
  }),
  decode: (value) => {
    const at = 'largest pins'
    const json = readObject(value, at)
    return {
      pins: readList(json, 'pins', at, sizedPinCodec.decode),
      reported: readList(json, 'reported', at, sizedPinCodec.decode),
      gaps: readList(json, 'gaps', at, (item) => {
        const gap = readObject(item, 'gap')
        return {
          peer: readRequired(gap, 'peer', 'gap', parsePeerId),
          peername: readString(gap, 'peername', 'gap'),
          reason: readString(gap, 'reason', 'gap')
        }
      })
    }
  }
}

export interface SizeRoutes {
  readonly sizes: Route<None, SizesQuery, undefined, StreamAnswer<SizedPin>>
  readonly largestPins: Route<None, { readonly limit: number }, undefined, ObjectAnswer<LargestPins>>
}

const read = { ...plain, role: 'read', method: 'GET' } as const

export const sizeRoutes: SizeRoutes = {
  sizes: { ...read, path: '/sizes', query: sizesQuery, answer: streamOf(sizedPinCodec) },
  largestPins: { ...read, path: '/sizes/largest', query: largestQuery, answer: objectOf(largestPinsCodec) }
}
