/**
 * The routes for the pinset and the status of its copies. The routes for sizes, versions and the trash are inserted
 * among them.
 */

import { globalRepoGcCodec } from '../add-codec.ts'
import { addOptionsQuery } from '../add-options.ts'
import { pinClaimsCodec, replacementCodec } from '../claims-codec.ts'
import { searchReportCodec } from '../denial-codec.ts'
import { BadRequestError } from '../errors.ts'
import { parseCid } from '../identifiers.ts'
import { changedPinCodec, pinCodec } from '../pin-codec.ts'
import { pinAnswerCodec } from '../pin-many-codec.ts'
import { pinQuery } from '../pin-query.ts'
import { pinPageCodec, pinSearchQuery } from '../pin-search.ts'
import { booleanParameter, integerParameter, listParameter, type QueryCodec, textParameter } from '../query.ts'
import { formatStatusFilter, parseStatusFilter } from '../status.ts'
import { globalPinInfoCodec, globalStatusCountCodec } from '../status-codec.ts'
import type { CidString, TrackerStatus } from '../types.ts'
import { auditRoutes } from './audit.ts'
import { addedEntries, objectOf, route, streamOf } from './declare.ts'
import {
  addParameters,
  allocationsQuery,
  cidParams,
  consistencyQuery,
  type LocalQuery,
  localQuery,
  pathParams,
  pinParameters
} from './parameters.ts'
import { queryFlag, queryOf } from './query-of.ts'
import { sizeRoutes } from './sizes.ts'
import { trashRoutes } from './trash.ts'
import { versionRoutes } from './versions.ts'

