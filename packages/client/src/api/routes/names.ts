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
    meaning: 'Lists the cluster’s own [IPNS names](names.md), without their private keys.'
  }),
  nameCreate: route('POST', '/names/:name', {
    role: 'admin',
    ownerRole: 'pin',
    params: nameParams,
    query: newKeyQuery,
    answer: objectOf(clusterNameCodec),
    meaning: 'Creates an IPNS name with a new key. `:name` is the label by which you refer to the new name.'
  }),
  nameRemove: route('DELETE', '/names/:name', {
    role: 'admin',
    ownerRole: 'pin',
    params: nameParams,
    answer: objectOf(clusterNameCodec),
    meaning: 'Removes an IPNS name and deletes its key. This cannot be undone.'
  }),
  // The role `pin` is enough, so that a job that deploys a site does not need `admin`. Publishing leaves the key
  // intact, so an admin can undo it.
  namePublish: route('POST', '/names/:name/publish', {
    role: 'pin',
    ownerRole: 'pin',
    forNames: true,
    params: nameParams,
    query: namePublishQuery,
    answer: objectOf(clusterNameCodec),
    meaning: 'Points an IPNS name to the CID or path in `value`. This route does not pin the content.'
  }),
  nameRename: route('POST', '/names/:name/rename', {
    role: 'admin',
    ownerRole: 'pin',
    params: nameParams,
    query: nameRenameQuery,
    answer: objectOf(clusterNameCodec),
    meaning: 'Changes the label of an IPNS name to the value of `to`.'
  }),
  nameImport: route('POST', '/names/:name/import', {
    role: 'admin',
    ownerRole: 'pin',
    params: nameParams,
    body: keyFileCodec,
    answer: objectOf(clusterNameCodec),
    meaning:
      'Creates an IPNS name from an existing key. The body is `{"key": "…"}`, with the content of the key file in base64.'
  }),
  nameExport: route('POST', '/names/:name/export', {
    role: 'admin',
    params: nameParams,
    query: keyFormatQuery,
    answer: objectOf(keyFileCodec),
    meaning: 'Returns the private key of an IPNS name, in base64.'
  })
}
