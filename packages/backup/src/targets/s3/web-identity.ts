/**
 * Exchanges a web identity token, such as that of a Kubernetes service account, for the credentials of a role. The AWS
 * SDK does the exchange, so `credentials.ts` loads this file only if there is such a token.
 */

import { fromWebToken } from '@aws-sdk/credential-provider-web-identity'
import { endpointUrl, errorMessage, untilAborted } from '@quorate/base'
import { type AwsCredentials, readNamedFile } from '../../aws/local-credentials.ts'
import type { TargetOptions } from '../options.ts'
import { TargetError } from '../target-error.ts'
import { Connections } from './connections.ts'
import { proxyFor } from './proxy.ts'
import { firstOf, isRegion } from './settings.ts'

const TIMEOUT_MS = 15_000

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
  const url = stsUrl(options)
  const proxy = proxyFor(url, env)
  using connections = new Connections()
  const agent = connections.agentFor(url, proxy)
  const provider = fromWebToken({
    roleArn: role,
    roleSessionName: firstOf(env.AWS_ROLE_SESSION_NAME) ?? `quorate-${Date.now()}`,
    webIdentityToken: token,
    clientConfig: {
      endpoint: url.href,
      // The request is not signed, so the region has no effect. The other settings keep the SDK from deriving its own
      // from the machine: it would refuse the endpoint, or ask the instance metadata service.
      region: 'us-east-1',
      defaultsMode: 'standard',
      useFipsEndpoint: false,
      useDualstackEndpoint: false,
      // The bucket's request is retried as a whole.
      maxAttempts: 1,
      requestHandler: { httpAgent: agent, httpsAgent: agent }
    }
  })
  const service = `STS at ${url.host}${proxy === undefined ? '' : ` behind ${proxy.name}`}`
  const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)])
  const found = await untilAborted(provider(), limited).catch((error: SdkError) => {
    throw explain(error, service)
  })
  const { accessKeyId, secretAccessKey, sessionToken, expiration } = found
  return { accessKeyId, secretAccessKey, sessionToken, expiresAtMs: expiration?.getTime() }
}

interface SdkError extends Error {
  readonly Code?: string
  readonly $metadata?: { readonly httpStatusCode?: number }
}

function explain(error: SdkError, service: string): TargetError {
  const status = error.$metadata?.httpStatusCode
  if (status === undefined) return new TargetError('unavailable', `cannot ask ${service}: ${errorMessage(error)}`)
  if (status === 200) return new TargetError('failed', `the answer of ${service} has no credentials`)
  const code = /^\w{1,64}$/.exec(error.Code ?? '')?.[0] ?? ''
  const isTemporary = status >= 500 || status === 429 || /^(?:Throttling|IDPCommunicationError)/.test(code)
  const cause = Object.hasOwn(CAUSES, code) ? `: ${CAUSES[code]}` : ''
  return new TargetError(
    isTemporary ? 'unavailable' : 'denied',
    `${service} answered ${`${status} ${code}`.trim()}${cause}`
  )
}
