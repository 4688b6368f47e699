/**
 * The routes for the cluster's access tokens (`/tokens`), and for the JSON Web Tokens that IPFS Cluster issues
 * (`/token`).
 */

import { accessTokenId, routes } from '@quorate/client/api'
import { type RouteServer, userToken } from '@quorate/http'
import type { AccessTokens } from '@quorate/ports'
import { checkLabel, checkPlainLabel } from '@quorate/rules'

/** @param passwords - the passwords for basic authentication, by user name */
export function userTokenRoute(server: RouteServer, passwords: Readonly<Record<string, string>> | undefined): void {
  server.object(routes.userToken, async ({ sender }) => userToken(sender?.user, passwords))
}

export function tokenRoutes(server: RouteServer, tokens: AccessTokens): void {
  server.stream(routes.tokens, async function* () {
    yield* tokens.list()
  })
  server.object(routes.tokenCreate, ({ body, signal }) => {
    for (const label of body.names ?? []) (body.owner === undefined ? checkLabel : checkPlainLabel)(label)
    return tokens.create(body, { signal })
  })
  server.none(routes.tokenRevoke, ({ params, sender, signal }) => {
    const id = accessTokenId(params.name)
    // Revoking a token aborts all its requests. So a token that revokes itself must not pass its signal, or it would
    // get no response.
    return tokens.revoke(id, id === sender?.tokenId ? {} : { signal })
  })
}
