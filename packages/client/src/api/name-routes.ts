/**
 * The routes of the cluster's own IPNS names, a part of `routes.ts`. `:name` is a label or an IPNS name. IPFS Cluster's API has none of them.
 *
 * Routes that return keys use POST, because web pages that `cors_allowed_origins` allows by a `*` may send GET.
 */

import { backupLimits, extraCodec, notesCodec, partialQuery } from './backup-codec.ts'
import {
  type ClusterName,
  clusterNameCodec,
  type KeyFileFormat,
  keyFileCodec,
  keyFormatQuery,
  type NamePublishQuery,
  type NewKey,
  namePublishQuery,
  nameRenameQuery,
  newKeyQuery
} from './name-codec.ts'
import type { ObjectAnswer, Route, StreamAnswer } from './route.ts'
import { type NameParams, type None, nameParams } from './route-parameters.ts'
import { objectOf, plain, streamOf } from './route-shapes.ts'

type NameChange<Query, Body = undefined> = Route<NameParams, Query, Body, ObjectAnswer<ClusterName>>

export interface NameRoutes {
  readonly names: Route<None, None, undefined, StreamAnswer<ClusterName>>
  readonly nameCreate: NameChange<NewKey>
  readonly nameRemove: NameChange<None>
  readonly namePublish: NameChange<NamePublishQuery>
  readonly nameRename: NameChange<{ readonly to: string }>
  readonly nameImport: NameChange<None, Uint8Array>
  readonly nameExport: Route<NameParams, { readonly format: KeyFileFormat }, undefined, ObjectAnswer<Uint8Array>>
  readonly backupNames: Route<None, None, undefined, ObjectAnswer<unknown>>
  readonly backupRestoreNames: Route<None, None, unknown, ObjectAnswer<readonly string[]>>
  readonly backupSeries: Route<None, None, undefined, StreamAnswer<unknown>>
  readonly backupRestoreSeries: Route<None, { readonly isPartial: boolean }, unknown, ObjectAnswer<readonly string[]>>
}

const admin = { ...plain, role: 'admin', method: 'POST' } as const
const change = { ...admin, params: nameParams, answer: objectOf(clusterNameCodec) } as const

export const nameRoutes: NameRoutes = {
  names: { ...plain, role: 'read', method: 'GET', path: '/names', answer: streamOf(clusterNameCodec) },
  nameCreate: { ...change, path: '/names/:name', query: newKeyQuery },
  nameRemove: { ...change, method: 'DELETE', path: '/names/:name' },
  // A job that deploys a site needs no more. An admin can undo it, because the key stays.
  namePublish: { ...change, role: 'pin', path: '/names/:name/publish', query: namePublishQuery },
  nameRename: { ...change, path: '/names/:name/rename', query: nameRenameQuery },
  nameImport: { ...change, path: '/names/:name/import', body: 'json', bodyCodec: keyFileCodec },
  nameExport: { ...change, path: '/names/:name/export', query: keyFormatQuery, answer: objectOf(keyFileCodec) },
  backupNames: { ...admin, path: '/backup/names/export', answer: objectOf(extraCodec) },
  backupRestoreNames: {
    ...admin,
    path: '/backup/names/import',
    body: 'json',
    bodyCodec: extraCodec,
    maxBodyBytes: backupLimits.extraBytes,
    answer: objectOf(notesCodec)
  },
  backupSeries: { ...plain, role: 'read', method: 'GET', path: '/backup/series', answer: streamOf(extraCodec) },
  backupRestoreSeries: {
    ...admin,
    path: '/backup/series',
    query: partialQuery,
    body: 'json',
    bodyCodec: extraCodec,
    maxBodyBytes: backupLimits.seriesBytes,
    answer: objectOf(notesCodec)
  }
}
