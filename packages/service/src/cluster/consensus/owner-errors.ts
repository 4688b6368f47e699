/** The errors of the API for what the log refuses of owners. */

import { ApiError, type CidString, InvalidPinError } from '@quorate/client/api'
import { clusterClock, type TrashEntry } from '@quorate/ports'
import type { Refused } from '../../state/ops.ts'

/** Whether an entry of the trash still keeps its content. */
export const keepsContent = (entry: TrashEntry | undefined): boolean => !clusterClock.hasPassed(entry?.keptUntilMs ?? 0)

/** The refusal of a removal that would delete content of an owner without pins. */
export function keptContentError(owner: string, cid: CidString, place: 'trash' | 'upload'): ApiError {
  const what = place === 'trash' ? 'content that its trash keeps' : 'a recent upload without a pin'
  return new ApiError(
    'owner-in-use',
    `the owner "${owner}" still has ${what}, such as ${cid}. To delete it with the owner, add --purge-trash (purge-trash=true in the API)`
  )
}

/** @returns undefined for the codes of other commands */
export function errorOfOwner({ code, message }: Refused): Error | undefined {
  if (code === 'OWNER_NOT_FOUND') return new ApiError('owner-not-found', message)
  if (code === 'OWNER_EXISTS') return new ApiError('owner-exists', message)
  if (code === 'OWNER_IN_USE') return new ApiError('owner-in-use', message)
  if (code === 'CONTENT_ERASED') return new ApiError('content-denied', message)
  if (code === 'OVER_QUOTA') return new ApiError('over-quota', message)
  return code === 'INVALID_CLAIM' || code === 'TOO_MANY_CLAIMS' ? new InvalidPinError(message) : undefined
}
