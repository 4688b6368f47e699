/**
 * Turns a failed S3 request into an error code and a message that explains the cause and the remedy.
 *
 * @see https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html
 */

import { errorMessage } from '@quorate/base'
import type { Xml } from '@quorate/base/xml'
import type { TargetErrorCode } from '../target-error.ts'
import { TunnelError } from './connections.ts'
import type { Answer } from './exchange.ts'
import type { ProxyServer } from './proxy.ts'
import { isRegion } from './settings.ts'
import { documentOf, textOf } from './xml.ts'

export type Failure = readonly [code: TargetErrorCode, reason: string]

/** S3 rejects a signature whose timestamp differs from its own clock by more than this. */
const MAX_SKEW_MS = 15 * 60_000

const xmlOf = ({ body }: Answer): Xml | undefined => documentOf(body.subarray(0, 64 * 1024))

export const errorCodeOf = (answer: Answer): string => textOf(xmlOf(answer), 'Code')

export const hasExpired = (answer: Answer): boolean =>
  /^(?:ExpiredToken|TokenRefreshRequired)$/.test(errorCodeOf(answer))

/**
 * Returns the bucket's actual region if the request was rejected for using the wrong region. Otherwise returns
 * undefined.
 */
export function otherRegion(answer: Answer, used: string): string | undefined {
  if (![301, 307, 400].includes(answer.status)) return undefined
  const named = errorCodeOf(answer) === 'AuthorizationHeaderMalformed' ? textOf(xmlOf(answer), 'Region') : ''
  const region = String(answer.headers['x-amz-bucket-region'] ?? named)
  return isRegion(region) && region !== used ? region : undefined
}

/**
 * True if a response has status 200 but its body is an error document. S3 may send the status before it knows that the
 * request fails. A stored file that merely looks like an error is recognised by its ETag.
 */
export const isLateError = ({ status, headers, body }: Answer): boolean =>
  status === 200 &&
  headers.etag === undefined &&
  /^\s*(?:<\?xml[^>]*>\s*)?<Error[\s>]/.test(body.toString('utf8', 0, 4096))

/**
 * True if a PUT may have been rejected because of its checksum algorithm. The test is broad, because S3 services report
 * this in many different ways.
 */
export const mayRefuseChecksum = (answer: Answer): boolean =>
  answer.status === 400 || answer.status === 501 || errorCodeOf(answer) === 'SignatureDoesNotMatch'

/** S3 error codes that are worth a retry. The last three mean that the request body was altered in transit. */
const TEMPORARY_CODES =
  /^(?:SlowDown|InternalError|ServiceUnavailable|RequestTimeout|OperationAborted|(?:KMS\.)?Throttling\w*|BadDigest|IncompleteBody|XAmzContentSHA256Mismatch)$/

export interface Asked {
  readonly method: string
  readonly region: string
  readonly proxy: ProxyServer | undefined
  /** Describes where the credentials came from. Undefined for fixed access keys. */
  readonly origin: string | undefined
  /** Strings to redact from the server's error message. */
  readonly secrets: readonly string[]
}

/** The information about a request and its response that the functions below use to classify a failure. */
interface Facts extends Asked {
  readonly answer: Answer
  readonly status: number
  readonly code: string
  /** Tests the server's status, error code and message against a pattern. */
  readonly says: (pattern: RegExp) => boolean
}

export function explainAnswer(answer: Answer, asked: Asked): Failure {
  const { status } = answer
  const code = errorCodeOf(answer)
  if (asked.proxy !== undefined && code === '' && status >= 400) return explainProxyStatus(status, asked.proxy)
  const words = [status, code, textOf(xmlOf(answer), 'Message')].filter(Boolean).join(' ')
  const hidden = asked.secrets.reduce((text, secret) => text.replaceAll(secret, '…'), words)
  const said = hidden.replace(/\p{Cc}+/gu, ' ').slice(0, 200)
  // Ignore ARNs when matching, because the name of a bucket or user could contain any of the keywords.
  const says = (pattern: RegExp): boolean => pattern.test(words.replace(/\barn:\S+/g, ''))
  const facts = { ...asked, answer, status, code, says }
  const [kind, reason] = unableServer(facts) ?? wrongPlaceOrTime(facts) ?? refusal(facts)
  return [kind, `${reason} (${said})`]
}

