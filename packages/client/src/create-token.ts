/**
 * Creates an access token, and checks that the peer applied the requested restrictions. Releases up to 0.9.0 ignore
 * `owner` and `names` and create an unrestricted token. Such a token is revoked instead of being returned.
 */

import type { AccessTokenRequest, CreatedAccessToken } from './api/access-codec.ts'
import { ApiError } from './api/errors.ts'
import { routes } from './api/routes.ts'
import type { Requester } from './requester.ts'

export async function createToken(
  send: Requester,
  request: AccessTokenRequest,
  options: { readonly signal?: AbortSignal }
): Promise<CreatedAccessToken> {
  const created = await send.object(routes.tokenCreate, {}, {}, options, request)
  if (created.owner === request.owner && (created.names === undefined) === (request.names === undefined)) return created
  const advice = await send.nothing(routes.tokenRevoke, { name: created.id }, {}, options).then(
    () => '',
    () => `. Also revoke the token ${created.id}, which it has created without the limit`
  )
  throw new ApiError('not-ready', `the peer cannot limit a token to an owner or to names: upgrade it${advice}`)
}
