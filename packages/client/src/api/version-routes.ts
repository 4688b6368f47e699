/** The routes for the versions of a name, and for pins that follow a name. They are part of `routes.ts`, and not of IPFS Cluster's API. */

import { addedOutputCodec, addedOutputsCodec } from './add-codec.ts'
import { addOptionsQuery } from './add-options.ts'
import { pinCodec } from './pin-codec.ts'
import { pinOptionsQuery } from './pin-options.ts'
import type { AddAnswer, NoAnswer, ObjectAnswer, ParamsCodec, Route, StreamAnswer } from './route.ts'
import {
  type CidParams,
  cidParams,
  type NameParams,
  type None,
  nameParams,
  type PathParams,
  pathParams
} from './route-parameters.ts'
import { objectOf, plain, streamOf } from './route-shapes.ts'
import type { AddOptions, Pin, PinOptions } from './types.ts'
import {
  type Follow,
  followCodec,
  type NameVersions,
  nameVersionsCodec,
  type PublishVersionQuery,
  publishVersionQuery,
  type RollBackQuery,
  rollBackQuery
} from './version-codec.ts'

export interface VersionRoutes {
  readonly nameVersions: Route<NameParams, None, undefined, ObjectAnswer<NameVersions>>
  readonly uploadVersion: Route<NameParams, AddOptions, undefined, AddAnswer>
  readonly publishVersion: Route<NameParams & CidParams, PublishVersionQuery, undefined, ObjectAnswer<NameVersions>>
  readonly rollBack: Route<NameParams, RollBackQuery, undefined, ObjectAnswer<NameVersions>>
  readonly follows: Route<None, None, undefined, StreamAnswer<Follow>>
  readonly follow: Route<PathParams, PinOptions, undefined, ObjectAnswer<Pin>>
  readonly unfollow: Route<PathParams, None, undefined, NoAnswer>
}

const versionParams: ParamsCodec<NameParams & CidParams> = {
  read: (raw) => ({ ...nameParams.read(raw), ...cidParams.read(raw) }),
  write: (params) => ({ ...nameParams.write(params), ...cidParams.write(params) })
}

const ofName = {
  ...plain,
  role: 'pin',
  method: 'POST',
  params: nameParams,
  answer: objectOf(nameVersionsCodec)
} as const
const ofPath = { ...plain, role: 'pin', path: '/follows/ipns/*', params: pathParams('ipns') } as const

export const versionRoutes: VersionRoutes = {
  nameVersions: { ...ofName, role: 'read', method: 'GET', path: '/versions/:name' },
  uploadVersion: {
    ...ofName,
    path: '/versions/:name/upload',
    query: addOptionsQuery,
    body: 'multipart',
    answer: { kind: 'add', codec: addedOutputCodec, arrayCodec: addedOutputsCodec }
  },
  publishVersion: { ...ofName, path: '/versions/:name/:cid', params: versionParams, query: publishVersionQuery },
  rollBack: { ...ofName, path: '/versions/:name/rollback', query: rollBackQuery },
  follows: { ...plain, role: 'read', method: 'GET', path: '/follows', answer: streamOf(followCodec) },
  follow: { ...ofPath, method: 'POST', query: pinOptionsQuery, answer: objectOf(pinCodec) },
  unfollow: { ...ofPath, method: 'DELETE', answer: { kind: 'none' } }
}
