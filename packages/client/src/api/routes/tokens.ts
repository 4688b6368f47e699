/** The tokens of users, and the access tokens of the cluster. IPFS Cluster's API has only `/token`. */

import { accessTokenCodec, accessTokenRequestCodec, createdAccessTokenCodec, userTokenCodec } from '../access-codec.ts'
import { nothing, objectOf, route, streamOf } from './declare.ts'
import { nameParams } from './parameters.ts'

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
  })
}
