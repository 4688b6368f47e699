/**
 * Turns errors into HTTP answers, with the status and code of `client/src/api/error-codes.ts` and a body in the format of IPFS Cluster.
 */

import { errorMessage } from '@quorate/base'
import {
  ApiError,
  type ErrorCode,
  errorCodeHeader,
  errorCodes,
  errorReasonHeader,
  hideTokenSecrets
} from '@quorate/client/api'

export interface ErrorResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  /** `{"code": …, "message": …}` and a newline. */
  readonly body: string
  readonly code: ErrorCode
}

/** API codes for errors of other modules, by the name of the error. */
const codeByName: Readonly<Record<string, ErrorCode>> = {
  IpfsRequestError: 'ipfs-error',
  IpfsUnavailableError: 'ipfs-unavailable',
  IpfsTimeoutError: 'ipfs-timeout',
  NotEnoughAllocationsError: 'not-enough-allocations',
  RpcUnreachableError: 'peer-unreachable',
  RpcTimeoutError: 'peer-unreachable',
  UploadError: 'bad-request'
}

/** API codes for the codes of `AddError` and `IpfsRequestError` that are caused by the request. */
const codeByReason: Readonly<Record<string, ErrorCode>> = {
  'invalid-parameter': 'bad-request',
  'invalid-content': 'bad-request',
  'unacceptable-content': 'bad-request',
  unsupported: 'bad-request',
  denied: 'content-denied',
  'not-found': 'content-not-found'
}

const isCode = (code: unknown): code is ErrorCode => typeof code === 'string' && Object.hasOwn(errorCodes, code)

/** The API code of an error, from its `code` or `name`. Also works for errors that another peer has sent. */
export function codeOf(error: unknown): ErrorCode {
  if (error instanceof ApiError) return error.code
  if (!(error instanceof Error)) return 'internal'
  const { code, remoteName } = error as Error & { code?: unknown; remoteName?: unknown }
  if (isCode(code)) return code
  if ((error.name === 'AddError' || error.name === 'IpfsRequestError') && Object.hasOwn(codeByReason, String(code)))
    return codeByReason[String(code)]!
  return codeByName[typeof remoteName === 'string' ? remoteName : error.name] ?? 'internal'
}

/** The headers, or the trailers after a stream, from which a program learns what kind of error it is. */
export const errorFields = (error: unknown): Record<string, string> => ({
  [errorCodeHeader]: codeOf(error),
  ...(error instanceof ApiError && error.reason !== undefined && { [errorReasonHeader]: error.reason })
})

/** @param error - any error that a route has thrown */
export function errorResponse(error: unknown): ErrorResponse {
  const code = codeOf(error)
  const status = error instanceof ApiError ? error.status : errorCodes[code].status
  const message = error instanceof Error && error.message !== '' ? error.message : errorCodes[code].message
  return {
    status,
    code,
    headers: {
      'Content-Type': 'application/json',
      ...errorFields(error),
      ...retryAfter(error, status),
      // Caches keep this status by default, but a denial can be removed.
      ...(status === 410 && { 'Cache-Control': 'no-store' })
    },
    body: `${JSON.stringify({ code: status, message: hideTokenSecrets(message) })}\n`
  }
}

/** The header that says when to repeat a request, for the answers that have one. */
export function retryAfter(error: unknown, status: number): Record<string, string> {
  if (status !== 429 && status !== 503) return {}
  const waitMs = (error instanceof ApiError ? error.retryAfterMs : undefined) ?? 1000
  return { 'Retry-After': String(Math.ceil(waitMs / 1000)) }
}

/** Clients limit the total size of headers and trailers, Node to 16 KiB. */
const MAX_TRAILER_CHARS = 2_000

/**
 * The value of the trailer `X-Stream-Error`. It is one line of printable ASCII, because other characters are unsafe in a header. It is never empty,
 * because an empty value means success.
 */
export function failureTrailer(error: unknown): string {
  const line = hideTokenSecrets(errorMessage(error))
    .replaceAll(/[^\x21-\x7e]+/g, ' ')
    .trim()
    .slice(0, MAX_TRAILER_CHARS)
  return line === '' ? errorCodes[codeOf(error)].message : line
}
