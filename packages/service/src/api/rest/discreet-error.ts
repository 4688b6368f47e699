/** Words the errors of download and upload URLs, whose holders are strangers to the caller who created the URL. */

import { ApiError, errorCodes } from '@quorate/client/api'
import { errorResponse } from '@quorate/http'

/**
 * Returns an error with the same code and status, and the general message of that code. The original message may name
 * the owner, its usage, or a folder around the item.
 */
export function discreetError(error: unknown): ApiError {
  const { code, status } = errorResponse(error)
  const { retryAfterMs, reason }: Partial<ApiError> = error instanceof ApiError ? error : {}
  const details = { ...(retryAfterMs !== undefined && { retryAfterMs }), ...(reason && { reason }) }
  const discreet = new ApiError(code, errorCodes[code].message, { status, ...details })
  // The log shows the stack of an internal error.
  return error instanceof Error ? Object.assign(discreet, { stack: error.stack }) : discreet
}
