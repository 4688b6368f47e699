/**
 * The JSON formats of access tokens, invitations and upload URLs. Programs and people use access tokens to authenticate
 * to a cluster's APIs. IPFS Cluster's API does not have these routes. The peer's side is in
 * `service/src/cluster/access/`.
 */

import { BadRequestError } from './errors.ts'
import { type Codec, DecodeError } from './json.ts'
import { ownerName } from './owner-codec.ts'
import * as s from './shape.ts'
import { formatTime, parseTime } from './times.ts'

export const accessRoles = ['read', 'pin', 'admin'] as const
/**
 * What a caller may do:
 *
 * - `read`: read everything.
 * - `pin`: also add, pin and unpin content.
 * - `admin`: also manage the peers, the tokens and the configuration.
 */
export type AccessRole = (typeof accessRoles)[number]

/** @throws {BadRequestError} if there is no such role */
export function parseAccessRole(text: string): AccessRole {
  const role = accessRoles.find((known) => known === text)
  if (role !== undefined) return role
  throw new BadRequestError(`there is no role ${JSON.stringify(text.slice(0, 80))}, only ${accessRoles.join(', ')}`)
}

const role: s.Field<AccessRole> = s.parsed(parseAccessRole)

const limits = {
  /** Restricts the token to the data of this owner. */
  owner: s.optional(ownerName),
  /** Restricts the token to publishing and rolling back the IPNS names with these labels. */
  names: s.optional(s.strings())
}

const accessToken = {
  id: s.text,
  /** What the token is for, as its creator describes it. */
  name: s.text,
  role,
  createdMs: s.named('created', s.givenTime),
  /** When the token expires. Undefined if it never expires. */
  expireAtMs: s.named('expire_at', s.converted(s.text, parseTime, formatTime)),
  ...limits
}
/** An access token without its secret part. */
export interface AccessToken extends s.Shape<typeof accessToken> {}
export const accessTokenCodec: Codec<AccessToken> = s.object('token', accessToken)

function refuseEmpty(found: string, at: string): string {
  if (found === '') throw new DecodeError(at, 'it is missing')
  return found
}

const secret = {
  /** The secret text that a caller sends to authenticate. The cluster does not store it. */
  token: s.converted(s.text, refuseEmpty)
}
export interface CreatedAccessToken extends AccessToken, s.Shape<typeof secret> {}
export const createdAccessTokenCodec: Codec<CreatedAccessToken> = s.object('token', { ...accessToken, ...secret })

const invitation = {
  /** The token to pass to `quorate-service join`. */
  token: s.text,
  expireAtMs: s.named('expire_at', s.givenTime)
}
/** A single-use invitation with which one new machine can join the cluster. */
export interface Invitation extends s.Shape<typeof invitation> {}
export const invitationCodec: Codec<Invitation> = s.object('invitation', invitation)

const accessTokenRequest = {
  name: s.text,
  role,
  expireAtMs: s.named(
    'expire_at',
    s.converted(s.text, (at) => (at === '' ? undefined : parseTime(at)), formatTime)
  ),
  ...limits
}
export interface AccessTokenRequest extends s.Shape<typeof accessTokenRequest> {}
export const accessTokenRequestCodec: Codec<AccessTokenRequest> = s.object('token', accessTokenRequest)

const uploadUrlRequest = {
  /**
   * The owner to whom the uploaded pin will belong.
   *
   * @default the caller
   */
  owner: limits.owner,
  /**
   * Maximum total size of the uploaded files.
   *
   * @default 100 MB
   */
  maxBytes: s.named('max_size', s.optional(s.integer)),
  /**
   * The upload must begin before this time, which may be at most one day in the future.
   *
   * @default 10 minutes from now
   */
  expireAtMs: s.named('expire_at', s.optional(s.givenTime))
}
export interface UploadUrlRequest extends s.Shape<typeof uploadUrlRequest> {}
export const uploadUrlRequestCodec: Codec<UploadUrlRequest> = s.object('upload URL', uploadUrlRequest)

const uploadUrl = {
  /**
   * The upload URL, which must be kept secret. Its host is the one through which the caller reached the peer, but its
   * path works on every peer.
   */
  url: s.text,
  maxBytes: s.named('max_size', s.integer),
  expireAtMs: accessToken.expireAtMs
}
/** A URL that accepts a single upload without credentials, from a web page of any origin. */
export interface UploadUrl extends s.Shape<typeof uploadUrl> {}
export const uploadUrlCodec: Codec<UploadUrl> = s.object('upload URL', uploadUrl)

export const userTokenCodec: Codec<{ readonly token: string }> = s.object('token', { token: s.text })
