/**
 * The JSON of access tokens, with which programs and people use the APIs of a cluster. IPFS Cluster's API does not have these routes. `token` of the
 * command line reads it, and `service/src/cluster/access/` creates it.
 */

import { BadRequestError } from './errors.ts'
import { type Codec, DecodeError } from './json.ts'
import { ownerName } from './owner-codec.ts'
import * as s from './shape.ts'
import { formatTime, parseTime } from './times.ts'

export const accessRoles = ['read', 'pin', 'admin'] as const
/**
 * What a caller may do. `read`: read everything. `pin`: also add, pin and unpin. `admin`: also manage the peers, the tokens and the configuration.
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
  /** The token sees and changes only what this owner has. */
  owner: s.optional(ownerName),
  /** The token may only publish and roll back the names with these labels. */
  names: s.optional(s.strings())
}

const accessToken = {
  id: s.text,
  /** What the token is for, as its creator describes it. */
  name: s.text,
  role,
  createdMs: s.named('created', s.givenTime),
  /** The token is invalid from this time on. Undefined: it does not expire. */
  expireAtMs: s.named('expire_at', s.converted(s.text, parseTime, formatTime)),
  ...limits
}
/** A token without its secret part. */
export interface AccessToken extends s.Shape<typeof accessToken> {}
export const accessTokenCodec: Codec<AccessToken> = s.object('token', accessToken)

function refuseEmpty(found: string, at: string): string {
  if (found === '') throw new DecodeError(at, 'it is missing')
  return found
}

const secret = {
  /** The text that the holder of the token sends. The cluster does not store it. */
  token: s.converted(s.text, refuseEmpty)
}
export interface CreatedAccessToken extends AccessToken, s.Shape<typeof secret> {}
export const createdAccessTokenCodec: Codec<CreatedAccessToken> = s.object('token', { ...accessToken, ...secret })

const invitation = {
  /** The text for `quorate-service join`. */
  token: s.text,
  expireAtMs: s.named('expire_at', s.givenTime)
}
/** Lets one new machine join the cluster, once. */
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
  /** Who gets the pin. @default the caller */
  owner: limits.owner,
  /** Of all files together. @default 100 MB */
  maxBytes: s.named('max_size', s.optional(s.integer)),
  /** The upload must begin before this time, which is at most a day from now. @default in 10 minutes */
  expireAtMs: s.named('expire_at', s.optional(s.givenTime))
}
export interface UploadUrlRequest extends s.Shape<typeof uploadUrlRequest> {}
export const uploadUrlRequestCodec: Codec<UploadUrlRequest> = s.object('upload URL', uploadUrlRequest)

const uploadUrl = {
  /** It is a secret. It has the host under which the caller has reached the peer, and its path works on every peer. */
  url: s.text,
  maxBytes: s.named('max_size', s.integer),
  expireAtMs: accessToken.expireAtMs
}
/** Takes one upload, from a web page of any origin. */
export interface UploadUrl extends s.Shape<typeof uploadUrl> {}
export const uploadUrlCodec: Codec<UploadUrl> = s.object('upload URL', uploadUrl)

export const userTokenCodec: Codec<{ readonly token: string }> = s.object('token', { token: s.text })
