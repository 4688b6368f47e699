/** The routes for the sizes of pins. IPFS Cluster's API has none of these routes. */

import { BadRequestError } from '../errors.ts'
import { parseCid } from '../identifiers.ts'
import type { Codec } from '../json.ts'
import type { Pin } from '../pin-codec.ts'
import { pinCodec } from '../pin-codec.ts'
import { listParameter, type QueryCodec } from '../query.ts'
import * as s from '../shape.ts'
import type { CidString, PeerIdString } from '../types.ts'
import { objectOf, route, streamOf } from './declare.ts'
import { type AllocationsQuery, allocationsQuery } from './parameters.ts'
import { queryInteger, queryOf } from './query-of.ts'

export interface SizedPin {
  readonly pin: Pin
  /**
   * The size of one copy, which is the total size of the pin's distinct blocks. Undefined if no holder knows the size.
   */
  readonly bytes: number | undefined
  /**
   * The storing member that reported the size. Set only if the size comes from a storing member and is therefore
   * unverified.
   */
  readonly reportedBy?: PeerIdString | undefined
}

/** A member whose pins may be missing from the list of the largest pins, with the reason. */
export interface SizeGap {
  readonly peer: PeerIdString
  readonly peername: string
  readonly reason: string
}

export interface LargestPins {
  /** The largest pins whose size a full member has measured, largest first. */
  readonly pins: readonly SizedPin[]
  /**
   * The largest pins that only storing members hold. They are listed separately, because their sizes cannot be
   * verified.
   */
  readonly reported: readonly SizedPin[]
  readonly gaps: readonly SizeGap[]
}

export interface SizesQuery extends Pick<AllocationsQuery, 'filter'> {
  /** The CIDs to report, or an empty list for all pins. */
  readonly cids: readonly CidString[]
}

/** The maximum number of `cids` in one query, and the maximum length of the list of the largest pins. */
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

const largestQuery = queryOf({ limit: queryInteger('limit', DEFAULT_LARGEST, 1, sizeLimits.largest) })

export const sizedPinCodec: Codec<SizedPin> = s.object('sized pin', {
  pin: pinCodec,
  bytes: s.named('size', s.nullable(s.orUndefined(s.integer))),
  reportedBy: s.omissible(s.unlessBlank(s.peerId))
})

const largestPinsCodec: Codec<LargestPins> = s.object('largest pins', {
  pins: s.list(sizedPinCodec),
  reported: s.list(sizedPinCodec),
  gaps: s.list(s.object('gap', { peer: s.peerId, peername: s.text, reason: s.text }))
})

export const sizeRoutes = {
  sizes: route('GET', '/sizes', {
    role: 'read',
    ownerRole: 'read',
    query: sizesQuery,
    parameters: ['cids', 'filter'],
    answer: streamOf(sizedPinCodec),
    meaning: 'Lists the pins with [their sizes](api-pins.md#sizes).'
  }),
  largestPins: route('GET', '/sizes/largest', {
    role: 'read',
    ownerRole: 'read',
    query: largestQuery,
    answer: objectOf(largestPinsCodec),
    meaning: 'Returns the [largest pins](api-pins.md#sizes).'
  })
}
