/**
 * The routes that receive only the changes of a folder, for a path in the tree or for a name. IPFS Cluster's API has
 * none of these routes.
 */

import { parseTreePath } from '../file-codec.ts'
import { parseCid } from '../identifiers.ts'
import type { PinOptions } from '../pin-codec.ts'
import { pinOptionsQuery } from '../pin-options.ts'
import type { QueryCodec } from '../query.ts'
import {
  isJobName,
  storedDifferenceCodec,
  syncBaseCodec,
  syncLimits,
  syncNoteCodec,
  syncStatusCodec
} from '../sync-codec.ts'
import type { CidString } from '../types.ts'
import { versionLimits } from '../version-codec.ts'
import { bytes, objectOf, route } from './declare.ts'
import { nameParams, pinParameters } from './parameters.ts'
import { queryFlag, queryInteger, queryOf, queryOptional, queryText, unlessAbsent } from './query-of.ts'

const path = queryText('path', 'parameter path invalid', parseTreePath, String)
const base = queryOptional('base', parseCid)
const baseQuery = queryOf({ base })
const job = queryOptional('job', (text) => {
  if (isJobName(text)) return text
  const shown = JSON.stringify(text.slice(0, 80))
  throw new SyntaxError(`${shown} has a control character, or more than ${syncLimits.jobBytes} bytes`)
})

const keepQuery = queryOf<{ readonly keep?: number | undefined }>({
  keep: unlessAbsent(queryInteger('keep', 0, 0, versionLimits.all))
})

const versionQuery: QueryCodec<{
  readonly base: CidString | undefined
  readonly pin: PinOptions
  readonly keep?: number | undefined
}> = {
  read: (query) => ({ ...baseQuery.read(query), ...keepQuery.read(query), pin: pinOptionsQuery.read(query) }),
  write: (value) =>
    new URLSearchParams([...baseQuery.write(value), ...keepQuery.write(value), ...pinOptionsQuery.write(value.pin)])
}

const forReaders = { role: 'read', ownerRole: 'read' } as const
const forWriters = { role: 'pin', ownerRole: 'pin', body: 'frames' } as const
const forNames = { ...forWriters, forNames: true, params: nameParams } as const
const stored = objectOf(storedDifferenceCodec)

export const syncRoutes = {
  syncBase: route('POST', '/sync/base', {
    ...forReaders,
    query: queryOf({ path }),
    body: syncNoteCodec,
    answer: objectOf(syncBaseCodec),
    meaning:
      'Begins an [incremental upload](api-sync.md#sending-a-difference) to a path in the tree, by returning the path’s current CID. To resume an upload, list the root CIDs of the parts that you have already uploaded with `/sync/part`, as the body `{"parts": [CID, …]}`. The response says which of them are still stored.'
  }),
  syncOpen: route('POST', '/sync/open', {
    ...forReaders,
    query: queryOf({ path, base }),
    body: 'frames',
    answer: bytes,
    meaning:
      'Returns the requested blocks of the previous version (`base`). During an [incremental upload](api-sync.md#sending-a-difference), the caller uses them to find out what has changed. Only folders and other blocks with links are returned.'
  }),
  syncPart: route('POST', '/sync/part', {
    ...forWriters,
    query: queryOf<{ readonly path?: string | undefined }>({ path: unlessAbsent(path) }),
    answer: stored,
    meaning:
      'Stores one part of a large [incremental upload](api-sync.md#sending-a-difference), ahead of the final `POST /sync`. The peer responds when the part has been replicated. With `path`, an owner’s parts may exceed its quota by the size of that destination.'
  }),
  sync: route('POST', '/sync', {
    ...forWriters,
    query: queryOf({ path, base, check: queryFlag('check'), job, breakLocks: queryFlag('break-locks') }),
    answer: stored,
    meaning:
      'Completes an [incremental upload](api-sync.md#sending-a-difference). The peer stores the new blocks, waits for their copies, and replaces the content at `path` in the tree with the new version.'
  }),
  syncStatus: route('GET', '/sync/status', {
    ...forReaders,
    forNames: true,
    query: queryOf<{ readonly request?: string | undefined }>({ request: queryOptional('request', String) }),
    answer: objectOf(syncStatusCodec),
    meaning:
      'Says whether the peer’s content is public, and whether the peer is at work on a `request` of an [incremental upload](api-sync.md#sending-a-difference).'
  }),
  versionPart: route('POST', '/versions/:name/difference/part', {
    ...forNames,
    answer: stored,
    meaning:
      'Stores one part of a large [incremental upload](api-sync.md#sending-a-difference) for an IPNS name. It works like `/sync/part`.'
  }),
  openVersion: route('POST', '/versions/:name/difference/open', {
    ...forNames,
    query: baseQuery,
    answer: bytes,
    meaning:
      'Returns the requested blocks of an existing version (`base`) of an IPNS name, for an [incremental upload](api-sync.md#sending-a-difference). It works like `/sync/open`.'
  }),
  uploadDifference: route('POST', '/versions/:name/difference/upload', {
    ...forNames,
    query: versionQuery,
    parameters: [
      'base',
      'keep',
      ...pinParameters.filter((name) => !/^(?:expire-|protected|private|mode|pin-update)/.test(name))
    ],
    answer: stored,
    meaning:
      'Completes an [incremental upload](api-sync.md#sending-a-difference) for an IPNS name. The body has the blocks that the previous version (`base`) lacks. The peer pins the new root as an unpublished version, which you then publish with `POST /versions/:name/:cid`.'
  })
}
