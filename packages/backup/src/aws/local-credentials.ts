/**
 * Reads AWS credentials from environment variables and from the shared files in `~/.aws`. The AWS SDK is not used here,
 * because it cannot read a file in UTF-16, and every `s3://` target would have to load it for the profile's endpoint.
 */

import { readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { errorCode, errorMessage } from '@quorate/base'
import { decodeText, InvalidTextError } from '@quorate/client/api'
import type { Environment } from './request.ts'

export interface AwsCredentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly sessionToken: string | undefined
  /** When the credentials expire. Undefined if no expiry time came with them. */
  readonly expiresAtMs?: number | undefined
}

export interface FoundCredentials extends AwsCredentials {
  /** Describes where the credentials were found, for use in messages. */
  readonly origin: string
}

type Profile = ReadonlyMap<string, string>

export const keysInVariables = (env: Environment): FoundCredentials | undefined =>
  complete(
    'AWS_ACCESS_KEY_ID',
    env.AWS_ACCESS_KEY_ID || env.AWS_ACCESS_KEY,
    env.AWS_SECRET_ACCESS_KEY || env.AWS_SECRET_KEY,
    env.AWS_SESSION_TOKEN
  )

export const keysInProfile = (profile: Profile, origin: string): FoundCredentials | undefined =>
  complete(
    origin,
    ...['aws_access_key_id', 'aws_secret_access_key', 'aws_session_token'].map((key) => profile.get(key))
  )

/**
 * Returns the first setting of the profile, such as `role_arn`, that obtains credentials in a way that only the AWS
 * tools support. Returns undefined if the profile has no such setting.
 */
export const indirectKey = (profile: Profile): string | undefined =>
  ['role_arn', 'credential_process', 'sso_session', 'sso_start_url', 'login_session', 'web_identity_token_file'].find(
    (key) => profile.has(key)
  )

function complete(origin: string, ...values: (string | undefined)[]): FoundCredentials | undefined {
  const [accessKeyId, secretAccessKey, sessionToken] = values.map((value) => value?.trim() || undefined)
  if (accessKeyId === undefined || secretAccessKey === undefined) return undefined
  return { accessKeyId, secretAccessKey, sessionToken, origin }
}

const readTextFile = async (path: string): Promise<string> => decodeText(await readFile(path))

/**
 * Reads the file whose path is in the environment variable `variable`, and returns its trimmed text. Returns undefined
 * if the variable is not set.
 */
export async function readNamedFile(env: Environment, variable: string): Promise<string | undefined> {
  const file = env[variable]?.trim()
  if (!file) return undefined
  try {
    return (await readTextFile(file)).trim()
  } catch (error) {
    throw new Error(`cannot read ${file}, which ${variable} names (${errorCode(error) ?? errorMessage(error)})`, {
      cause: error
    })
  }
}

export const profileName = (env: Environment): string => env.AWS_PROFILE || env.AWS_DEFAULT_PROFILE || 'default'

/**
 * Reads the settings of the selected profile from the shared files `config` and `credentials`. If both files have a
 * setting, the value in `credentials` takes precedence.
 */
export async function readProfile(env: Environment): Promise<Profile> {
  const name = profileName(env)
  const inHome = (file: string): string => join(env.HOME || homedir(), '.aws', file)
  const config = await readSharedFile(env.AWS_CONFIG_FILE || inHome('config'))
  const credentials = await readSharedFile(env.AWS_SHARED_CREDENTIALS_FILE || inHome('credentials'))
  return new Map([...section(config, name), ...section(config, `profile ${name}`), ...section(credentials, name)])
}

/**
 * Returns the environment with the profile's `endpoint_url` as `AWS_ENDPOINT_URL`, unless a variable already names the
 * endpoint of the service. The profile's region belongs to that endpoint, so it is added too.
 *
 * @throws {Error} if the profile has a `services` section, which may name other endpoints
 */
export async function withProfileEndpoint(env: Environment, service: 'S3' | 'EC2'): Promise<Environment> {
  const isSet = (name: string): boolean => Boolean(env[name]?.trim())
  if (isSet('AWS_ENDPOINT_URL') || isSet(`AWS_ENDPOINT_URL_${service}`)) return env
  const profile = await readProfile(env)
  const ignores = env.AWS_IGNORE_CONFIGURED_ENDPOINT_URLS || profile.get('ignore_configured_endpoint_urls')
  if (ignores?.trim().toLowerCase() === 'true') return env
  if (profile.has('services'))
    throw new Error(
      `the profile ${profileName(env)} has services, which is not built in. Set AWS_ENDPOINT_URL_${service}`
    )
  const endpoint = profile.get('endpoint_url')
  return endpoint
    ? { ...env, AWS_ENDPOINT_URL: endpoint, AWS_DEFAULT_REGION: env.AWS_DEFAULT_REGION || profile.get('region') }
    : env
}

/**
 * Reads a shared AWS file, and treats a file that cannot be opened as empty. A service often runs without access to a
 * home folder, and then uses its IAM role instead.
 */
const readSharedFile = (path: string): Promise<string> =>
  readTextFile(path).catch((cause: unknown) => {
    if (cause instanceof InvalidTextError) throw new Error(`cannot read ${path}: ${cause.message}`, { cause })
    return ''
  })

/** Returns the key-value pairs in one section of an INI file. */
function section(text: string, name: string): (readonly [string, string])[] {
  const pairs: (readonly [string, string])[] = []
  let isInside = false
  for (const written of text.split(/\r\n?|\n/)) {
    const line = written.replace(/(?:^|\s)[#;].*/, '').trim()
    const at = line.indexOf('=')
    if (line.startsWith('[')) isInside = line.slice(1, -1).trim().replace(/\s+/g, ' ') === name
    else if (isInside && at > 0) pairs.push([line.slice(0, at).trim().toLowerCase(), line.slice(at + 1).trim()])
  }
  return pairs
}
