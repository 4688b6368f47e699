/** Converts the refusals of owners' log commands to API errors. */

import { ApiError, type CidString, InvalidPinError } from '@quorate/client/api'
import type { TrashEntry } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import type { Refused } from '../../state/log/ops.ts'

/** Whether the retention period of a trash entry is still running, so that its content is kept. */
export const keepsContent = (entry: TrashEntry | undefined): boolean => !clusterClock.hasPassed(entry?.keptUntilMs ?? 0)

/**
 * Returns the error for removing an owner that has no pins, but still has content in its trash, an upload without a
 * pin, or removed files.
 */
export function keptContentError(owner: string, cid: CidString, place: 'trash' | 'upload' | 'files'): ApiError {
  const what = {
    trash: 'content that its trash keeps',
    upload: 'a recent upload without a pin',
    files: 'removed files that its tree keeps'
  }[place]
  return new ApiError(
    'owner-in-use',
    `the owner "${owner}" still has ${what}, such as ${cid}. To delete it with the owner, add --purge-trash (purge-trash=true in the API)`
  )
}

/**
 * Converts the refusal of an owner's command to an API error.
 *
 * @returns undefined if this function has no error for the code
 */
export function errorOfOwner({ code, message }: Refused): Error | undefined {
  if (code === 'OWNER_NOT_FOUND') return new ApiError('owner-not-found', message)
  if (code === 'OWNER_EXISTS') return new ApiError('owner-exists', message)
  if (code === 'OWNER_IN_USE') return new ApiError('owner-in-use', message)
  if (code === 'CONTENT_ERASED') return new ApiError('content-denied', message)
  if (code === 'OVER_QUOTA') return new ApiError('over-quota', message)
  return code === 'INVALID_CLAIM' || code === 'TOO_MANY_CLAIMS' ? new InvalidPinError(message) : undefined
}
