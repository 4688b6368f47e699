/**
 * Reads and writes the path parameters and the queries of the routes. Invalid ones cause a {@link BadRequestError} with the message of IPFS Cluster,
 * before anything is changed.
 */

import { parseDuration } from './durations.ts'
import { BadRequestError } from './errors.ts'
import { type EventType, eventTypes } from './event-codec.ts'
import { formatContentPath, parseCid, parseContentPath, parsePeerId } from './identifiers.ts'
import {
  booleanParameter,
  integerParameter,
  listParameter,
  parseParameter,
  type QueryCodec,
  textParameter
} from './query.ts'
import type { ParamsCodec } from './route.ts'
import { formatPinTypeFilter, formatStatusFilter, parsePinTypeFilter, parseStatusFilter } from './status.ts'
import type { CidString, Consistency, PeerIdString, PinType, StoringCopies, TrackerStatus } from './types.ts'

// --- parameters -------------------------------------------------------------------------------------------------------------

export type None = Record<never, never>
export const noParams: ParamsCodec<None> = { read: () => ({}), write: () => ({}) }
export const noQuery: QueryCodec<None> = { read: () => ({}), write: () => new URLSearchParams() }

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

/** There is one route for each namespace, because a router matches fixed words before parameters. */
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

// --- queries ----------------------------------------------------------------------------------------------------------------

export interface LocalQuery {
  /** Ask only this peer. Only the exact word `true` enables this. */
  readonly local: boolean
}
function readLocal(query: URLSearchParams): boolean {
  return textParameter(query, 'local') === 'true'
}
export const localQuery: QueryCodec<LocalQuery> = {
  read: (query) => ({ local: readLocal(query) }),
  write: ({ local }) => new URLSearchParams(local ? { local: 'true' } : {})
}

export interface RepoGcQuery extends LocalQuery {
  /** The most keys that the answer lists, of all peers together. It counts the others. @default all */
  readonly maxKeys?: number | undefined
  /** Also delete the unpinned blocks of unknown origin that this peer has found. It needs `local`. @default false */
  readonly collectUnknown?: boolean | undefined
}
export const repoGcQuery: QueryCodec<RepoGcQuery> = {
  read: (query) => {
    const isAccepted = booleanParameter(query, 'collect-unknown', false)
    const scope = { local: readLocal(query), ...(isAccepted && { collectUnknown: true }) }
    if (textParameter(query, 'max-keys') === '') return scope
    const maxKeys = integerParameter(query, 'max-keys', 0)
    if (maxKeys < 0) throw new BadRequestError(`parameter max-keys invalid: ${maxKeys} is negative`)
    return { ...scope, maxKeys }
  },
  write: ({ local, maxKeys, collectUnknown }) => {
    const query = localQuery.write({ local })
    if (maxKeys !== undefined) query.set('max-keys', String(maxKeys))
    if (collectUnknown === true) query.set('collect-unknown', 'true')
    return query
  }
}

export interface PinManyQuery {
  /** A pin that exists keeps the options that its line does not state. Otherwise, a line with options replaces all of them. @default false */
  readonly merge?: boolean
}
export const pinManyQuery: QueryCodec<PinManyQuery> = {
  read: (query) => ({ merge: booleanParameter(query, 'merge', false) }),
  write: ({ merge }) => new URLSearchParams(merge === true ? { merge: 'true' } : {})
}

export interface StatusQuery extends LocalQuery {
  /** Undefined for all statuses. Ignored if `cids` is not empty. */
  readonly filter: ReadonlySet<TrackerStatus> | undefined
  /** The answer has one item for each CID, even for repeated ones. Empty for the whole pinset. */
  readonly cids: readonly CidString[]
}
export const statusQuery: QueryCodec<StatusQuery> = {
  read: (query) => {
    const cids = listParameter(query, 'cids', 'error decoding Cid', parseCid)
    return {
      local: readLocal(query),
      filter: cids.length > 0 ? undefined : parseStatusFilter(textParameter(query, 'filter')),
      cids
    }
  },
  write: ({ local, filter, cids }) => {
    const query = localQuery.write({ local })
    if (filter !== undefined) query.set('filter', formatStatusFilter(filter))
    if (cids.length > 0) query.set('cids', cids.join(','))
    return query
  }
}

export interface TransferQuery {
  /** The new leader. Undefined for the voter that can take over first. */
  readonly to: PeerIdString | undefined
}
export const transferQuery: QueryCodec<TransferQuery> = {
  read: (query) => {
    const to = textParameter(query, 'to')
    return { to: to === '' ? undefined : parseParameter(to, 'error decoding Peer ID', parsePeerId) }
  },
  write: ({ to }) => new URLSearchParams(to === undefined ? {} : { to })
}

export interface AllocationsQuery {
  /** Undefined for all types. */
  readonly filter: ReadonlySet<PinType> | undefined
  /** `local` by default, because the list is long and rarely needs the latest write. */
  readonly consistency: Consistency
}
export const allocationsQuery: QueryCodec<AllocationsQuery> = {
  read: (query) => ({
    filter: parsePinTypeFilter(textParameter(query, 'filter')),
    consistency: textParameter(query, 'consistency') === '' ? 'local' : consistencyQuery.read(query).consistency
  }),
  write: ({ filter, consistency }) => {
    const query = new URLSearchParams({ filter: formatPinTypeFilter(filter) })
    if (consistency !== 'local') query.set('consistency', consistency)
    return query
  }
}

