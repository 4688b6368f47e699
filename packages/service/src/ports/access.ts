/** The access tokens of the cluster. */

import type { AbortOptions } from '@quorate/base'
import type { AccessToken, AccessTokenRequest, CreatedAccessToken } from '@quorate/client/api'

export interface StoredToken extends AccessToken {
  /** SHA-256 of the whole token. */
  readonly hash: Uint8Array
}

/** The access tokens of the cluster (`access/cluster-tokens.ts`). Reads answer from memory. */
export interface AccessTokens {
  get(id: string): StoredToken | undefined
  /** The oldest first. */
  list(): readonly AccessToken[]
  create(request: AccessTokenRequest, options?: AbortOptions): Promise<CreatedAccessToken>
  revoke(id: string, options?: AbortOptions): Promise<void>
  /** @param listener - is called as soon as this peer knows that the token is revoked @returns stops the calls */
  onRevoked(id: string, listener: () => void): () => void
  /** Lets this peer learn whether another one has revoked the token. Without a quorum it learns nothing. */
  refresh(id: string, options?: AbortOptions): Promise<void>
}
