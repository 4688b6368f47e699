/** The routes for user tokens, access tokens and upload URLs. Of these, IPFS Cluster's API has only `/token`. */

import {
  accessTokenCodec,
  accessTokenRequestCodec,
  createdAccessTokenCodec,
  uploadUrlCodec,
  uploadUrlRequestCodec,
  userTokenCodec
} from '../access-codec.ts'
import { addedOutputCodec } from '../add-codec.ts'
import { BadRequestError } from '../errors.ts'
import { nothing, objectOf, route, streamOf } from './declare.ts'
import { nameParams } from './parameters.ts'
import { pinRoutes } from './pins.ts'

const UPLOAD_PARAMETERS = ['name', 'wrap-with-directory', 'cid-version']

/** The query of an upload URL. It accepts only the `/add` options in `UPLOAD_PARAMETERS`. */
const uploadQuery: typeof pinRoutes.add.query = {
  read(search) {
    const other = [...search.keys()].find((key) => !UPLOAD_PARAMETERS.includes(key))
    if (other === undefined) return pinRoutes.add.query.read(search)
    throw new BadRequestError(
      `an upload URL takes only ${UPLOAD_PARAMETERS.join(', ')}, not ${JSON.stringify(other.slice(0, 80))}`
    )
  },
  write: (options) =>
    new URLSearchParams([...pinRoutes.add.query.write(options)].filter(([key]) => UPLOAD_PARAMETERS.includes(key)))
}

export const tokenRoutes = {
  userToken: route('POST', '/token', {
    role: 'read',
    answer: objectOf(userTokenCodec),
    meaning: 'Returns a JSON Web Token for the calling user. It is valid until the password of the user changes.'
  }),
  tokens: route('GET', '/tokens', {
    role: 'admin',
    answer: streamOf(accessTokenCodec),
    meaning: 'The [access tokens](../secure/cluster.md#access-tokens) of the cluster, without their secret parts.'
  }),
  tokenCreate: route('POST', '/tokens', {
    role: 'admin',
    body: accessTokenRequestCodec,
    answer: objectOf(createdAccessTokenCodec),
    meaning:
      'Creates an access token. The body is `{"name": "…", "role": "read", "expire_at": "…"}`, and may have `"owner": "…"` and `"names": ["…"]`.'
  }),
  tokenRevoke: route('DELETE', '/tokens/:name', {
    role: 'admin',
    params: nameParams,
    answer: nothing,
    meaning: 'Revokes the access token with this ID.'
  }),
  uploadUrl: route('POST', '/upload-urls', {
    role: 'pin',
    ownerRole: 'pin',
    body: uploadUrlRequestCodec,
    answer: objectOf(uploadUrlCodec),
    meaning:
      'Creates an [upload URL](../secure/cluster.md#upload-urls). The body may have `owner`, `max_size` in bytes, and `expire_at`.'
  }),
  upload: route('POST', '/upload/:name', {
    role: 'none',
    params: nameParams,
    query: uploadQuery,
    parameters: UPLOAD_PARAMETERS,
    body: 'multipart',
    answer: objectOf(addedOutputCodec),
    meaning:
      'An upload URL: adds and pins a form with files, or any other body as one file. Works once, from every origin.'
  })
}