function unableServer({ answer, status, code, says }: Facts): Failure | undefined {
  if (code === 'InvalidObjectState') {
    const xml = xmlOf(answer)
    const tier = /^\w{1,32}$/.exec(textOf(xml, 'AccessTier') || textOf(xml, 'StorageClass'))?.[0]
    const step = 'Ask the S3 service to restore the archived files, wait until it has, and run the command again'
    return ['archived', `the file is in cold storage${tier === undefined ? '' : ` (${tier})`}. ${step}`]
  }
  if (says(/(?:download|bandwidth|transaction).* cap exceeded/i))
    return ['denied', 'the account has reached its cap on downloads or requests. Raise the cap']
  const isThrottled = status === 429 || TEMPORARY_CODES.test(code)
  if (status === 507 || (!isThrottled && says(/quota|storage ?full|cap exceeded|no space left/i)))
    return ['full', 'the bucket is full. Free some space or raise its quota, and run the command again']
  if (isThrottled || status === 408 || (status >= 500 && status !== 501))
    return ['unavailable', 'the S3 server is overloaded or out of service']
  return undefined
}

function wrongPlaceOrTime({ answer, status, code, region: usedRegion }: Facts): Failure | undefined {
  const region = otherRegion(answer, usedRegion)
  if (region !== undefined) return ['invalid', `the bucket is in the region ${region}, not ${usedRegion}`]
  if (code === 'NoSuchBucket') return ['missing', 'the bucket does not exist. Check its name, or create it']
  const skewMs = Math.abs(Date.now() - Date.parse(answer.headers.date ?? ''))
  if (code === 'RequestTimeTooSkewed' || ((status === 400 || status === 403) && skewMs > MAX_SKEW_MS)) {
    const amount = Number.isNaN(skewMs) ? '' : ` by ${Math.round(skewMs / 60_000)} minutes`
    return ['denied', `the clocks of this machine and of the S3 server differ${amount}. Correct the clock`]
  }
  return undefined
}

function refusal({ answer, method, status, code, origin, says }: Facts): Failure {
  if (hasExpired(answer) && origin !== undefined)
    return ['denied', `the credentials of ${origin} have expired, and there are no newer ones`]
  if (hasExpired(answer))
    return ['denied', 'the session token has expired. Get new credentials, and run the command again']
  if (says(/\bkms\b/i))
    return ['denied', "the bucket's KMS key cannot be used. Check that it is enabled, and the rights for it"]
  if (method !== 'GET' && status !== 400 && says(/object ?lock|retention|\bWORM\b|immutable/i))
    return ['denied', 'the retention of the bucket forbids it. Only a retention of versions is supported']
  if (status === 401 || status === 403 || /Token/.test(code))
    return [
      'denied',
      origin === undefined
        ? 'the S3 server refuses the credentials. Check the access key, its secret, and its rights for the bucket'
        : `the S3 server refuses the credentials of ${origin}. Check its rights for the bucket`
    ]
  if (status >= 300 && status < 400)
    return ['invalid', 'the server redirects to another address. Check the endpoint and the region']
  if (code === '') return ['failed', 'the answer is not that of an S3 server. Check the endpoint']
  return ['failed', 'the S3 server refuses the request']
}

const NETWORK_CAUSES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'it refuses the connection',
  ECONNRESET: 'it has closed the connection',
  EPIPE: 'it has closed the connection',
  ENOTFOUND: 'its name is unknown'
}

/**
 * Explains an error status that came from the proxy instead of the S3 server. The response text is left out, because it
 * may quote the credentials.
 */
function explainProxyStatus(status: number, { name }: ProxyServer): Failure {
  if (status === 407) return ['denied', `${name} needs another user or password (407)`]
  const step = 'If the server needs no proxy, add its host to NO_PROXY'
  return status >= 500 || status === 408 || status === 429
    ? ['unavailable', `the S3 server is unreachable through ${name} (${status}). ${step}`]
    : ['denied', `the request is refused on its way through ${name} (${status}). ${step}`]
}

/** Explains why a request failed without receiving a complete response. */
export function explainError(error: unknown, url: URL, proxy: ProxyServer | undefined): Failure {
  if (proxy === undefined) return explainConnection(error, `the S3 server ${url.host}`)
  if (error instanceof TunnelError)
    return error.status === undefined
      ? explainConnection(error.cause, proxy.name)
      : explainProxyStatus(error.status, proxy)
  return explainConnection(
    error,
    url.protocol === 'https:' ? `the S3 server ${url.host} behind ${proxy.name}` : proxy.name
  )
}

function explainConnection(error: unknown, host: string): Failure {
  const code = (error as NodeJS.ErrnoException).code ?? ''
  if (code === 'EPROTO' || code === 'ERR_SSL_WRONG_VERSION_NUMBER') {
    return ['invalid', `${host} does not speak HTTPS. If that is intended, begin its address with http://`]
  }
  if (/CERT|UNABLE_TO_VERIFY/.test(code)) {
    const remedy = 'NODE_EXTRA_CA_CERTS can name the file of a private authority'
    return ['denied', `the certificate of ${host} is not trusted: ${errorMessage(error)}. ${remedy}`]
  }
  if (error instanceof RangeError) return ['failed', error.message]
  return ['unavailable', `${host} is unreachable: ${NETWORK_CAUSES[code] ?? errorMessage(error)}`]
}
