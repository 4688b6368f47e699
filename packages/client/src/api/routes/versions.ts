/**
 * The routes for the versions of an IPNS name, and for pins that follow a name. IPFS Cluster's API has none of these
 * routes.
 */

import { addOptionsQuery } from '../add-options.ts'
import { pinCodec } from '../pin-codec.ts'
import { pinOptionsQuery } from '../pin-options.ts'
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
    meaning: 'The [versions](../start/website.md#versions) of a name.'
  }),
  uploadVersion: route('POST', '/versions/:name/upload', {
    role: 'pin',
    ownerRole: 'pin',
    forNames: true,
    params: nameParams,
    query: addOptionsQuery,
    parameters: addParameters.filter(
      (name) => !/^(?:auto-name|expire-|protected|no-pin|only-hash|shard|format)/.test(name)
    ),
    body: 'multipart',
    answer: addedEntries,
    meaning: 'Like `/add`, but pins the root as a pending version of a name. The name stays as it is.'
  }),
  publishVersion: route('POST', '/versions/:name/:cid', {
    role: 'pin',
    ownerRole: 'pin',
    forNames: true,
    params: versionParams,
    query: publishVersionQuery,
    parameters: ['keep', ...pinParameters.filter((name) => !/^(?:expire-|protected|mode|pin-update)/.test(name))],
    answer: objectOf(nameVersionsCodec),
    meaning: 'Pins a CID, waits for its copies, switches the name to it, and unpins the oldest versions.'
  }),
  rollBack: route('POST', '/versions/:name/rollback', {
    role: 'pin',
    ownerRole: 'pin',
    forNames: true,
    params: nameParams,
    query: rollBackQuery,
    parameters: ['to'],
    answer: objectOf(nameVersionsCodec),
    meaning: 'Switches a name to an earlier version.'
  }),
  follows: route('GET', '/follows', {
    role: 'read',
    ownerRole: 'read',
    answer: streamOf(followCodec),
    meaning: 'The pins that [follow a name](../start/website.md#keep-a-copy-of-another-site).'
  }),
  follow: route('POST', '/follows/ipns/*', {
    role: 'pin',
    ownerRole: 'pin',
    params: pathParams('ipns'),
    query: pinOptionsQuery,
    parameters: pinParameters.filter((name) => name !== 'protected' && name !== 'pin-update'),
    answer: objectOf(pinCodec),
    meaning: 'Pins what a path points to, and keeps the pin up to date.'
  }),
  unfollow: route('DELETE', '/follows/ipns/*', {
    role: 'pin',
    ownerRole: 'pin',
    params: pathParams('ipns'),
    answer: nothing,
    meaning: 'Stops following a path. Its pin stays.'
  })
}
