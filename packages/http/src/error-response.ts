/**
 * Converts errors into HTTP responses. The status and the error code come from `client/src/api/error-codes.ts`, and the
 * body has the format of IPFS Cluster.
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
  RpcTimeoutError: 'peer-unreachable'
}

/**
 * Maps the `code` of an `AddError` or `IpfsRequestError` to an API error code, for failures that the caller can act on.
 */
const codeByReason: Readonly<Record<string, ErrorCode>> = {
  'invalid-parameter': 'bad-request',
  'invalid-content': 'bad-request',
  'unacceptable-content': 'bad-request',
  unsupported: 'bad-request',
  denied: 'content-denied',
  'no-space': 'disk-full',
  'not-found': 'content-not-found'
}

/** Maps the `code` of a `TreeEditError` to an API error code. Any other edit that is refused is a bad request. */
const codeOfEdit: Readonly<Record<string, ErrorCode>> = {
  'not-found': 'content-not-found',
  exists: 'file-exists',
  changed: 'file-changed'
}

const isCode = (code: unknown): code is ErrorCode => typeof code === 'string' && Object.hasOwn(errorCodes, code)

/** The API code of an error, from its `code` or `name`. Also works for errors that another peer has sent. */
export function codeOf(error: unknown): ErrorCode {
  if (error instanceof ApiError) return error.code
  if (!(error instanceof Error)) return 'internal'
  const { code, remoteName } = error as Error & { code?: unknown; remoteName?: unknown }
  if (isCode(code)) return code
  if (error.name === 'TreeEditError') return codeOfEdit[String(code)] ?? 'bad-request'
  if ((error.name === 'AddError' || error.name === 'IpfsRequestError') && Object.hasOwn(codeByReason, String(code)))
    return codeByReason[String(code)]!
  return codeByName[typeof remoteName === 'string' ? remoteName : error.name] ?? 'internal'
}

/**
 * Returns the headers that give a program the error's code and reason. After a streamed response they are sent as
 * trailers.
 */
export const errorFields = (error: unknown): Record<string, string> => ({
  [errorCodeHeader]: codeOf(error),
  ...(error instanceof ApiError && error.reason !== undefined && { [errorReasonHeader]: error.reason })
})

/** Builds the HTTP response for any error that a route has thrown. */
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
      // Caches store a 410 response by default, but denied content can be allowed again later.
      ...(status === 410 && { 'Cache-Control': 'no-store' })
    },
    body: `${JSON.stringify({ code: status, message: hideTokenSecrets(message) })}\n`
  }
}

/** Returns the `Retry-After` header for status 429 or 503, and no header for any other status. */
export function retryAfter(error: unknown, status: number): Record<string, string> {
  if (status !== 429 && status !== 503) return {}
  const waitMs = (error instanceof ApiError ? error.retryAfterMs : undefined) ?? 1000
  return { 'Retry-After': String(Math.ceil(waitMs / 1000)) }
}

/**
 * Maximum length of the error message in a trailer. HTTP clients limit the total size of headers and trailers. Node's
 * limit is 16 KiB.
 */
const MAX_TRAILER_CHARS = 2_000

/**
 * The value of the trailer `X-Stream-Error`. It is one line of printable ASCII, because other characters are unsafe in
 * a header. It is never empty, because an empty value means success.
 */
export function failureTrailer(error: unknown): string {
  const line = hideTokenSecrets(errorMessage(error))
    .replaceAll(/[^\x21-\x7e]+/g, ' ')
    .trim()
    .slice(0, MAX_TRAILER_CHARS)
  return line === '' ? errorCodes[codeOf(error)].message : line
}
