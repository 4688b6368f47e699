/**
 * Parses the credentials for Kubo's RPC API. They have the same format as in Kubo's configuration and in
 * `ipfs --api-auth`.
 *
 * @see https://github.com/ipfs/kubo/blob/master/docs/config.md#apiauthorizations
 */

/** The valid formats of a secret, for error messages. The text is worded to follow "it must be". */
export const AUTH_SECRET_FORMS = '"basic:USER:PASSWORD", "basic:BASE64", "bearer:TOKEN", or a token without a colon'

/**
 * Converts a secret to the value of the `Authorization` header. Returns undefined if the secret is empty or has an
 * invalid format.
 */
export function authorizationOf(secret: string): string | undefined {
  const [, type = 'bearer', value = ''] = /^(?:([^:]*):)?(.*)$/s.exec(secret)!
  if (type === 'basic' && value.includes(':')) return `Basic ${Buffer.from(value).toString('base64')}`
  if (!/^[!-~](?:[ -~]*[!-~])?$/.test(value)) return undefined
  return type === 'basic' ? `Basic ${value}` : type === 'bearer' ? `Bearer ${value}` : undefined
}