export interface RepoGcQuery extends LocalQuery {
  /**
   * Maximum number of removed keys that the response lists, across all peers. Further keys are only counted.
   *
   * @default no limit
   */
  readonly maxKeys?: number | undefined
  /**
   * Whether to also delete the unpinned blocks of unknown origin that this peer has found. This requires `local`.
   *
   * @default false
   */
  readonly collectUnknown?: boolean | undefined
}
const repoGcQuery: QueryCodec<RepoGcQuery> = {
  read: (query) => {
    const isAccepted = booleanParameter(query, 'collect-unknown', false)
    const scope = { ...localQuery.read(query), ...(isAccepted && { collectUnknown: true }) }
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
  /**
   * If true, an existing pin keeps the options that its line does not set. If false, a line that has any options
   * replaces all options of the pin.
   *
   * @default false
   */
  readonly merge?: boolean
}
const pinManyQuery = queryOf<PinManyQuery>({ merge: queryFlag('merge') })

export interface StatusQuery extends LocalQuery {
  /** The statuses to list, or undefined for all statuses. Ignored if `cids` is not empty. */
  readonly filter: ReadonlySet<TrackerStatus> | undefined
  /**
   * The CIDs to report, or an empty list for the whole pinset. The response has one item for each entry, even if a CID
   * is repeated.
   */
  readonly cids: readonly CidString[]
}
const statusQuery: QueryCodec<StatusQuery> = {
  read: (query) => {
    const cids = listParameter(query, 'cids', 'error decoding Cid', parseCid)
    return {
      ...localQuery.read(query),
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

type Namespace = 'ipfs' | 'ipns' | 'ipld'

const pinPath = (namespace: Namespace, meaning: string) =>
  route('POST', `/pins/${namespace}/*`, {
    role: 'pin',
    ownerRole: 'pin',
    params: pathParams(namespace),
    query: pinQuery,
    parameters: [...pinParameters, 'merge'],
    answer: objectOf(changedPinCodec),
    meaning
  })

const unpinPath = (namespace: Namespace, meaning: string) =>
  route('DELETE', `/pins/${namespace}/*`, {
    role: 'pin',
    ownerRole: 'pin',
    params: pathParams(namespace),
    answer: objectOf(pinCodec),
    meaning
  })

export const pinRoutes = {
  add: route('POST', '/add', {
    role: 'pin',
    ownerRole: 'pin',
    query: addOptionsQuery,
    parameters: addParameters,
    body: 'multipart',
    answer: addedEntries,
    meaning:
      '[Uploads](api-add.md#parameters-of-adding) the files and directories of a multipart form, and pins their root CID.'
  }),
  allocations: route('GET', '/allocations', {
    role: 'read',
    ownerRole: 'read',
    query: allocationsQuery,
    answer: streamOf(pinCodec),
    meaning:
      'Lists the pinset: all pins, with their options and the peers to which they are allocated. It fails without a majority, unless [`consistency`](api-pins.md#consistency-of-reads) allows that.'
  }),
  allocation: route('GET', '/allocations/:cid', {
    role: 'read',
    ownerRole: 'read',
    params: cidParams,
    query: consistencyQuery,
    answer: objectOf(pinCodec),
    meaning: 'Returns one pin, with its options and the peers to which it is allocated.'
  }),
  statusAll: route('GET', '/pins', {
    role: 'read',
    ownerRole: 'read',
    query: statusQuery,
    parameters: ['filter', 'cids', 'local'],
    answer: streamOf(globalPinInfoCodec),
    meaning: 'Lists the status of each pin on each peer. `filter` or `cids` narrows the list.'
  }),
  statusCount: route('GET', '/pins/count', {
    role: 'read',
    ownerRole: 'read',
    query: localQuery,
    answer: objectOf(globalStatusCountCodec),
    meaning:
      'Returns how many copies have each status, such as `pinned` or `pin_error`. This is fast even with many pins.'
  }),
  search: route('GET', '/pins/search', {
    role: 'read',
    ownerRole: 'read',
    query: pinSearchQuery,
    parameters: ['name', 'prefix', 'meta-<key>', 'status', 'limit', 'after'],
    answer: objectOf(pinPageCodec),
    meaning: '[Finds pins](api-pins.md#search) by name, metadata and status.'
  }),
  ...sizeRoutes,
  status: route('GET', '/pins/:cid', {
    role: 'read',
    ownerRole: 'read',
    params: cidParams,
    query: localQuery,
    answer: objectOf(globalPinInfoCodec),
    meaning: 'Returns the status of one CID on each peer.'
  }),
  pin: route('POST', '/pins/:cid', {
    role: 'pin',
    ownerRole: 'pin',
    params: cidParams,
    query: pinQuery,
    parameters: [...pinParameters, 'merge'],
    answer: objectOf(changedPinCodec),
    meaning: 'Pins a CID.'
  }),
  pinMany: route('POST', '/pins', {
    role: 'pin',
    ownerRole: 'pin',
    query: pinManyQuery,
    body: 'ndjson',
    answer: streamOf(pinAnswerCodec),
    meaning:
      '[Pins many CIDs](api-pins.md#many-pins). The body has one pin per line, and the response has one result per line.'
  }),
  pinIpfs: pinPath('ipfs', 'Resolves an `/ipfs/` path to a CID, and pins that CID.'),
  pinIpns: pinPath(
    'ipns',
    'Resolves an `/ipns/` path to a CID, and pins that CID. The path begins with an IPNS name or a DNSLink domain.'
  ),
  pinIpld: pinPath('ipld', 'Resolves an `/ipld/` path to a CID, and pins that CID.'),
  unpin: route('DELETE', '/pins/:cid', {
    role: 'pin',
    ownerRole: 'pin',
    params: cidParams,
    answer: objectOf(pinCodec),
    meaning: 'Unpins a CID, and returns the removed pin.'
  }),
  pinClaims: route('GET', '/pins/:cid/claims', {
    role: 'read',
    ownerRole: 'read',
    params: cidParams,
    answer: objectOf(pinClaimsCodec),
    meaning:
      'Shows why a CID is pinned. Each reason is called a [claim](claims.md). Examples are a caller’s request and a version of a site.'
  }),
  replacements: route('GET', '/replacements', {
    role: 'read',
    answer: streamOf(replacementCodec),
    meaning:
      'Lists the [replacements of pins](claims.md#replacing-a-pin) that are in progress. The cluster keeps the old content until the new pin has its minimum number of copies.'
  }),
  pinsContaining: route('GET', '/pins/:cid/containing', {
    isInternal: true,
    role: 'admin',
    params: cidParams,
    answer: streamOf(searchReportCodec),
    meaning:
      'Searches all peers for pins that [contain this block](claims.md#pins-that-contain-a-block), including pins in the trash. The last line of the response has `"done": true`, and lists the peers that could not be searched completely.'
  }),
  protect: route('POST', '/pins/:cid/protection', {
    role: 'pin',
    params: cidParams,
    answer: objectOf(pinCodec),
    meaning: '[Protects a pin](api-pins.md#protected-pins), so that it cannot be removed.'
  }),
  unprotect: route('DELETE', '/pins/:cid/protection', {
    role: 'admin',
    params: cidParams,
    answer: objectOf(changedPinCodec),
    meaning: 'Removes the [protection](api-pins.md#protected-pins) from a pin, so that the pin can be removed again.'
  }),
  ...versionRoutes,
  ...trashRoutes,
  ...auditRoutes,
  unpinIpfs: unpinPath('ipfs', 'Resolves an `/ipfs/` path to a CID, and unpins that CID.'),
  unpinIpns: unpinPath(
    'ipns',
    'Resolves an `/ipns/` path to a CID, and unpins that CID. The path begins with an IPNS name or a DNSLink domain.'
  ),
  unpinIpld: unpinPath('ipld', 'Resolves an `/ipld/` path to a CID, and unpins that CID.'),
  recover: route('POST', '/pins/:cid/recover', {
    role: 'pin',
    ownerRole: 'pin',
    params: cidParams,
    query: localQuery,
    answer: objectOf(globalPinInfoCodec),
    meaning: 'Immediately retries pinning or unpinning this CID on the peers where it has failed.'
  }),
  recoverAll: route('POST', '/pins/recover', {
    role: 'pin',
    ownerRole: 'pin',
    query: localQuery,
    answer: streamOf(globalPinInfoCodec),
    meaning: 'Immediately retries all pin and unpin operations that have failed.'
  }),
  repoGc: route('POST', '/ipfs/gc', {
    role: 'admin',
    query: repoGcQuery,
    parameters: ['local', 'max-keys', 'collect-unknown'],
    answer: objectOf(globalRepoGcCodec),
    meaning: 'Runs garbage collection, which deletes unpinned blocks from the IPFS nodes.'
  })
}
