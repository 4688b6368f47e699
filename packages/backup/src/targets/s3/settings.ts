/** Determines the URL of a bucket and its fixed access keys, using only the options and the environment variables. */

import { isIP } from 'node:net'
import type { FoundCredentials } from '../../aws/local-credentials.ts'
import { type BucketLocation, parseEndpoint } from '../location.ts'
import type { TargetOptions } from '../options.ts'
import { TargetError } from '../target-error.ts'

export interface Settings {
  /** The fixed access keys. Undefined if none are given, in which case `credentials.ts` tries the other sources. */
  readonly keys: FoundCredentials | undefined
  /** The configured region. Undefined if the user has not specified one. */
  readonly region: string | undefined
  /** Returns the URL of the bucket, without a trailing slash. */
  bucketUrl(region: string): string
}

export const isRegion = (text: string): boolean => /^[\w-]{1,64}$/.test(text)

/**
 * Returns the first value that is not blank, trimmed. Trimming matters because an environment file with Windows line
 * endings leaves a carriage return at the end of each value.
 */
export const firstOf = (...texts: (string | undefined)[]): string | undefined =>
  texts.map((text) => text?.trim()).find(Boolean)

/**
 * Combines the bucket's location, the options and the environment variables into the settings.
 *
 * @throws {TargetError} `invalid` if a setting is invalid or the access keys are incomplete
 */
export function readSettings({ name, bucket, endpoint: named }: BucketLocation, options: TargetOptions): Settings {
  const { env = {}, addressing = '' } = options
  const region = firstOf(options.region, env.AWS_REGION, env.AWS_DEFAULT_REGION)
  if (region !== undefined && !isRegion(region)) {
    throw new TargetError('invalid', `the S3 region must be a name such as eu-west-1, not ${JSON.stringify(region)}`)
  }
  if (!['', 'path', 'virtual'].includes(addressing)) {
    throw new TargetError('invalid', `the S3 addressing must be path or virtual, not ${JSON.stringify(addressing)}`)
  }
  const text = firstOf(options.endpoint, ...(named ? [] : [env.AWS_ENDPOINT_URL_S3, env.AWS_ENDPOINT_URL]))
  const endpoint = text === undefined ? named : parseEndpoint(text)
  if (named !== undefined && named.origin !== endpoint?.origin) {
    throw new TargetError(
      'invalid',
      `the target ${name} names its service, and the endpoint names another: ${endpoint?.origin}`
    )
  }
  if (addressing === 'virtual' && isIP(endpoint?.hostname.replace(/^\[|\]$/g, '') ?? '') !== 0) {
    throw new TargetError('invalid', `virtual addressing needs a host name, not ${endpoint?.hostname}`)
  }
  return {
    keys: readKeys(name, options),
    region,
    bucketUrl: (current) => {
      const isRegional = endpoint === undefined || endpoint.host === 's3.amazonaws.com'
      const url = isRegional
        ? new URL(`https://s3.${current}.amazonaws.com${current.startsWith('cn-') ? '.cn' : ''}`)
        : endpoint
      // Amazon's TLS certificates do not cover a host name whose bucket part contains dots, so such a bucket goes in
      // the path.
      const prefersHost = /\.amazonaws\.com(?:\.cn)?$/.test(url.host) && /^[a-z\d-]+$/.test(bucket)
      const path = url.pathname.replace(/\/+$/, '')
      return addressing === 'virtual' || (addressing === '' && prefersHost)
        ? `${url.protocol}//${bucket}.${url.host}${path}`
        : `${url.origin}${path}/${bucket}`
    }
  }
}

function readKeys(name: string, { env: given, ...options }: TargetOptions): FoundCredentials | undefined {
  const env = given ?? {}
  const accessKeyId = firstOf(options.accessKeyId, env.AWS_ACCESS_KEY_ID)
  const secretAccessKey = firstOf(options.secretAccessKey, env.AWS_SECRET_ACCESS_KEY)
  // The session token in the environment belongs to the access key in the environment, so do not combine it with a key
  // from the options.
  const sessionToken = options.accessKeyId ? undefined : firstOf(env.AWS_SESSION_TOKEN)
  // Fall back to the machine's profile or role only if the caller has passed an environment.
  if (accessKeyId === undefined && secretAccessKey === undefined && given !== undefined) return undefined
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    throw new TargetError('invalid', `${name} needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`)
  }
  return checkKeys(name, { accessKeyId, secretAccessKey, sessionToken, origin: 'the access key' })
}

/** Rejects keys that are not valid in an HTTP header. The built-in error for an invalid header would quote the key. */
export function checkKeys(name: string, keys: FoundCredentials): FoundCredentials {
  if (/[^\x21-\x7e]/.test(keys.accessKeyId + (keys.sessionToken ?? ''))) {
    throw new TargetError(
      'invalid',
      `the access key ID or the session token for ${name} contains a space or a character that is not ASCII`
    )
  }
  return keys
}
