/** Interfaces for the cluster's access tokens and for the secrets of upload URLs. */

import type { AbortOptions } from '@quorate/base'
import type { AccessToken, AccessTokenRequest, CreatedAccessToken } from '@quorate/client/api'

/** The record that the cluster stores for a token. It contains a hash instead of the secret. */
export interface StoredToken extends AccessToken {
  /** The SHA-256 hash of the token's full text, combined with its restrictions if it has any. See `hashToken`. */
  readonly hash: Uint8Array
  /** Set if the record belongs to the secret of an upload URL. Such a secret cannot be used as an access token. */
  readonly upload?: UploadTerms
}

/** The conditions of an upload URL. */
export interface UploadTerms {
  readonly maxBytes: number
  /** The ID of the access token that was used to create the upload URL, if any. */
  readonly issuer?: string | undefined
}

export interface TokenRequest extends AccessTokenRequest {
  readonly upload?: UploadTerms
}

/**
 * Manages the access tokens of the cluster. `get` and `list` read from memory. Implemented in
 * `service/src/cluster/access/cluster-tokens.ts`.
 */
export interface AccessTokens {
  get(id: string): StoredToken | undefined
  /** Returns all access tokens, oldest first. */
  list(): readonly AccessToken[]
  create(request: TokenRequest, options?: AbortOptions): Promise<CreatedAccessToken>
  /**
   * Consumes the single-use secret of an upload URL. At most one call in the whole cluster gets the record for a
   * secret. All other calls get undefined.
   */
  spend(text: string, options?: AbortOptions): Promise<StoredToken | undefined>
  revoke(id: string, options?: AbortOptions): Promise<void>
  /**
   * Calls `listener` as soon as this peer learns that the token has been revoked.
   *
   * @returns a function that removes the listener
   */
  onRevoked(id: string, listener: () => void): () => void
  /**
   * Asks the cluster whether the token has been revoked through another peer, so that `get` is up to date afterwards.
   * Without a quorum, nothing is updated.
   */
  refresh(id: string, options?: AbortOptions): Promise<void>
  /**
   * Waits until `get` and `list` know the tokens that were created through other peers before this call. It gives up
   * after a moment if there is no quorum. Concurrent calls share their work, so anybody may cause them.
   */
  catchUp(): Promise<void>
}
