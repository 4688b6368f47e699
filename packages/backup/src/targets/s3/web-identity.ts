/**
 * Exchanges a web identity token, such as that of a Kubernetes service account, for the credentials of a role.
 *
 * @see https://docs.aws.amazon.com/STS/latest/APIReference/API_AssumeRoleWithWebIdentity.html
 */

import { endpointUrl, errorMessage } from '@quorate/base'
import { type AwsCredentials, readNamedFile } from '../../aws/local-credentials.ts'
import type { TargetOptions } from '../options.ts'
import { TargetError } from '../target-error.ts'
import { Connections, TunnelError } from './connections.ts'
import { exchange } from './exchange.ts'
import { errorCodeOf } from './failures.ts'
import { proxyFor } from './proxy.ts'
import { firstOf, isRegion } from './settings.ts'
import { documentOf, textOf } from './xml.ts'

const SILENCE_MS = 15_000
const MAX_ANSWER_BYTES = 1 << 20

/** Explanations for the error codes of STS. The message that STS sends is not shown, because it may quote the token. */
const CAUSES: Readonly<Record<string, string>> = {
  AccessDenied: 'the role in AWS_ROLE_ARN does not exist, or its trust policy does not permit this identity',
  ExpiredTokenException: 'the token in AWS_WEB_IDENTITY_TOKEN_FILE has expired',
  InvalidIdentityToken:
    'the token in AWS_WEB_IDENTITY_TOKEN_FILE is invalid, or its issuer or audience is not registered',
  IDPCommunicationError: 'it cannot reach the issuer of the token',
  RegionDisabledException: 'it is not activated in this region',
  ValidationError: 'AWS_ROLE_ARN, AWS_ROLE_SESSION_NAME or the token is malformed'
}

export function stsUrl({ env = {}, region: ofBucket }: TargetOptions): URL {
  const variable = ['AWS_ENDPOINT_URL_STS', 'AWS_ENDPOINT_URL'].find((name) => firstOf(env[name]))
  if (variable !== undefined) return new URL(endpointUrl(firstOf(env[variable]) ?? '', variable))
  const region = firstOf(env.AWS_REGION, env.AWS_DEFAULT_REGION, ofBucket) ?? 'us-east-1'
  if (!isRegion(region)) throw new Error(`${JSON.stringify(region)} is not a region such as eu-west-1`)
  return new URL(`https://sts.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}/`)
}

/**
 * Exchanges the token for credentials at STS. The token file is read on every call, because Kubernetes rotates the
 * token.
 */
export async function webIdentityCredentials(options: TargetOptions, signal: AbortSignal): Promise<AwsCredentials> {
  const { env = {} } = options
  const role = firstOf(env.AWS_ROLE_ARN)
  if (role === undefined) throw new Error('AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not')
  const token = await readNamedFile(env, 'AWS_WEB_IDENTITY_TOKEN_FILE')
  if (!token) throw new Error('the file that AWS_WEB_IDENTITY_TOKEN_FILE names is empty')
  const query = new URLSearchParams({
    Action: 'AssumeRoleWithWebIdentity',
    Version: '2011-06-15',
    RoleArn: role,
    RoleSessionName: firstOf(env.AWS_ROLE_SESSION_NAME) ?? `quorate-${Date.now()}`,
    WebIdentityToken: token
  })
  const url = stsUrl(options)
  const proxy = proxyFor(url, env)
  const service = `STS at ${url.host}${proxy === undefined ? '' : ` behind ${proxy.name}`}`
  using connections = new Connections()
  const answer = await exchange({
    method: 'POST',
    url,
    headers: { 'content-type': 'application/x-www-form-urlencoded' },
    body: Buffer.from(query.toString()),
    connections,
    proxy,
    silenceMs: SILENCE_MS,
    maxAnswerBytes: MAX_ANSWER_BYTES,
    signal
  }).catch((error: unknown) => {
    const detail = error instanceof TunnelError ? ` (${error.status ?? errorMessage(error.cause)})` : ''
    throw new TargetError('unavailable', `cannot ask ${service}: ${errorMessage(error)}${detail}`)
  })
  if (answer.status !== 200) {
    const code = /^\w{1,64}$/.exec(errorCodeOf(answer))?.[0] ?? ''
    const isTemporary =
      answer.status >= 500 || answer.status === 429 || /^(?:Throttling|IDPCommunicationError)/.test(code)
    const cause = Object.hasOwn(CAUSES, code) ? `: ${CAUSES[code]}` : ''
    throw new TargetError(
      isTemporary ? 'unavailable' : 'denied',
      `${service} answered ${`${answer.status} ${code}`.trim()}${cause}`
    )
  }
  const xml = documentOf(answer.body)
  const field = (name: string): string => textOf(xml, name).trim()
  const credentials = {
    accessKeyId: field('AccessKeyId'),
    secretAccessKey: field('SecretAccessKey'),
    sessionToken: field('SessionToken')
  }
  if (Object.values(credentials).includes(''))
    throw new TargetError('failed', `the answer of ${service} has no credentials`)
  return { ...credentials, expiresAtMs: Date.parse(field('Expiration')) || undefined }
}
