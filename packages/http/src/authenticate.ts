/**
 * Determines who sent an HTTP request (the *sender*) and which access role the sender has. Called by `admission.ts`
 * for each request.
 *
 * A request carries one of the following credentials, or none:
 *
 * - a user name and password from `basic_auth_credentials`
 * - a JSON Web Token that was issued to such a user (`json-web-token.ts`)
 * - an access token of the cluster (`ctl token create`)
 *
 * Browsers can only send a user name and password, so an access token is also accepted as the password, with any user
 * name.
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
import type { AccessTokens, ClusterPeer } from '@quorate/ports'
import { clusterClock, idOfToken, isTokenOf } from '@quorate/rules'
import { belowAdmin } from './below-admin.ts'
import { callerOf } from './forwarded.ts'
import { verifyJwt } from './json-web-token.ts'
import type { Verdict } from './local/local-callers.ts'

const REALM = 'realm="Restricted IPFS Cluster API"'
const OWNER_HEADER = ownerHeader.toLowerCase()

/** The identity and the permissions of whoever sent a request. */
export interface Sender {
  /**
   * The name for logs and messages: the user name, `token <name>` or `token <name> of <owner>`. Empty for an anonymous
   * sender.
   */
  readonly name: string
  readonly role: AccessRole
  /** The user in `basic_auth_credentials`, if the sender authenticated as one. */
  readonly user?: string
  /** The ID of the access token, if the sender authenticated with one. */
  readonly tokenId?: string
  /** If set, the sender can see and change only what belongs to this owner. */
  readonly owner?: string | undefined
  /** If set, the sender may only publish and roll back the IPNS names with these labels. */
  readonly names?: readonly string[] | undefined
  /** The name of the other datacenter, if the request comes from one. */
  readonly datacenter?: string
  /**
   * True if the other datacenter makes the request on its own behalf, for example to mirror pins. False if it forwards
   * the request of a caller.
   */
  readonly isMirror?: boolean
  /** For 0.26.0: true for a mirror of that release, which would give private pins to strangers. */
  readonly onlyPublic?: boolean
  /**
   * Checks whether the sender's access token is still valid, or for an anonymous sender, whether the API is still open.
   */
  readonly hasValidToken?: () => boolean
  /**
   * The ID of the sender's access token, the token store that contains it, and its expiry time. Set only if the sender
   * authenticated with an access token.
   */
  readonly token?: { readonly id: string; readonly tokens: KnownTokens; readonly expireAtMs: number | undefined }
}

export type KnownTokens = Pick<AccessTokens, 'get' | 'onRevoked' | 'refresh' | 'catchUp'>

/** The error message and the `WWW-Authenticate` header for a request without valid credentials. */
export interface AuthChallenge {
  readonly message: string
  readonly challenge: string | string[]
}

/**
 * The property under which the sender is stored on the request object. Storing senders in a `WeakMap` instead would
 * slow down every request, and also V8's garbage collection.
 */
const SENDER = Symbol('sender')

interface Admitted extends IncomingMessage {
  [SENDER]?: Sender
}

/** Stores the sender on the request, so that `senderOf` can return it. */
export function rememberSender(request: IncomingMessage, sender: Sender): void {
  ;(request as Admitted)[SENDER] = sender
}

/** Returns the sender of a request that the listener has accepted. Undefined if the request needs no credentials. */
export const senderOf = (request: IncomingMessage): Sender | undefined => (request as Admitted)[SENDER]

/**
 * Returns the name to record as the author of a change, for example in the trash entry of a removed pin. This is the
 * name of the user, token or datacenter that sent the request. For an anonymous request, it is the caller's address.
 */
export const nameOfSender = (request: IncomingMessage): string =>
  senderOf(request)?.name || callerOf(request).address || 'local socket'

/** @throws {ApiError} if the role of the sender does not include `needed` */
export function checkRole({ name, role }: Sender, needed: AccessRole): void {
  if (accessRoles.indexOf(role) >= accessRoles.indexOf(needed)) return
  const who = name === '' ? 'requests without credentials have' : `${name} has`
  throw new ApiError('role-missing', `this request needs the role ${needed}, but ${who} the role ${role}`)
}

/**
 * A route's rule for *limited tokens*: the tokens of owners, and the tokens that are restricted to certain IPNS names.
 * The rule says which of these tokens may use the route. A route without a rule refuses all of them.
 */
export type LimitRule = Pick<Route<never, never, never, never>, 'ownerRole' | 'forNames'>

/**
 * Checks the sender's role like {@link checkRole}. If the sender acts as an owner or is restricted to certain IPNS
 * names, it also applies the route's {@link LimitRule}.
 */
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
  // If the route has an `ownerRole`, that role is required instead of `needed`. `needed` may be stricter, because it
  // can be the role for forwarding the command to Kubo. That does not matter here, because a request with an owner's
  // token or a token for certain names is never forwarded.
  checkRole(sender, ownerRole ?? needed)
}

