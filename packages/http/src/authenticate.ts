/**
 * Finds out who sends an HTTP request, and which role the sender has. Called by `http-listener.ts` for each request.
 *
 * A sender has a password of `basic_auth_credentials`, a JSON Web Token that was made for such a user (`json-web-token.ts`), an access token of the
 * cluster (`ctl token create`), or nothing. Browsers can only send a user and a password, so an access token is also accepted as a password, for any user.
 */

import { createHash, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import {
  type AccessRole,
  ApiError,
  accessRoles,
  ownerHeader,
  parseOwnerName,
  type Route,
  UnauthorizedError
} from '@quorate/client/api'
import type { HttpApiSection } from '@quorate/config'
import { type AccessTokens, type ClusterPeer, clusterClock, idOfToken, isTokenOf } from '@quorate/ports'
import { clientOf } from './forwarded.ts'
import { verifyJwt } from './json-web-token.ts'

const REALM = 'realm="Restricted IPFS Cluster API"'
const OWNER_HEADER = ownerHeader.toLowerCase()

/** Who sent a request. */
export interface Sender {
  /** The user, `token <name>` or `token <name> of <owner>`. Empty if the sender is unknown. */
  readonly name: string
  readonly role: AccessRole
  /** Set if the sender has proved to be this user of `basic_auth_credentials`. */
  readonly user?: string
  /** Set if the sender has proved to have this access token. */
  readonly tokenId?: string
  /** Set if the sender sees and changes only what this owner has. */
  readonly owner?: string | undefined
  /** Set if the sender may only publish and roll back the names with these labels. */
  readonly names?: readonly string[] | undefined
  /** Set if the request comes from this other datacenter. */
  readonly datacenter?: string
  /** Whether that datacenter asks for itself, as its mirror does, and does not pass on the request of a caller. */
  readonly isMirror?: boolean
  /** Set if the sender has an access token: whether it is valid now. */
  readonly hasValidToken?: () => boolean
  /** Set if the sender has an access token: where it is kept, and when it expires. */
  readonly token?: { readonly id: string; readonly tokens: KnownTokens; readonly expireAtMs: number | undefined }
}

export type KnownTokens = Pick<AccessTokens, 'get' | 'onRevoked' | 'refresh'>

/** The answer to a request without valid credentials. */
export interface AuthChallenge {
  readonly message: string
  readonly challenge: string | string[]
}

/** The key of the sender in a request. A `WeakMap` would take longer for each request, and for each collection of garbage. */
const SENDER = Symbol('sender')

interface Admitted extends IncomingMessage {
  [SENDER]?: Sender
}

export function rememberSender(request: IncomingMessage, sender: Sender): void {
  ;(request as Admitted)[SENDER] = sender
}

/** Who sent a request that the listener has admitted. Undefined if the request needs no credentials. */
export const senderOf = (request: IncomingMessage): Sender | undefined => (request as Admitted)[SENDER]

/** For the trash: the user, token or datacenter that sent a request, or else its address. */
export const nameOfSender = (request: IncomingMessage): string =>
  senderOf(request)?.name || clientOf(request).address || 'local socket'

/** @throws {ApiError} if the role of the sender does not include `needed` */
export function checkRole({ name, role }: Sender, needed: AccessRole): void {
  if (accessRoles.indexOf(role) >= accessRoles.indexOf(needed)) return
  const who = name === '' ? 'requests without credentials have' : `${name} has`
  throw new ApiError('role-missing', `this request needs the role ${needed}, and ${who} the role ${role}`)
}

/** What a route allows to tokens with a limit. Without a rule it refuses them. */
export type LimitRule = Pick<Route<never, never, never, never>, 'ownerRole' | 'forNames'>

/** Like {@link checkRole}, also for the token of an owner and for one that is limited to some names. */
export function checkRights(sender: Sender, needed: AccessRole, rule: () => LimitRule | undefined): void {
  if (sender.owner === undefined && sender.names === undefined) {
    checkRole(sender, needed)
    return
  }
  const { ownerRole, forNames } = rule() ?? {}
  if (sender.names !== undefined && forNames !== true)
    throw new ApiError('forbidden', `${sender.name} may only publish and roll back ${sender.names.join(', ')}`)
  if (sender.owner !== undefined && ownerRole === undefined)
    throw new ApiError(
      'forbidden',
      `this request is for the operators of the cluster, not for the owner ${sender.owner}`
    )
  // `needed` may be that of a command that goes to Kubo, which a token with names never reaches.
  checkRole(sender, ownerRole ?? needed)
}

/** An admin acts as an owner by naming it in a header. Nobody else may name another one. */
export function actingAs(sender: Sender, { headers }: IncomingMessage): Sender {
  const named = headers[OWNER_HEADER]
  if (named === undefined || named === sender.owner) return sender
  checkRole(sender, 'admin')
  return { ...sender, role: 'pin', owner: parseOwnerName(String(named)) }
}

/** The peer as the sender may see it. */
export const peerFor = (peer: ClusterPeer, sender: Sender | undefined): ClusterPeer =>
  sender?.owner === undefined ? peer : peer.ofOwner(sender.owner)

/** Passes on the items of a request or an answer without an end, until the access token of the client is revoked or expires. */
export async function* whileAdmitted<T>(sender: Sender | undefined, items: AsyncIterable<T>): AsyncGenerator<T> {
  for await (const item of items) {
    checkStillAdmitted(sender)
    yield item
  }
}

/** For requests that take long. @throws {UnauthorizedError} if the access token was revoked or has expired since the request began */
export function checkStillAdmitted(sender: Sender | undefined): void {
  if (sender?.hasValidToken?.() === false) throw new UnauthorizedError(invalidToken.message)
}

/** Timers cannot wait for more than 24 days. */
const LONGEST_TIMER_MS = 2 ** 31 - 1

/**
 * Aborts a request that may write, as soon as its access token is revoked or expires. No write is proposed with a signal that has aborted, so this is the
 * check of the right at each commit.
 */
export function abortWithToken(request: IncomingMessage, response: ServerResponse, running: AbortController): void {
  const sender = senderOf(request)
  if (sender?.token === undefined || request.method === 'GET' || request.method === 'HEAD') return
  const abort = (): void => running.abort(new UnauthorizedError(invalidToken.message))
  // The body may have taken long, and nothing would end the watch of a closed response.
  if (response.destroyed || sender.hasValidToken?.() === false) {
    abort()
    return
  }
  const { id, tokens, expireAtMs = Number.POSITIVE_INFINITY } = sender.token
  const unwatch = tokens.onRevoked(id, abort)
  const leftMs = expireAtMs - clusterClock.now()
  const expiry = leftMs > LONGEST_TIMER_MS ? undefined : setTimeout(abort, leftMs).unref()
  response.once('close', () => {
    unwatch()
    clearTimeout(expiry)
  })
}

/** For the end of an upload: also asks the cluster, because another peer may just have revoked the token. @throws {UnauthorizedError} */
export async function confirmAdmitted(sender: Sender | undefined, signal: AbortSignal): Promise<void> {
  await sender?.token?.tokens.refresh(sender.token.id, { signal })
  checkStillAdmitted(sender)
}

/** The error to answer with. Many calls report an abort with an error of their own, which would hide that the token is the cause. */
export const refusalOr = (error: unknown, signal: AbortSignal): unknown =>
  signal.reason instanceof UnauthorizedError ? signal.reason : error

const digest = (text: string): Buffer => createHash('sha256').update(text).digest()

/** Whether anybody may send requests, if only to read. */
export const allowsAnybody = (config: HttpApiSection): boolean => anonymousRole(config) !== 'none'

/** The role of a sender without credentials. */
export const anonymousRole = ({
  anonymousRole,
  basicAuthCredentials
}: Pick<HttpApiSection, 'anonymousRole' | 'basicAuthCredentials'>): AccessRole | 'none' =>
  anonymousRole === 'default' ? (basicAuthCredentials === undefined ? 'admin' : 'none') : anonymousRole

/**
 * @param tokens - undefined if the peer does not know them yet
 * @param tokenHeader - a header that may contain an access token, besides `Authorization`
 * @returns a promise only for a JSON Web Token, so that other requests do not wait for one
 */
export function authenticate(
  config: HttpApiSection,
  tokens: KnownTokens | undefined,
  request: IncomingMessage,
  tokenHeader?: string
): Sender | AuthChallenge | Promise<Sender | AuthChallenge> {
  const { basicAuthCredentials: passwords, basicAuthRoles } = config
  const userCalled = (name: string): Sender => ({
    name,
    user: name,
    role: Object.hasOwn(basicAuthRoles, name) ? basicAuthRoles[name]! : 'admin'
  })
  const bearer = bearerOf(request, tokenHeader)
  const basic = basicOf(request)
  const token = bearer ?? basic?.password
  const tokenId = token === undefined ? undefined : idOfToken(token)
  if (token !== undefined && tokenId !== undefined) return senderWithToken(token, tokenId, tokens)

  if (passwords !== undefined && basic !== undefined) {
    const expected = Object.hasOwn(passwords, basic.user) ? passwords[basic.user]! : ''
    // Digests have a fixed length, so the duration of the comparison reveals nothing about the password.
    const isEqual = timingSafeEqual(digest(basic.password), digest(expected))
    if (isEqual && basic.user !== '' && expected !== '') return userCalled(basic.user)
    return { message: 'unauthorized: access denied', challenge: `Basic ${REALM}` }
  }
  if (passwords !== undefined && bearer !== undefined) {
    return verifyJwt(bearer, passwords, Date.now()).then((user) =>
      user === undefined ? invalidToken : userCalled(user)
    )
  }
  const role = anonymousRole(config)
  if (role !== 'none') return { name: '', role }
  return { message: 'unauthorized: no auth provided', challenge: [`Bearer ${REALM}`, `Basic ${REALM}`] }
}

const invalidToken: AuthChallenge = {
  message: 'unauthorized: invalid token',
  challenge: `Bearer ${REALM}, error="invalid_token"`
}

function senderWithToken(text: string, id: string, tokens: KnownTokens | undefined): Sender | AuthChallenge {
  if (tokens === undefined) return { ...invalidToken, message: 'unauthorized: this peer does not know the tokens yet' }
  const token = tokens.get(id)
  if (token === undefined || token.upload !== undefined || !isTokenOf(text, token)) return invalidToken
  if (token.expireAtMs === undefined || clusterClock.now() < token.expireAtMs)
    return {
      name: `token ${token.name || token.id}${token.owner === undefined ? '' : ` of ${token.owner}`}`,
      role: token.role,
      ...(token.owner !== undefined && { owner: token.owner }),
      ...(token.names !== undefined && { names: token.names }),
      tokenId: token.id,
      token: { id, tokens, expireAtMs: token.expireAtMs },
      hasValidToken: () => 'role' in senderWithToken(text, id, tokens)
    }
  return {
    ...invalidToken,
    message: `unauthorized: the token has expired at ${new Date(token.expireAtMs).toISOString()}`
  }
}

function bearerOf({ headers }: IncomingMessage, tokenHeader: string | undefined): string | undefined {
  const other = tokenHeader === undefined ? undefined : headers[tokenHeader]
  if (typeof other === 'string' && other !== '') return other
  return /^bearer (.*)$/i.exec(headers.authorization ?? '')?.[1]
}

/** The user and the password, which are empty if they cannot be read. */
function basicOf({ headers }: IncomingMessage): { readonly user: string; readonly password: string } | undefined {
  const { authorization } = headers
  if (authorization === undefined || /^bearer /i.test(authorization)) return undefined
  const encoded = /^basic ([a-z0-9+/=]+)$/i.exec(authorization)?.[1] ?? ''
  const [user = '', ...rest] = Buffer.from(encoded, 'base64').toString().split(':')
  return { user, password: rest.join(':') }
}
