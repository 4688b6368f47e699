/**
 * Finds the credentials, the region and the endpoint for `provider=aws`. Like the AWS tools, it tries these places in
 * order: the `retry_join` entry, environment variables, the shared AWS files, and the metadata services. Nothing is
 * cached between attempts, so renewed credentials take effect immediately. Called by `aws-instances.ts`.
 */

import {
  type AwsContext,
  type FoundCredentials,
  indirectKey,
  keysInProfile,
  keysInVariables,
  ownRegion,
  profileName,
  readProfile,
  roleCredentials
} from '@quorate/backup/aws'
import { endpointUrl, errorMessage } from '@quorate/base'
import { type AwsLookup, type Environment, isRegion } from '@quorate/config'

export async function findCredentials(lookup: AwsLookup, context: AwsContext): Promise<FoundCredentials> {
  if (lookup.credentials !== undefined) return { ...lookup.credentials, origin: 'access_key_id' }
  const { env } = context
  const inVariables = keysInVariables(env)
  if (inVariables !== undefined) return inVariables

  const profile = await readProfile(env)
  const origin = `the profile ${profileName(env)}`
  const indirect = indirectKey(profile)
  if (indirect !== undefined)
    throw new Error(`${origin} has ${indirect}, which is not built in. Use exec= with the program aws`)
  const inProfile = keysInProfile(profile, origin)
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
