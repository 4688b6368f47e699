/**
 * Says why a request to S3 has failed, and what to do.
 *
 * @see https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html
 */

import { errorMessage } from '@quorate/base'
import type { TargetErrorCode } from '../target-error.ts'
import type { Answer } from './exchange.ts'
import { isRegion } from './settings.ts'
import { textOf } from './xml.ts'

export interface Failure {
  readonly code: TargetErrorCode
  readonly reason: string
}

/** S3 refuses a signature whose time is further off. */
const MAX_SKEW_MS = 15 * 60_000

const xmlOf = ({ body }: Answer): string => body.toString('utf8', 0, 64 * 1024)

export const errorCodeOf = (answer: Answer): string => textOf(xmlOf(answer), 'Code')

/** The region of the bucket, if the request was refused because it named another. */
export function otherRegion(answer: Answer, used: string): string | undefined {
  if (![301, 307, 400].includes(answer.status)) return undefined
  const named = errorCodeOf(answer) === 'AuthorizationHeaderMalformed' ? textOf(xmlOf(answer), 'Region') : ''
  const region = String(answer.headers['x-amz-bucket-region'] ?? named)
  return isRegion(region) && region !== used ? region : undefined
}

/** @param secrets - are removed from the server's words */
export function explainAnswer(answer: Answer, usedRegion: string, secrets: readonly string[]): Failure {
  const { status, headers } = answer
  const code = errorCodeOf(answer)
  const words = [status, code, textOf(xmlOf(answer), 'Message')].filter(Boolean).join(' ')
  const hidden = secrets.reduce((text, secret) => text.replaceAll(secret, '…'), words)
  const said = hidden.replace(/\p{Cc}+/gu, ' ').slice(0, 200)
  const failure = (kind: TargetErrorCode, reason: string): Failure => ({ code: kind, reason: `${reason} (${said})` })
  const region = otherRegion(answer, usedRegion)
  const skewMs = Date.now() - Date.parse(headers.date ?? '')
  if (status === 507 || /quota|storage ?full|cap exceeded|no space left/i.test(words)) {
    return failure('full', 'the bucket is full. Free some space or raise its quota, and run the command again')
  }
  if (
    status >= 500 ||
    status === 429 ||
    status === 408 ||
    /^(?:SlowDown|RequestTimeout|OperationAborted)$/.test(code)
  ) {
    return failure('unavailable', 'the S3 server is overloaded or out of service')
  }
  if (region !== undefined) return failure('invalid', `the bucket is in the region ${region}, not ${usedRegion}`)
  if (code === 'NoSuchBucket') return failure('missing', 'the bucket does not exist. Check its name, or create it')
  if (code === 'RequestTimeTooSkewed' || ((status === 400 || status === 403) && Math.abs(skewMs) > MAX_SKEW_MS)) {
    const amount = Number.isNaN(skewMs) ? '' : ` by ${Math.round(Math.abs(skewMs) / 60_000)} minutes`
    return failure('denied', `the clocks of this machine and of the S3 server differ${amount}. Correct the clock`)
  }
  if (status === 401 || status === 403 || /Token/.test(code)) {
    return failure(
      'denied',
      'the S3 server refuses the credentials. Check the access key, its secret, and its rights for the bucket'
    )
  }
  if (status >= 300 && status < 400)
    return failure('invalid', 'the server redirects to another address. Check the endpoint and the region')
  return failure(
    'failed',
    code === '' ? 'the answer is not that of an S3 server. Check the endpoint' : 'the S3 server refuses the request'
  )
}

const NETWORK_CAUSES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'it refuses the connection',
  ECONNRESET: 'it has closed the connection',
  EPIPE: 'it has closed the connection',
  ENOTFOUND: 'its name is unknown'
}

/** For a request without a whole answer. */
export function explainError(error: unknown, { host }: URL): Failure {
  const code = (error as NodeJS.ErrnoException).code ?? ''
  if (code === 'EPROTO' || code === 'ERR_SSL_WRONG_VERSION_NUMBER') {
    return {
      code: 'invalid',
      reason: `${host} does not speak HTTPS. If that is intended, begin the endpoint with http://`
    }
  }
  if (/CERT|UNABLE_TO_VERIFY/.test(code)) {
    const remedy = 'NODE_EXTRA_CA_CERTS can name the file of a private authority'
    return { code: 'denied', reason: `the certificate of ${host} is not trusted: ${errorMessage(error)}. ${remedy}` }
  }
  if (error instanceof RangeError) return { code: 'failed', reason: error.message }
  return {
    code: 'unavailable',
    reason: `the S3 server ${host} is unreachable: ${NETWORK_CAUSES[code] ?? errorMessage(error)}`
  }
}
