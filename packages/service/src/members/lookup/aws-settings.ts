/**
 * Finds the credentials, the region and the endpoint for `provider=aws`, in the order in which the tools of AWS do: the entry, variables, the shared
 * files, and the metadata services. Nothing is kept between two attempts, so renewed credentials are used at once. Called by `aws-instances.ts`.
 */

import { homedir } from 'node:os'
import { join } from 'node:path'
import { errorMessage } from '@quorate/base'
import { type AwsCredentials, type AwsLookup, endpointUrl, isRegion } from '../../config/addresses/join-lookup.ts'
import type { Environment } from '../../config/environment.ts'
import { readTextFile } from '../../config/files/text-file.ts'
import { ownRegion, roleCredentials } from './aws-metadata.ts'
import type { AwsContext } from './aws-request.ts'

/** Keys of a profile whose credentials only the tools of AWS can get. */
const INDIRECT_KEYS = ['role_arn', 'credential_process', 'sso_session', 'sso_start_url']

export interface FoundCredentials extends AwsCredentials {
  /** Where they were found, for messages. */
  readonly origin: string
}

export async function findCredentials(lookup: AwsLookup, context: AwsContext): Promise<FoundCredentials> {
  if (lookup.credentials !== undefined) return { ...lookup.credentials, origin: 'access_key_id' }
  const { env } = context
  const inVariables = complete(
    'AWS_ACCESS_KEY_ID',
    env.AWS_ACCESS_KEY_ID || env.AWS_ACCESS_KEY,
    env.AWS_SECRET_ACCESS_KEY || env.AWS_SECRET_KEY,
    env.AWS_SESSION_TOKEN
  )
  if (inVariables !== undefined) return inVariables

  const profile = await readProfile(env)
  const origin = `the profile ${profileName(env)}`
  const indirect = INDIRECT_KEYS.find((key) => profile.has(key))
  if (indirect !== undefined)
    throw new Error(`${origin} has ${indirect}, which is not built in. Use exec= with the program aws`)
  const keys = ['aws_access_key_id', 'aws_secret_access_key', 'aws_session_token'].map((key) => profile.get(key))
  const inProfile = complete(origin, ...keys)
  if (inProfile !== undefined) return inProfile
  try {
    return { ...(await roleCredentials(context)), origin: 'the IAM role' }
  } catch (error) {
    context.signal.throwIfAborted()
    throw new Error(
      `there are no credentials in access_key_id, AWS_ACCESS_KEY_ID or ${origin}, and ${errorMessage(error)}`
    )
  }
}

function complete(origin: string, ...values: (string | undefined)[]): FoundCredentials | undefined {
  const [accessKeyId, secretAccessKey, sessionToken] = values.map((value) => value?.trim() || undefined)
  if (accessKeyId === undefined || secretAccessKey === undefined) return undefined
  return { accessKeyId, secretAccessKey, sessionToken, origin }
}

export async function findRegion(lookup: AwsLookup, context: AwsContext): Promise<string> {
  const { env, signal } = context
  const region =
    lookup.region ||
    env.AWS_REGION?.trim() ||
    env.AWS_DEFAULT_REGION?.trim() ||
    (await readProfile(env)).get('region') ||
    (await ownRegion(context).catch((error: unknown) => {
      signal.throwIfAborted()
      throw new Error(`neither region= nor AWS_REGION is set, and ${errorMessage(error)}`)
    }))
  if (!isRegion(region)) throw new Error(`${JSON.stringify(region.slice(0, 64))} is not a region such as eu-west-1`)
  return region
}

export function ec2Url(lookup: Pick<AwsLookup, 'endpoint'>, region: string, env: Environment): string {
  if (lookup.endpoint !== undefined) return lookup.endpoint
  const variable = ['AWS_ENDPOINT_URL_EC2', 'AWS_ENDPOINT_URL'].find((name) => env[name])
  if (variable !== undefined) return endpointUrl(env[variable] ?? '', variable)
  return `https://ec2.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}/`
}

const profileName = (env: Environment): string => env.AWS_PROFILE || env.AWS_DEFAULT_PROFILE || 'default'

/** The keys of the profile in both shared files. Those in `credentials` win. */
async function readProfile(env: Environment): Promise<ReadonlyMap<string, string>> {
  const name = profileName(env)
  const inHome = (file: string): string => join(env.HOME || homedir(), '.aws', file)
  const config = await readSharedFile(env.AWS_CONFIG_FILE || inHome('config'))
  const credentials = await readSharedFile(env.AWS_SHARED_CREDENTIALS_FILE || inHome('credentials'))
  return new Map([...section(config, name), ...section(config, `profile ${name}`), ...section(credentials, name)])
}

/** A service often runs without access to a home folder, and then uses its role. So a file that cannot be read counts as empty. */
const readSharedFile = (path: string): Promise<string> => readTextFile(path).catch(() => '')

/** The keys of one section of an INI file. */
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
