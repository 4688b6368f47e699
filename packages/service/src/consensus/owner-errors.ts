/** The errors of the API for what the log refuses of owners. */

import { ApiError, InvalidPinError } from '@quorate/client/api'
import type { Refused } from '../state/op-results.ts'

/** @returns undefined for the codes of other commands */
export function errorOfOwner({ code, message }: Refused): Error | undefined {
  if (code === 'OWNER_NOT_FOUND') return new ApiError('owner-not-found', message)
  if (code === 'OWNER_EXISTS') return new ApiError('owner-exists', message)
  if (code === 'OWNER_IN_USE') return new ApiError('owner-in-use', message)
  if (code === 'CONTENT_ERASED') return new ApiError('content-denied', message)
  if (code === 'OVER_QUOTA') return new ApiError('over-quota', message)
  return code === 'INVALID_CLAIM' || code === 'TOO_MANY_CLAIMS' ? new InvalidPinError(message) : undefined
}
