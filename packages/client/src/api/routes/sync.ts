/**
 * The routes that receive only the changes of a folder, for a path in the tree or for a name. IPFS Cluster's API has
 * none of these routes.
 */

import { parseTreePath } from '../file-codec.ts'
import { parseCid } from '../identifiers.ts'
import type { PinOptions } from '../pin-codec.ts'
import { pinOptionsQuery } from '../pin-options.ts'
import type { QueryCodec } from '../query.ts'
import { storedDifferenceCodec, syncBaseCodec, syncNoteCodec } from '../sync-codec.ts'
import type { CidString } from '../types.ts'
import { bytes, objectOf, route } from './declare.ts'
import { nameParams, pinParameters } from './parameters.ts'
import { queryFlag, queryOf, queryText } from './query-of.ts'

const path = queryText('path', 'parameter path invalid', parseTreePath, String)
const base = queryText<CidString | undefined>(
  'base',
  'parameter base invalid',
  (text) => (text === '' ? undefined : parseCid(text)),
  (cid) => cid
)
const baseQuery = queryOf({ base })

const versionQuery: QueryCodec<{ readonly base: CidString | undefined; readonly pin: PinOptions }> = {
  read: (query) => ({ ...baseQuery.read(query), pin: pinOptionsQuery.read(query) }),
  write: (value) => new URLSearchParams([...baseQuery.write(value), ...pinOptionsQuery.write(value.pin)])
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
      'What [a difference](#sending-a-difference) for a path in the tree may build on. The body may have `parts`.'
  }),
  syncOpen: route('POST', '/sync/open', {
    ...forReaders,
    query: queryOf({ path, base }),
    body: 'frames',
    answer: bytes,
    meaning: 'Those blocks of the base that the body asks for, without the content of files.'
  }),
  syncPart: route('POST', '/sync/part', {
    ...forWriters,
    answer: stored,
    meaning: 'Keeps the blocks of the body for a later difference, and waits for their copies.'
  }),
  sync: route('POST', '/sync', {
    ...forWriters,
    query: queryOf({ path, base, check: queryFlag('check') }),
    answer: stored,
    meaning: 'Stores a difference, waits for its copies, and switches the path to its root.'
  }),
  openVersion: route('POST', '/versions/:name/difference/open', {
    ...forNames,
    query: baseQuery,
    answer: bytes,
    meaning: 'Like `/sync/open`, for a version of a name.'
  }),
  uploadDifference: route('POST', '/versions/:name/difference/upload', {
    ...forNames,
    query: versionQuery,
    parameters: ['base', ...pinParameters.filter((name) => !/^(?:expire-|protected|mode|pin-update)/.test(name))],
    answer: stored,
    meaning: 'Stores a difference from a version of a name, and pins its root as a pending version.'
  })
}
