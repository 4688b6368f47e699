/**
 * JSON Web Tokens as IPFS Cluster makes them: `POST /token` returns one for the calling user, signed with the password of the user. They are valid
 * until the password changes, and on every peer that has the same password.
 *
 * @see https://www.rfc-editor.org/rfc/rfc7519
 */

import { ApiError, UnauthorizedError } from '@quorate/client/api'

/** IPFS Cluster signs with the first one, and accepts all of them. */
const ALGORITHMS = ['HS256', 'HS384', 'HS512']
/** Signatures are checked in Node's thread pool. While a slow disk blocks it, requests of unknown senders must not pile up. */
const MAX_CHECKS = 4096

let checks = 0

/**
 * The answer to `POST /token`.
 *
 * @param user - who has sent the request; undefined if this is no user of `basic_auth_credentials`
 * @param passwords - by user
 * @throws {UnauthorizedError} without a user
 */
export async function userToken(
  user: string | undefined,
  passwords: Readonly<Record<string, string>> | undefined = {}
): Promise<{ readonly token: string }> {
  if (user === undefined)
    throw new UnauthorizedError('unauthorized: only a user of basic_auth_credentials can get this kind of token')
  const { SignJWT } = await import('jose/jwt/sign')
  const unsigned = new SignJWT({ iss: user }).setProtectedHeader({ alg: 'HS256', typ: 'JWT' })
  return { token: await unsigned.sign(Buffer.from(passwords[user] ?? '')) }
}

/**
 * @returns the user for whom the token was made; undefined if it is invalid
 * @throws {ApiError} if too many tokens wait to be checked
 */
export async function verifyJwt(
  token: string,
  passwords: Readonly<Record<string, string>>,
  nowMs: number
): Promise<string | undefined> {
  if (checks >= MAX_CHECKS) throw new ApiError('rate-limited', `${MAX_CHECKS} tokens already wait to be checked`)
  checks++
  try {
    return await userOf(token, passwords, nowMs)
  } finally {
    checks--
  }
}

async function userOf(
  token: string,
  passwords: Readonly<Record<string, string>>,
  nowMs: number
): Promise<string | undefined> {
  const [{ decodeJwt }, { jwtVerify }] = await Promise.all([import('jose/jwt/decode'), import('jose/jwt/verify')])
  try {
    // The claim only chooses the key. The signature then proves it.
    const { iss: user } = decodeJwt(token)
    if (typeof user !== 'string' || user === '' || !Object.hasOwn(passwords, user) || passwords[user] === '')
      return undefined
    const options = { algorithms: ALGORITHMS, currentDate: new Date(nowMs) }
    const { payload } = await jwtVerify(token, Buffer.from(passwords[user]!), options)
    // Unlike IPFS Cluster, `jose` accepts a token that was issued in the future.
    return (payload.iat ?? 0) <= nowMs / 1000 ? user : undefined
  } catch {
    return undefined
  }
}
