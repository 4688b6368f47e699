/**
 * The routes for the versions of an IPNS name, and for pins that follow a name. IPFS Cluster's API has none of these
 * routes.
 */

import { addOptionsQuery } from '../add-options.ts'
import { pinCodec } from '../pin-codec.ts'
import { pinQuery } from '../pin-query.ts'
import type { ParamsCodec } from '../route.ts'
import { followCodec, nameVersionsCodec, publishVersionQuery, rollBackQuery } from '../version-codec.ts'
import { addedEntries, nothing, objectOf, route, streamOf } from './declare.ts'
import {
  addParameters,
  type CidParams,
  cidParams,
  type NameParams,
  nameParams,
  pathParams,
  pinParameters
} from './parameters.ts'

const versionParams: ParamsCodec<NameParams & CidParams> = {
  read: (raw) => ({ ...nameParams.read(raw), ...cidParams.read(raw) }),
  write: (params) => ({ ...nameParams.write(params), ...cidParams.write(params) })
}

export const versionRoutes = {
  nameVersions: route('GET', '/versions/:name', {
    role: 'read',
    ownerRole: 'read',
    forNames: true,
    params: nameParams,
    answer: objectOf(nameVersionsCodec),
    meaning:
      'Lists the [versions](../start/website.md#versions) of an IPNS name: its current content, earlier content that stays pinned for a rollback, and in `dropped` the versions that a rollback can still restore.'
  }),
  uploadVersion: route('POST', '/versions/:name/upload', {
    role: 'pin',
    ownerRole: 'pin',
    forNames: true,
    params: nameParams,
    query: addOptionsQuery,
    parameters: addParameters.filter(
      (name) => !/^(?:auto-name|allow-|expire-|protected|private|no-pin|only-hash|shard|format)/.test(name)
    ),
    body: 'multipart',
    answer: addedEntries,
    meaning:
      'Uploads files like `/add`, and pins their root as an unpublished version of an IPNS name. The name does not point to this version until you publish it with `POST /versions/:name/:cid`.'
  }),
  publishVersion: route('POST', '/versions/:name/:cid', {
    role: 'pin',
    ownerRole: 'pin',
    forNames: true,
    params: versionParams,
    query: publishVersionQuery,
    parameters: [
      'keep',
      ...pinParameters.filter((name) => !/^(?:expire-|protected|private|mode|pin-update)/.test(name))
    ],
    answer: objectOf(nameVersionsCodec),
    meaning:
      'Publishes a CID as the new version of an IPNS name. The peer pins the CID, waits for its copies, and points the name to it. If the name then has more than `keep` versions, the oldest are dropped, and the answer lists them in `dropped`. `keep=all` drops none.'
  }),
  rollBack: route('POST', '/versions/:name/rollback', {
    role: 'pin',
    ownerRole: 'pin',
    forNames: true,
    params: nameParams,
    query: rollBackQuery,
    parameters: ['to'],
    answer: objectOf(nameVersionsCodec),
    meaning: 'Points an IPNS name back to one of its earlier versions. A dropped version is restored first.'
  }),
  follows: route('GET', '/follows', {
    role: 'read',
    ownerRole: 'read',
    answer: streamOf(followCodec),
    meaning:
      'Lists the [follows](../start/website.md#keep-a-copy-of-another-site). A follow is a pin that moves to the new content whenever an IPNS name or a DNSLink domain changes.'
  }),
  follow: route('POST', '/follows/ipns/*', {
    role: 'pin',
    ownerRole: 'pin',
    params: pathParams('ipns'),
    query: pinQuery,
    parameters: [...pinParameters.filter((name) => !/^(?:protected|private|pin-update)/.test(name)), 'merge'],
    answer: objectOf(pinCodec),
    meaning:
      'Follows an `/ipns/` path: pins the content that the path points to, and moves the pin whenever the path points to new content.'
  }),
  unfollow: route('DELETE', '/follows/ipns/*', {
    role: 'pin',
    ownerRole: 'pin',
    params: pathParams('ipns'),
    answer: nothing,
    meaning: 'Stops following an `/ipns/` path. The current content stays pinned.'
  })
}
