/** The routes for an upload whose blocks the caller builds, and sends in several requests. IPFS Cluster has none. */

import { openUploadCodec, uploadProgressCodec } from '../add-codec.ts'
import { BadRequestError } from '../errors.ts'
import { parseCid } from '../identifiers.ts'
import type { PinOptions } from '../pin-codec.ts'
import { pinOptionsQuery } from '../pin-options.ts'
import type { QueryCodec } from '../query.ts'
import type { ParamsCodec } from '../route.ts'
import { nothing, objectOf, route } from './declare.ts'
import { addParameters, pinParameters } from './parameters.ts'
import { queryFlag, queryInteger, queryOf, queryOptional, unlessAbsent } from './query-of.ts'

export interface UploadQuery {
  readonly pin: PinOptions
  readonly local: boolean
  readonly noPin: boolean
  /** As in `AddOptions`. */
  readonly allowFewerCopies?: boolean | undefined
  /** Names the pin unless `pin` has a name, or the content is pinned under one. */
  readonly defaultName: string | undefined
}

const ownQuery = queryOf<Omit<UploadQuery, 'pin'>>({
  local: queryFlag('local'),
  noPin: queryFlag('no-pin'),
  allowFewerCopies: unlessAbsent(queryFlag('allow-fewer-copies')),
  defaultName: queryOptional('default-name', String)
})
const parameters = [...pinParameters.filter((name) => addParameters.includes(name)), ...Object.keys(ownQuery.types)]

const uploadQuery: QueryCodec<UploadQuery> = {
  read(query) {
    const other = [...addParameters, ...pinParameters].find((name) => query.has(name) && !parameters.includes(name))
    if (other !== undefined) throw new BadRequestError(`an upload in parts does not take the parameter ${other}`)
    return { ...ownQuery.read(query), pin: pinOptionsQuery.read(query) }
  },
  write: (value) =>
    new URLSearchParams([
      ...[...pinOptionsQuery.write(value.pin)].filter(
        ([name]) => name.startsWith('meta-') || parameters.includes(name)
      ),
      ...ownQuery.write(value)
    ])
}

const params: ParamsCodec<{ readonly id: string }> = { read: ({ id = '' }) => ({ id }), write: ({ id }) => ({ id }) }
const forWriters = { role: 'pin', ownerRole: 'pin' } as const

export const uploadRoutes = {
  beginUpload: route('POST', '/add/uploads', {
    ...forWriters,
    query: uploadQuery,
    parameters,
    answer: objectOf(openUploadCodec),
    meaning: 'Begins an [upload in parts](api-add.md#uploading-in-parts), and chooses the peers that will hold it.'
  }),
  uploadPart: route('POST', '/add/uploads/:id', {
    ...forWriters,
    params,
    query: queryOf({
      from: queryInteger('from', 0, 0, Number.MAX_SAFE_INTEGER),
      root: queryOptional('root', parseCid)
    }),
    body: 'frames',
    answer: objectOf(uploadProgressCodec),
    meaning:
      'Takes one part of an [upload in parts](api-add.md#uploading-in-parts). With `root`, it is the last part, and the peer answers when that root is pinned and has its copies.'
  }),
  cancelUpload: route('DELETE', '/add/uploads/:id', {
    ...forWriters,
    params,
    answer: nothing,
    meaning: 'Cancels an [upload in parts](api-add.md#uploading-in-parts), and releases its blocks.'
  })
}
