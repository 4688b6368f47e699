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

/** A search for pins. A pin must match all of the conditions. */
export interface PinSearch {
  /** Text that the pin's name must contain, ignoring case. An empty string matches every name. */
  readonly name: string
  /** Text with which the pin's name must begin. An empty string matches every name. */
  readonly prefix: string
  /** Metadata entries that the pin must have. An empty value matches any value of that key. */
  readonly metadata: Readonly<Record<string, string>>
  /** The pin must have a copy with one of these statuses. If undefined, the status does not matter. */
  readonly statuses: ReadonlySet<TrackerStatus> | undefined
  /** Maximum number of pins in one page. */
  readonly limit: number
  /** The CID after which the search continues. Pass `next` from the previous page. */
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
  /** The matching pins, ordered by CID. A page may have fewer than `limit` pins, or none, even if more pages follow. */
  pins: s.list(pinCodec),
  /** The value to pass as `after` to get the next page. Undefined on the last page. */
  next: s.omitEmpty(s.unlessBlank(s.cid))
}
export interface PinPage extends s.Shape<typeof pinPage> {}
export const pinPageCodec: Codec<PinPage> = s.object('page', pinPage)
