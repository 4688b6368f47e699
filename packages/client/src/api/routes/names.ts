/**
 * The cluster's own IPNS names. `:name` is a label or an IPNS name. IPFS Cluster's API has none of these routes.
 *
 * Routes that return keys use POST, because web pages that `cors_allowed_origins` allows by a `*` may send GET.
 */

import {
  type ClusterName,
  clusterNameCodec,
  keyFileCodec,
  keyFormatQuery,
  namePublishQuery,
  nameRenameQuery,
  newKeyQuery
} from '../name-codec.ts'
import { objectOf, route, streamOf } from './declare.ts'
import { cid, peer, timestampMs } from './examples.ts'
import { nameParams } from './parameters.ts'

const ownName: ClusterName = {
  label: 'blog',
  name: 'k51…',
  id: peer,
  keyType: 'ed25519',
  createdMs: timestampMs,
  published: {
    value: `/ipfs/${cid}`,
    sequence: 7n,
    ttlMs: 60_000,
    lifetimeMs: 172_800_000,
    publishedMs: timestampMs,
    expiresAtMs: timestampMs + 172_800_000
  }
}

export const nameRoutes = {
  names: route('GET', '/names', {
    role: 'read',
    answer: streamOf(clusterNameCodec),
    example: {
      ...ownName,
      announcement: { state: 'failing', announcedMs: timestampMs, error: 'the reason' },
      content: { state: 'not-kept', reason: 'the reason', advice: 'what to do' }
    },
    meaning: 'The [IPNS names](names.md) of the cluster, without their keys.'
  }),
  nameCreate: route('POST', '/names/:name', {
    role: 'admin',
    params: nameParams,
    query: newKeyQuery,
    parameters: ['type', 'size'],
    answer: objectOf(clusterNameCodec),
    example: ownName,
    meaning: 'Creates a name with this label, and a new key.'
  }),
  nameRemove: route('DELETE', '/names/:name', {
    role: 'admin',
    params: nameParams,
    answer: objectOf(clusterNameCodec),
    example: ownName,
    meaning: 'Removes a name and deletes its key. This cannot be undone.'
  }),
  // A job that deploys a site needs no more. An admin can undo it, because the key stays.
  namePublish: route('POST', '/names/:name/publish', {
    role: 'pin',
    params: nameParams,
    query: namePublishQuery,
    parameters: ['value', 'ttl', 'lifetime'],
    answer: objectOf(clusterNameCodec),
    example: ownName,
    meaning: 'Points a name to a CID or path. It pins nothing.'
  }),
  nameRename: route('POST', '/names/:name/rename', {
    role: 'admin',
    params: nameParams,
    query: nameRenameQuery,
    parameters: ['to'],
    answer: objectOf(clusterNameCodec),
    example: ownName,
    meaning: 'Changes the label of a name.'
  }),
  nameImport: route('POST', '/names/:name/import', {
    role: 'admin',
    params: nameParams,
    body: keyFileCodec,
    answer: objectOf(clusterNameCodec),
    example: ownName,
    meaning: 'Creates a name from a key file. The body is `{"key": "…"}`, in base64.'
  }),
  nameExport: route('POST', '/names/:name/export', {
    role: 'admin',
    params: nameParams,
    query: keyFormatQuery,
    parameters: ['format'],
    answer: objectOf(keyFileCodec),
    example: new Uint8Array(3),
    meaning: 'The private key of a name, in base64.'
  })
}
