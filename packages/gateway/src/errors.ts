/** Builds the gateway's error responses. They are plain text, because people read them in a browser. */

import { errorMessage } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { type ErrorResponse, errorResponse as restErrorResponse } from '@quorate/http'

/** The `Retry-After` value for status 503 and 504. A block that could not be found may have arrived by then. */
const RETRY_SECONDS = '10'

/** An error whose message is meant for the recipient of a share, and has no CID. */
export class ShareError extends ApiError {}

export function errorResponse(error: unknown): ErrorResponse {
  const { status, code } = restErrorResponse(error)
  return {
    status,
    code,
    headers: {
      'Content-Type': 'text/plain; charset=utf-8',
      'X-Content-Type-Options': 'nosniff',
      'Cache-Control': 'no-store',
      ...(status === 503 || status === 504 ? { 'Retry-After': RETRY_SECONDS } : {})
    },
    body: `${errorMessage(error)}\n`
  }
}

/** Quotes text from a request for use in an error message, truncated to 80 characters. */
export const quoted = (text: string): string => JSON.stringify(text.slice(0, 80))
