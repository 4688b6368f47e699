/**
 * The routes for the cluster's own IPNS names. `:name` is a label or an IPNS name. IPFS Cluster's API has none of these
 * routes.
 *
 * Routes that return private keys use POST, because a `*` in `cors_allowed_origins` lets any web page send GET
 * requests.
 */

import {
  clusterNameCodec,
  keyFileCodec,
  keyFormatQuery,
  namePublishQuery,
  nameRenameQuery,
  newKeyQuery
} from '../name-codec.ts'
import { objectOf, route, streamOf } from './declare.ts'
import { nameParams } from './parameters.ts'

export const nameRoutes = {
  names: route('GET', '/names', {
    role: 'read',
    ownerRole: 'read',
    forNames: true,
    answer: streamOf(clusterNameCodec),
    meaning: 'The [IPNS names](names.md) of the cluster, without their keys.'
  }),
  nameCreate: route('POST', '/names/:name', {
    role: 'admin',
    ownerRole: 'pin',
    params: nameParams,
    query: newKeyQuery,
    parameters: ['type', 'size'],
    answer: objectOf(clusterNameCodec),
    meaning: 'Creates a name with this label, and a new key.'
  }),
  nameRemove: route('DELETE', '/names/:name', {
    role: 'admin',
    ownerRole: 'pin',
    params: nameParams,
    answer: objectOf(clusterNameCodec),
    meaning: 'Removes a name and deletes its key. This cannot be undone.'
  }),
  // The role `pin` is enough, so that a job that deploys a site does not need `admin`. Publishing leaves the key
  // intact, so an admin can undo it.
  namePublish: route('POST', '/names/:name/publish', {
    role: 'pin',
    ownerRole: 'pin',
    forNames: true,
    params: nameParams,
    query: namePublishQuery,
    parameters: ['value', 'ttl', 'lifetime'],
    answer: objectOf(clusterNameCodec),
    meaning: 'Points a name to a CID or path. It pins nothing.'
  }),
  nameRename: route('POST', '/names/:name/rename', {
    role: 'admin',
    ownerRole: 'pin',
    params: nameParams,
    query: nameRenameQuery,
    parameters: ['to'],
    answer: objectOf(clusterNameCodec),
    meaning: 'Changes the label of a name.'
  }),
  nameImport: route('POST', '/names/:name/import', {
    role: 'admin',
    ownerRole: 'pin',
    params: nameParams,
    body: keyFileCodec,
    answer: objectOf(clusterNameCodec),
    meaning: 'Creates a name from a key file. The body is `{"key": "…"}`, in base64.'
  }),
  nameExport: route('POST', '/names/:name/export', {
    role: 'admin',
    params: nameParams,
    query: keyFormatQuery,
    parameters: ['format'],
    answer: objectOf(keyFileCodec),
    meaning: 'The private key of a name, in base64.'
  })
}