/**
 * Returns the sender whose permissions apply to the request. An admin can act as an owner by naming that owner in a
 * request header. A sender that is not an admin is refused if the header names anybody but the sender's own owner.
 */
export function actingAs(sender: Sender, { headers }: IncomingMessage): Sender {
  const named = headers[OWNER_HEADER]
  if (named === undefined || named === sender.owner) return sender
  checkRole(sender, 'admin')
  return { ...sender, role: 'pin', owner: parseOwnerName(String(named)) }
}

/** Whether an operator may see the CIDs of the owners' private content. A mirror needs them to copy that content. */
export const seesAllCids = (sender: Sender | undefined): boolean =>
  sender === undefined || sender.isMirror === true || (sender.role === 'admin' && sender.names === undefined)

/**
 * Returns the peer's API as the sender may use it. An owner gets a view that is restricted to that owner's content, and
 * an operator below `admin` gets one without the owners' private content.
 */
export function peerFor(peer: ClusterPeer, sender: Sender | undefined): ClusterPeer {
  if (sender?.owner !== undefined) return peer.ofOwner(sender.owner)
  return seesAllCids(sender) ? peer : belowAdmin(peer)
}

/**
 * Passes on the items of a long-running request or response stream. Throws at the next item once the sender's access
 * token has been revoked or has expired.
 */
export async function* whileAdmitted<T>(sender: Sender | undefined, items: AsyncIterable<T>): AsyncGenerator<T> {
  for await (const item of items) {
    checkStillAdmitted(sender)
    yield item
  }
}

/**
 * Checks the access token again during a long request.
 *
 * @throws {UnauthorizedError} if the token has been revoked or has expired since the request began
 */
export function checkStillAdmitted(sender: Sender | undefined): void {
  if (sender?.hasValidToken?.() === false) throw new UnauthorizedError(invalidToken.message)
}

/** The longest delay that `setTimeout` supports, about 24 days. */
const LONGEST_TIMER_MS = 2 ** 31 - 1

/**
 * Aborts a running request as soon as its access token is revoked or expires. GET and HEAD requests are not aborted.
 *
 * An aborted request proposes no more writes to the cluster. So a long request cannot go on making changes with a token
 * that has become invalid.
 */
