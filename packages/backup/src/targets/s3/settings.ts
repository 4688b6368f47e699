/** The address of a bucket, and its fixed keys. They come only from the options and the environment. */

import { isIP } from 'node:net'
import type { FoundCredentials } from '../../aws/local-credentials.ts'
import { type BucketLocation, parseEndpoint } from '../location.ts'
import type { TargetOptions } from '../options.ts'
import { TargetError } from '../target-error.ts'

export interface Settings {
  /** Undefined if there are none, so that `credentials.ts` must look further. */
  readonly keys: FoundCredentials | undefined
  /** Undefined if the user has named none. */
  readonly region: string | undefined
  /** The URL of the bucket, without a final slash. */
  bucketUrl(region: string): string
}

export const isRegion = (text: string): boolean => /^[\w-]{1,64}$/.test(text)

/** A file of variables with Windows line breaks leaves a carriage return at the end. */
export const firstOf = (...texts: (string | undefined)[]): string | undefined =>
  texts.map((text) => text?.trim()).find(Boolean)

/** @throws {TargetError} */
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
      // Amazon's certificates do not cover a bucket with dots.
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
  // A token belongs to the key beside it.
  const sessionToken = options.accessKeyId ? undefined : firstOf(env.AWS_SESSION_TOKEN)
  // A caller that passes no environment does not get the role of the machine.
  if (accessKeyId === undefined && secretAccessKey === undefined && given !== undefined) return undefined
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    throw new TargetError('invalid', `${name} needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`)
  }
  return checkKeys(name, { accessKeyId, secretAccessKey, sessionToken, origin: 'the access key' })
}

/** The error of an invalid header would repeat it. */
export function checkKeys(name: string, keys: FoundCredentials): FoundCredentials {
  if (/[^\x21-\x7e]/.test(keys.accessKeyId + (keys.sessionToken ?? ''))) {
    throw new TargetError(
      'invalid',
      `the access key ID or the session token for ${name} contains a space or a character that is not ASCII`
    )
  }
  return keys
}
