/**
 * The credentials for Kubo's RPC API, written as in its configuration and in `ipfs --api-auth`.
 *
 * @see https://github.com/ipfs/kubo/blob/master/docs/config.md#apiauthorizations
 */

/** The forms of a secret, worded to follow "it must be". */
export const AUTH_SECRET_FORMS = '"basic:USER:PASSWORD", "basic:BASE64", "bearer:TOKEN", or a token without a colon'

/** Returns the value of the header `Authorization`. Undefined if the secret is empty, or has none of the forms. */
export function authorizationOf(secret: string): string | undefined {
  const [, type = 'bearer', value = ''] = /^(?:([^:]*):)?(.*)$/s.exec(secret)!
  if (type === 'basic' && value.includes(':')) return `Basic ${Buffer.from(value).toString('base64')}`
  if (!/^[!-~](?:[ -~]*[!-~])?$/.test(value)) return undefined
  return type === 'basic' ? `Basic ${value}` : type === 'bearer' ? `Bearer ${value}` : undefined
}