export function abortWithToken(request: IncomingMessage, response: ServerResponse, running: AbortController): void {
  const sender = senderOf(request)
  if (sender?.token === undefined || request.method === 'GET' || request.method === 'HEAD') return
  const abort = (): void => running.abort(new UnauthorizedError(invalidToken.message))
  // Abort at once in two cases. First, the token may have become invalid while the body was arriving. Second, the
  // response may already be closed. The `close` listener below would then never run, and the token would be watched
  // forever.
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

/**
 * Checks the access token again at the end of an upload. Unlike `checkStillAdmitted`, it first asks the cluster,
 * because another peer may just have revoked the token.
 *
 * @throws {UnauthorizedError} if the token has been revoked or has expired
 */
export async function confirmAdmitted(sender: Sender | undefined, signal: AbortSignal): Promise<void> {
  await sender?.token?.tokens.refresh(sender.token.id, { signal })
  checkStillAdmitted(sender)
}

/**
 * Chooses the error to send for a failed request. If the request was aborted because its access token became invalid,
 * the result is the `UnauthorizedError` from the signal. Otherwise the result is `error`.
 *
 * This is needed because many operations throw an error of their own when they are aborted, which would hide the real
 * cause.
 */
export const refusalOr = (error: unknown, signal: AbortSignal): unknown =>
  signal.reason instanceof UnauthorizedError ? signal.reason : error

const digest = (text: string): Buffer => createHash('sha256').update(text).digest()

/**
 * What the policy of the cluster means for callers without credentials. With `open`, the section decides. A peer that
 * has no policy yet serves only callers on its own machine, and says `starting` while it still expects one soon.
 */
export type AnonymousAccess = 'open' | 'starting' | 'local' | 'closed'

/** The section of an API that obeys the policy of the cluster, which can change while the API is open. */
export type GuardedSection = HttpApiSection & {
  readonly anonymousAccess?: () => AnonymousAccess
  /** The value of `cluster.admin_group`. */
  readonly adminGroup?: string
}

/** Whether the API accepts any requests without credentials, even if only reads. */
export const allowsAnybody = (config: GuardedSection): boolean => anonymousRole(config) !== 'none'

/** The role of a sender without credentials. With `local`, local admins have the role `admin`, and others have none. */
export function anonymousRole({
  anonymousRole,
  basicAuthCredentials,
  anonymousAccess
}: Pick<GuardedSection, 'anonymousRole' | 'basicAuthCredentials' | 'anonymousAccess'>): AccessRole | 'none' | 'local' {
  if (anonymousAccess?.() === 'closed') return 'none'
  return anonymousRole === 'default' ? (basicAuthCredentials === undefined ? 'local' : 'none') : anonymousRole
}

/** What an API whose anonymous role is `local` needs to know about a request without credentials. */
export interface LocalCheck {
  /** Whether anybody may send this request. */
  readonly isForAnybody: boolean
  /** The token from the API's token file, if it has one. */
  readonly token: string | undefined
  readonly judge: () => Verdict | Promise<Verdict>
}

/**
 * Checks the credentials of a request.
 *
 * @param tokens - the access tokens of the cluster, or undefined if the peer has not loaded them yet
 * @param tokenHeader - another header, besides `Authorization`, that may contain an access token
 * @returns the sender, or a challenge if the credentials are missing or invalid. The result is a promise only for a
 *   JSON Web Token, an unknown access token and the first request of a local connection, so that all other requests are
 *   handled synchronously
 */
export function authenticate(
  config: GuardedSection,
  tokens: KnownTokens | undefined,
  request: IncomingMessage,
  local: LocalCheck,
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
  if (token !== undefined && tokenId !== undefined) return checkToken(token, tokenId, tokens)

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
  if (role === 'none') return askForCredentials('no auth provided')
  const anonymous = (role: AccessRole): Sender => ({
    name: '',
    role,
    ...(config.anonymousAccess && { hasValidToken: () => allowsAnybody(config) })
  })
  if (role !== 'local') return anonymous(role)
  if (local.isForAnybody) return anonymous('read')
  if (token !== undefined && local.token !== undefined && timingSafeEqual(digest(token), digest(local.token))) {
    // The IPFS proxy would pass the header of an anonymous sender on to Kubo.
    delete request.headers.authorization
    return anonymous('admin')
  }
  const decide = (verdict: Verdict) => (verdict === true ? anonymous('admin') : askForCredentials(verdict))
  const verdict = local.judge()
  return verdict instanceof Promise ? verdict.then(decide) : decide(verdict)
}

const askForCredentials = (why: string): AuthChallenge => ({
  message: `unauthorized: ${why}`,
  challenge: [`Bearer ${REALM}`, `Basic ${REALM}`]
})

/** Like {@link authenticate}, but accepts only an access token, and asks for one as the password in this realm. */
export async function authenticateToken(
  tokens: KnownTokens | undefined,
  request: IncomingMessage,
  realm: string
): Promise<Sender | AuthChallenge> {
  const token = bearerOf(request, undefined) ?? basicOf(request)?.password ?? ''
  const id = idOfToken(token)
  const sender =
    id === undefined
      ? { message: 'unauthorized: give an access token as the password' }
      : await checkToken(token, id, tokens)
  return 'role' in sender ? sender : { ...sender, challenge: `Basic realm="${realm}", charset="UTF-8"` }
}

function checkToken(token: string, id: string, tokens: KnownTokens | undefined): ReturnType<typeof authenticate> {
  const check = (): Sender | AuthChallenge => senderWithToken(token, id, tokens)
  // The token may just have been created through another peer.
  return tokens !== undefined && tokens.get(id) === undefined ? tokens.catchUp().then(check) : check()
}

const invalidToken: AuthChallenge = {
  message: 'unauthorized: invalid token',
  challenge: `Bearer ${REALM}, error="invalid_token"`
}

function senderWithToken(text: string, id: string, tokens: KnownTokens | undefined): Sender | AuthChallenge {
  if (tokens === undefined)
    return { ...invalidToken, message: 'unauthorized: this peer has not loaded the access tokens yet' }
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
    message: `unauthorized: the token expired at ${new Date(token.expireAtMs).toISOString()}`
  }
}

function bearerOf({ headers }: IncomingMessage, tokenHeader: string | undefined): string | undefined {
  const other = tokenHeader === undefined ? undefined : headers[tokenHeader]
  if (typeof other === 'string' && other !== '') return other
  return /^bearer (.*)$/i.exec(headers.authorization ?? '')?.[1]
}

/**
 * Parses the user name and password of basic authentication. Both are empty if the header is malformed. Returns
 * undefined if the header is missing or has a bearer token.
 */
function basicOf({ headers }: IncomingMessage): { readonly user: string; readonly password: string } | undefined {
  const { authorization } = headers
  if (authorization === undefined || /^bearer /i.test(authorization)) return undefined
  const encoded = /^basic ([a-z0-9+/=]+)$/i.exec(authorization)?.[1] ?? ''
  const [user = '', ...rest] = Buffer.from(encoded, 'base64').toString().split(':')
  return { user, password: rest.join(':') }
}
