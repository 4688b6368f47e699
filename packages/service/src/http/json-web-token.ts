/**
 * JSON Web Tokens as IPFS Cluster makes them: `POST /token` returns one for the calling user, signed with the password of the user. They are valid
 * until the password changes, and on every peer that has the same password.
 *
 * @see https://www.rfc-editor.org/rfc/rfc7519
 */

import { createHmac, timingSafeEqual } from 'node:crypto'
import { UnauthorizedError } from '@quorate/client/api'

const HASHES: Readonly<Record<string, string>> = { HS256: 'sha256', HS384: 'sha384', HS512: 'sha512' }

const encode = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url')
const sign = (hash: string, password: string, text: string): Buffer => createHmac(hash, password).update(text).digest()

/**
 * The answer to `POST /token`.
 *
 * @param user - who has sent the request; undefined if this is no user of `basic_auth_credentials`
 * @param passwords - by user
 * @throws {UnauthorizedError} without a user
 */
export function userToken(
  user: string | undefined,
  passwords: Readonly<Record<string, string>> | undefined = {}
): { readonly token: string } {
  if (user === undefined)
    throw new UnauthorizedError('unauthorized: only a user of basic_auth_credentials can get this kind of token')
  return { token: createJwt(user, passwords[user] ?? '') }
}

function createJwt(user: string, password: string): string {
  const text = `${encode({ alg: 'HS256', typ: 'JWT' })}.${encode({ iss: user })}`
  return `${text}.${sign('sha256', password, text).toString('base64url')}`
}

/** @returns the user for whom the token was made; undefined if it is invalid */
export function verifyJwt(
  token: string,
  passwords: Readonly<Record<string, string>>,
  nowMs: number
): string | undefined {
  const [head = '', body = '', signature = '', ...more] = token.split('.')
  const algorithm = String(decode(head).alg)
  const hash = Object.hasOwn(HASHES, algorithm) ? HASHES[algorithm] : undefined
  const { iss, exp, nbf, iat } = decode(body)
  if (hash === undefined || more.length > 0 || typeof iss !== 'string' || !Object.hasOwn(passwords, iss))
    return undefined
  const password = passwords[iss]!
  if (iss === '' || password === '') return undefined
  const expected = sign(hash, password, `${head}.${body}`)
  const given = Buffer.from(signature, 'base64url')
  if (given.length !== expected.length || !timingSafeEqual(given, expected)) return undefined
  const nowSeconds = nowMs / 1000
  const isTime = (value: unknown, test: (seconds: number) => boolean): boolean =>
    value === undefined || (typeof value === 'number' && test(value))
  const isCurrent =
    isTime(exp, (seconds) => nowSeconds < seconds) &&
    isTime(nbf, (seconds) => nowSeconds >= seconds) &&
    isTime(iat, (seconds) => nowSeconds >= seconds)
  return isCurrent ? iss : undefined
}

function decode(part: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(Buffer.from(part, 'base64url').toString())
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
  } catch {
    return {}
  }
}