export interface ConsistencyQuery {
  readonly consistency: Consistency
}
export const consistencyQuery: QueryCodec<ConsistencyQuery> = {
  read: (query) => {
    const text = textParameter(query, 'consistency') || 'default'
    if (text === 'default' || text === 'linearizable' || text === 'local') return { consistency: text }
    throw new BadRequestError(
      `parameter consistency invalid: ${JSON.stringify(text.slice(0, 80))} is none of default, linearizable, local`
    )
  },
  write: ({ consistency }) => new URLSearchParams(consistency === 'default' ? {} : { consistency })
}

export interface JoinQuery {
  /** Host names, IP addresses or multiaddresses. At least one. */
  readonly addresses: readonly string[]
  /** Whether these are servers of other datacenters. */
  readonly wan: boolean
}
export const joinQuery: QueryCodec<JoinQuery> = {
  read: (query) => {
    const addresses = listParameter(query, 'addresses', 'error decoding address', (text) => text)
    if (addresses.length > 64)
      throw new BadRequestError(`parameter addresses invalid: ${addresses.length} are too many`)
    return { addresses, wan: booleanParameter(query, 'wan', false) }
  },
  write: ({ addresses, wan }) => new URLSearchParams({ addresses: addresses.join(','), ...(wan && { wan: 'true' }) })
}

export interface MembersQuery {
  /** The members of the wide-area pool: the servers of all datacenters. */
  readonly wan: boolean
}
export const membersQuery: QueryCodec<MembersQuery> = {
  read: (query) => ({ wan: booleanParameter(query, 'wan', false) }),
  write: ({ wan }) => new URLSearchParams(wan ? { wan: 'true' } : {})
}

export interface InviteQuery {
  /** How long the invitation is valid. */
  readonly expireInMs: number
}
export const inviteQuery: QueryCodec<InviteQuery> = {
  read: (query) => ({
    expireInMs: parseParameter(textParameter(query, 'expire-in') || '15m', 'expire-in cannot be parsed', parseDuration)
  }),
  write: ({ expireInMs }) => new URLSearchParams({ 'expire-in': `${expireInMs}ms` })
}

export interface AdmitQuery {
  /** Undefined: the peer may join as a server or a client. */
  readonly storing: StoringCopies | undefined
}
export const admitQuery: QueryCodec<AdmitQuery> = {
  read: (query) => {
    const storing = query.get('storing') ?? undefined
    if (storing === undefined || storing === 'counted' || storing === 'uncounted') return { storing }
    throw new BadRequestError(`parameter storing invalid: ${JSON.stringify(storing)} is neither counted nor uncounted`)
  },
  write: ({ storing }) => new URLSearchParams(storing === undefined ? {} : { storing })
}

export interface InviteStoringQuery extends InviteQuery {
  readonly storing: StoringCopies
}
export const inviteStoringQuery: QueryCodec<InviteStoringQuery> = {
  read: (query) => ({ ...inviteQuery.read(query), storing: admitQuery.read(query).storing ?? 'uncounted' }),
  write: ({ expireInMs, storing }) => new URLSearchParams({ 'expire-in': `${expireInMs}ms`, storing })
}

export interface PruneQuery {
  /** Also remove the node from the list. */
  readonly prune: boolean
}
export const pruneQuery: QueryCodec<PruneQuery> = {
  read: (query) => ({ prune: booleanParameter(query, 'prune', false) }),
  write: ({ prune }) => new URLSearchParams(prune ? { prune: 'true' } : {})
}

export const logLevels = ['debug', 'info', 'warn', 'error'] as const
export interface LogQuery {
  /** Lines below this level are omitted. */
  readonly level: (typeof logLevels)[number]
}
export const logQuery: QueryCodec<LogQuery> = {
  read: (query) => {
    const text = textParameter(query, 'level') || 'info'
    const level = logLevels.find((known) => known === text)
    if (level !== undefined) return { level }
    throw new BadRequestError(
      `parameter level invalid: ${JSON.stringify(text.slice(0, 80))} is none of ${logLevels.join(', ')}`
    )
  },
  write: ({ level }) => new URLSearchParams({ level })
}

export interface EventsQuery {
  /** Undefined for all types. `restored` is always sent. */
  readonly types: ReadonlySet<EventType> | undefined
  /** Changes of the pinset after this log index, which `id` of an event names. Undefined for those from now on. */
  readonly after: number | undefined
}
export const eventsQuery: QueryCodec<EventsQuery> = {
  read: (query) => {
    const names = new Set(listParameter(query, 'types', 'parameter types invalid', readEventType))
    const after = integerParameter(query, 'after', -1)
    if (after < -1) throw new BadRequestError(`parameter after invalid: ${after} is below 0`)
    return { types: names.size === 0 ? undefined : (names as Set<EventType>), after: after === -1 ? undefined : after }
  },
  write: ({ types, after }) => {
    const query = new URLSearchParams()
    if (types !== undefined) query.set('types', [...types].join(','))
    if (after !== undefined) query.set('after', String(after))
    return query
  }
}

function readEventType(text: string): EventType {
  const type = eventTypes.find((known) => known === text)
  if (type !== undefined) return type
  throw new SyntaxError(`${JSON.stringify(text.slice(0, 80))} is none of ${eventTypes.join(', ')}`)
}
