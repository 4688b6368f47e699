/**
 * The path parameters and queries that several groups of routes share. An invalid value causes a
 * {@link BadRequestError} with the same message as in IPFS Cluster, before anything is changed.
 */

import { extended } from '../extended-parameters.ts'
import { formatContentPath, parseCid, parseContentPath, parsePeerId } from '../identifiers.ts'
import { parseParameter, textParameter } from '../query.ts'
import type { ParamsCodec } from '../route.ts'
import { formatPinTypeFilter, parsePinTypeFilter } from '../status.ts'
import type { CidString, Consistency, PeerIdString, PinType } from '../types.ts'
import { type Parameter, queryChoice, queryFlag, queryOf, unlessAbsent } from './query-of.ts'

// --- parameters ------------------------------------------------------------------------------------------------------

export type None = Record<never, never>
export const noParams: ParamsCodec<None> = { read: () => ({}), write: () => ({}) }
export const noQuery = queryOf<None>({})

export interface CidParams {
  readonly cid: CidString
}
export const cidParams: ParamsCodec<CidParams> = {
  read: (raw) => ({ cid: parseParameter(raw.cid ?? '', 'error decoding Cid', parseCid) }),
  write: ({ cid }) => ({ cid })
}

export interface PeerParams {
  readonly peer: PeerIdString
}
export const peerParams: ParamsCodec<PeerParams> = {
  read: (raw) => ({ peer: parseParameter(raw.peer ?? '', 'error decoding Peer ID', parsePeerId) }),
  write: ({ peer }) => ({ peer })
}

export interface NameParams {
  readonly name: string
}
export const nameParams: ParamsCodec<NameParams> = {
  read: (raw) => ({ name: raw.name ?? '' }),
  write: ({ name }) => ({ name })
}

export interface PathParams {
  /** The canonical path: `/ipfs/<cid>/a/b`, `/ipns/…` or `/ipld/…`. */
  readonly path: string
}

/**
 * Creates the codec for a content path in one namespace. Each namespace has its own route, because the router prefers
 * fixed path segments to parameters.
 */
export function pathParams(namespace: 'ipfs' | 'ipns' | 'ipld'): ParamsCodec<PathParams> {
  return {
    read: (raw) => ({
      path: parseParameter(`/${namespace}/${raw['*'] ?? ''}`, 'error parsing path', (text) =>
        formatContentPath(parseContentPath(text))
      )
    }),
    write: ({ path }) => ({ '*': path.slice(namespace.length + 2) })
  }
}

// --- queries ---------------------------------------------------------------------------------------------------------

export interface LocalQuery {
  /** Whether to ask only the peer that receives the request. Only the exact value `true` in the query enables this. */
  readonly local: boolean
}
export const localQuery = queryOf<LocalQuery>({
  local: { ...queryFlag('local'), read: (query) => textParameter(query, 'local') === 'true' }
})

export interface ConsistencyQuery {
  readonly consistency: Consistency
}
const consistency = queryChoice<Consistency>('consistency', ['default', 'linearizable', 'local'], 'default')
export const consistencyQuery = queryOf<ConsistencyQuery>({
  consistency: { ...consistency, write: (value) => (value === 'default' ? undefined : value) }
})

export interface AllocationsQuery {
  /** The types of pins to list, or undefined for all types. */
  readonly filter: ReadonlySet<PinType> | undefined
  /** If undefined, the read is `linearizable`. A peer of 0.26.0 then answers from its own data. */
  readonly consistency: Consistency | undefined
}
export const pinTypeFilter: Parameter<AllocationsQuery['filter']> = {
  name: 'filter',
  type: 'string',
  read: (query) => parsePinTypeFilter(textParameter(query, 'filter')),
  write: formatPinTypeFilter
}
export const allocationsQuery = queryOf<AllocationsQuery>({
  filter: pinTypeFilter,
  consistency: unlessAbsent(consistency)
})

/** The names of the query parameters for pin options. */
export const pinParameters: readonly string[] = [
  'name',
  'mode',
  'replication',
  'replication-min',
  'replication-max',
  'user-allocations',
  'expire-at',
  'expire-in',
  'origins',
  'pin-update',
  'meta-<key>',
  'protected',
  'private'
]

/** The names of the query parameters of `/add`. */
export const addParameters: readonly string[] = [
  ...pinParameters.filter((name) => name !== 'mode' && name !== 'pin-update'),
  'auto-name',
  'allow-fewer-copies',
  'profile',
  'layout',
  'chunker',
  'hash',
  'format',
  'cid-version',
  'raw-leaves',
  ...extended.map(([name]) => name),
  'wrap-with-directory',
  'progress',
  'stream-channels',
  'no-pin',
  'local',
  'shard',
  'shard-size'
]
