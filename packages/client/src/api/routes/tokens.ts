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
    meaning:
      'Returns a JSON Web Token for a user who authenticates with a password. The token is valid until that password changes.'
  }),
  tokens: route('GET', '/tokens', {
    role: 'admin',
    answer: streamOf(accessTokenCodec),
    meaning: 'Lists the cluster’s [access tokens](../secure/cluster.md#access-tokens), without their secret parts.'
  }),
  tokenCreate: route('POST', '/tokens', {
    role: 'admin',
    body: accessTokenRequestCodec,
    answer: objectOf(createdAccessTokenCodec),
    meaning:
      'Creates an access token. The body is `{"name": "…", "role": "read", "expire_at": "…"}`. Add `"owner": "…"` to restrict the token to one [owner](http-api.md#owners). Or add `"names": ["…"]` with the labels of IPNS names, so that the token can only publish and roll back those names.'
  }),
  tokenRevoke: route('DELETE', '/tokens/:name', {
    role: 'admin',
    params: nameParams,
    answer: nothing,
    meaning: 'Revokes the access token whose ID is `:name`.'
  }),
  uploadUrl: route('POST', '/upload-urls', {
    role: 'pin',
    ownerRole: 'pin',
    body: uploadUrlRequestCodec,
    answer: objectOf(uploadUrlCodec),
    meaning:
      'Creates an [upload URL](../secure/cluster.md#upload-urls), which accepts one upload without credentials. The body may set the `owner` of the resulting pin, the upload’s `max_size` in bytes, and the URL’s expiry time `expire_at`.'
  }),
  upload: route('POST', '/upload/:name', {
    role: 'none',
    params: nameParams,
    query: uploadQuery,
    parameters: UPLOAD_PARAMETERS,
    body: 'multipart',
    answer: objectOf(addedOutputCodec),
    meaning:
      'Receives the upload to an [upload URL](../secure/cluster.md#upload-urls), and pins it. The body is either a multipart form with files, or the raw bytes of a single file. Each URL works once, and web pages of any origin may use it.'
  })
}
