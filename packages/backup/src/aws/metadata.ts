/**
 * Gets credentials and the region from the AWS metadata services: the container metadata service (ECS, EKS Pod
 * Identity) and version 2 of the instance metadata service (IMDSv2).
 *
 * The AWS SDK's providers would change what the manual describes. Its instance provider either falls back to version 1
 * or hides why version 2 failed. Its container provider refuses most hosts in an `http://` address. Neither provider
 * can be aborted, and finding the region would still need the requests in this file.
 */

import { endpointUrl, orUndefined, pauseOrThrow } from '@quorate/base'
import { type AwsCredentials, readNamedFile } from './local-credentials.ts'
import { type AwsContext, type AwsRequest, awsRequest, type Environment } from './request.ts'

/**
 * The timeout is short because the metadata services run on the same machine. Outside AWS, nothing answers at their
 * addresses.
 */
const TIMEOUT_MS = 3_000
/** The services answer with 429 or 5xx for a moment if they are asked often. */
const MAX_RETRIES = 4
const FIRST_PAUSE_MS = 100
const CONTAINER = 'the container metadata service'
const INSTANCE = 'the instance metadata service'
const ROLES_PATH = 'meta-data/iam/security-credentials/'

/**
 * Returns the URL that serves the container's credentials, or undefined if the process is not in a container with a
 * role. The variable with the full URL takes precedence, so that it can override the fixed host.
 */
export function containerCredentialsUrl(env: Environment): string | undefined {
  const { AWS_CONTAINER_CREDENTIALS_FULL_URI: full, AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: path } = env
  if (full) return endpointUrl(full, 'AWS_CONTAINER_CREDENTIALS_FULL_URI')
  return path ? `http://169.254.170.2/${path.replace(/^\//, '')}` : undefined
}

export function instanceMetadataUrl(env: Environment): string {
  const { AWS_EC2_METADATA_SERVICE_ENDPOINT: endpoint, AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE: mode } = env
  if (endpoint) return endpointUrl(endpoint, 'AWS_EC2_METADATA_SERVICE_ENDPOINT').replace(/\/$/, '')
  return mode?.toLowerCase() === 'ipv6' ? 'http://[fd00:ec2::254]' : 'http://169.254.169.254'
}

/** Fetches the credentials of the container's IAM role or, if there is no such role, of the EC2 instance's role. */
export async function roleCredentials(context: AwsContext): Promise<AwsCredentials> {
  const url = containerCredentialsUrl(context.env)
  let text: string
  if (url === undefined) {
    const read = await instanceReader(context)
    const [role = ''] = (await read(ROLES_PATH, 'the instance has no IAM role')).trim().split('\n')
    text = await read(`${ROLES_PATH}${encodeURI(role.trim())}`)
  } else {
    const { env } = context
    const token =
      (await readNamedFile(env, 'AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE')) ?? env.AWS_CONTAINER_AUTHORIZATION_TOKEN
    text = await ask({ name: CONTAINER, url, headers: token ? { authorization: token } : {} }, context)
  }
  const answer = parseAnswer(text, url === undefined ? INSTANCE : CONTAINER, 'AccessKeyId', 'SecretAccessKey')
  return {
    accessKeyId: answer.AccessKeyId,
    secretAccessKey: answer.SecretAccessKey,
    sessionToken: answer.Token || undefined,
    expiresAtMs: Date.parse(answer.Expiration ?? '') || undefined
  }
}

/** Fetches the AWS region in which this ECS container runs or, outside ECS, the region of this EC2 instance. */
export async function ownRegion(context: AwsContext): Promise<string> {
  const container = context.env.ECS_CONTAINER_METADATA_URI_V4
  if (container) {
    const url = `${endpointUrl(container, 'ECS_CONTAINER_METADATA_URI_V4').replace(/\/$/, '')}/task`
    const task = parseAnswer(await ask({ name: CONTAINER, url }, context), CONTAINER, 'TaskARN')
    return task.TaskARN.split(':')[3] ?? ''
  }
  const read = await instanceReader(context)
  return parseAnswer(await read('dynamic/instance-identity/document'), INSTANCE, 'region').region
}

/**
 * Opens a session with the instance metadata service.
 *
 * @returns a function that reads a path below `/latest/`
 */
async function instanceReader(context: AwsContext): Promise<(path: string, ifMissing?: string) => Promise<string>> {
  if (context.env.AWS_EC2_METADATA_DISABLED?.toLowerCase() === 'true')
    throw new Error(`AWS_EC2_METADATA_DISABLED turns ${INSTANCE} off`)
  const base = `${instanceMetadataUrl(context.env)}/latest`
  const lifetime = { 'x-aws-ec2-metadata-token-ttl-seconds': '60' }
  const token = await ask({ name: INSTANCE, url: `${base}/api/token`, method: 'PUT', headers: lifetime }, context)
  const headers = { 'x-aws-ec2-metadata-token': token.trim() }
  return (path, ifMissing) => ask({ name: INSTANCE, url: `${base}/${path}`, headers }, context, ifMissing)
}

async function ask(request: Omit<AwsRequest, 'timeoutMs'>, context: AwsContext, ifMissing?: string): Promise<string> {
  for (let attempt = 0; ; attempt++) {
    const { status, text } = await awsRequest({ ...request, timeoutMs: TIMEOUT_MS }, context)
    if (status === 200) return text
    if ((status < 500 && status !== 429) || attempt === MAX_RETRIES)
      throw new Error((status === 404 ? ifMissing : undefined) ?? `${request.name} answered with status ${status}`)
    await pauseOrThrow(FIRST_PAUSE_MS * 2 ** attempt, context.signal)
  }
}

/**
 * Parses the JSON response of a metadata service. The JSON parser's error is discarded, because it would quote the
 * response, which may contain secrets.
 *
 * @returns the fields whose values are strings
 */
function parseAnswer<Key extends string>(
  text: string,
  service: string,
  ...required: Key[]
): Record<Key, string> & Environment {
  const entries = orUndefined(() => Object.entries(JSON.parse(text) as object)) ?? []
  const fields: Environment = Object.fromEntries(entries.filter(([, value]) => typeof value === 'string'))
  if (required.some((key) => !fields[key]))
    throw new Error(`the answer of ${service} does not have the expected fields`)
  return fields as Record<Key, string>
}
