/**
 * Issues and verifies JSON Web Tokens that are compatible with IPFS Cluster. `POST /token` returns a token for the
 * calling user, signed with that user's password. The token is valid until the password changes, on every peer that has
 * the same password for the user.
 *
 * @see https://www.rfc-editor.org/rfc/rfc7519
 */

import { ApiError, UnauthorizedError } from '@quorate/client/api'

/** The accepted signature algorithms. IPFS Cluster signs with HS256 and accepts all three. */
const ALGORITHMS = ['HS256', 'HS384', 'HS512']
/**
 * Maximum number of tokens that may wait for verification. Signatures are verified in Node's thread pool, which a slow
 * disk can block. Unauthenticated requests must not pile up in the meantime.
 */
const MAX_CHECKS = 4096

let checks = 0

/**
 * Creates the response to `POST /token`.
 *
 * @param user - the user in `basic_auth_credentials` who sent the request, or undefined if the sender is not such a
 *   user
 * @param passwords - the password of each user
 * @throws {UnauthorizedError} if `user` is undefined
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
 * Verifies a JSON Web Token.
 *
 * @returns the user to whom the token was issued, or undefined if the token is invalid
 * @throws {ApiError} `rate-limited` if too many tokens are waiting for verification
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
    // The unverified `iss` field only selects the password to verify with. A valid signature then proves that it is
    // genuine.
    const { iss: user } = decodeJwt(token)
    if (typeof user !== 'string' || user === '' || !Object.hasOwn(passwords, user) || passwords[user] === '')
      return undefined
    const options = { algorithms: ALGORITHMS, currentDate: new Date(nowMs) }
    const { payload } = await jwtVerify(token, Buffer.from(passwords[user]!), options)
    // Reject a token whose issue time is in the future, as IPFS Cluster does. `jose` would accept it.
    return (payload.iat ?? 0) <= nowMs / 1000 ? user : undefined
  } catch {
    return undefined
  }
}
