/** The parameters and the answer of `GET /pins/search`. */

import { BadRequestError } from './errors.ts'
import { parseCid } from './identifiers.ts'
import type { Codec } from './json.ts'
import { pinCodec } from './pin-codec.ts'
import { readMetadataParameters, writeMetadataParameters } from './pin-options.ts'
import { integerParameter, parseParameter, type QueryCodec, textParameter } from './query.ts'
import * as s from './shape.ts'
import { formatStatusFilter, parseStatusFilter } from './status.ts'
import type { CidString, TrackerStatus } from './types.ts'

/** Selects pins by all of these properties. */
export interface PinSearch {
  /** A part of the name, in upper or lower case. Empty for every name. */
  readonly name: string
  /** The beginning of the name. Empty for every name. */
  readonly prefix: string
  /** Entries that the pin must have. An empty value stands for any value. */
  readonly metadata: Readonly<Record<string, string>>
  /** The pin must have a copy with one of these statuses. Undefined: all pins. */
  readonly statuses: ReadonlySet<TrackerStatus> | undefined
  /** The number of pins in the answer, at most. */
  readonly limit: number
  /** Continue after this pin. */
  readonly after: CidString | undefined
}

const maxLimit = 1000

export const defaultPinSearch: PinSearch = {
  name: '',
  prefix: '',
  metadata: {},
  statuses: undefined,
  limit: 100,
  after: undefined
}

export const pinSearchQuery: QueryCodec<PinSearch> = {
  read: (query) => {
    const after = textParameter(query, 'after')
    const limit = integerParameter(query, 'limit', defaultPinSearch.limit)
    if (limit < 1 || limit > maxLimit)
      throw new BadRequestError(`parameter limit invalid: ${limit} is not from 1 to ${maxLimit}`)
    return {
      name: textParameter(query, 'name'),
      prefix: textParameter(query, 'prefix'),
      metadata: readMetadataParameters(query),
      statuses: parseStatusFilter(textParameter(query, 'status')),
      limit,
      after: after === '' ? undefined : parseParameter(after, 'parameter after invalid', parseCid)
    }
  },
  write: ({ name, prefix, metadata, statuses, limit, after }) => {
    const query = new URLSearchParams()
    if (name !== '') query.set('name', name)
    if (prefix !== '') query.set('prefix', prefix)
    writeMetadataParameters(query, metadata)
    if (statuses !== undefined) query.set('status', formatStatusFilter(statuses))
    if (limit !== defaultPinSearch.limit) query.set('limit', String(limit))
    if (after !== undefined) query.set('after', after)
    return query
  }
}

const pinPage = {
  /** In the order of the CIDs. There may be fewer than `limit`, also none, although more follow. */
  pins: s.list(pinCodec),
  /** The `after` of the next page. Undefined if this is the last one. */
  next: s.omitEmpty(s.unlessBlank(s.cid))
}
export interface PinPage extends s.Shape<typeof pinPage> {}
export const pinPageCodec: Codec<PinPage> = s.object('page', pinPage)
