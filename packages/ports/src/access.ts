/** The access tokens of the cluster. */

import type { AbortOptions } from '@quorate/base'
import type { AccessToken, AccessTokenRequest, CreatedAccessToken } from '@quorate/client/api'

export interface StoredToken extends AccessToken {
  /** SHA-256 of the whole token, and of its limits if it has any. */
  readonly hash: Uint8Array
  /** Set if this is the secret of an upload URL, which is no access token. */
  readonly upload?: UploadTerms
}

export interface UploadTerms {
  readonly maxBytes: number
  /** The ID of the access token that has asked for the URL, if any. */
  readonly issuer?: string | undefined
}

export interface TokenRequest extends AccessTokenRequest {
  readonly upload?: UploadTerms
}

/** The access tokens of the cluster (`cluster/access/cluster-tokens.ts`). Reads answer from memory. */
export interface AccessTokens {
  get(id: string): StoredToken | undefined
  /** The oldest first. */
  list(): readonly AccessToken[]
  create(request: TokenRequest, options?: AbortOptions): Promise<CreatedAccessToken>
  /** Uses up the secret of an upload URL. Of all calls in the cluster, at most one gets its record. */
  spend(text: string, options?: AbortOptions): Promise<StoredToken | undefined>
  revoke(id: string, options?: AbortOptions): Promise<void>
  /** @param listener - is called as soon as this peer knows that the token is revoked @returns stops the calls */
  onRevoked(id: string, listener: () => void): () => void
  /** Lets this peer learn whether another one has revoked the token. Without a quorum it learns nothing. */
  refresh(id: string, options?: AbortOptions): Promise<void>
}
