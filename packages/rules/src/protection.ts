/** The check that the APIs make before they replace a pin, which might be protected against removal. */

import { ApiError, type Pin } from '@quorate/client/api'

/**
 * Throws if a pin is protected. A request that first pins new content and then removes the old pin calls this up front,
 * so that it fails before changing anything.
 *
 * @throws {ApiError} `pin-protected`
 */
export function refuseProtected({ cid, protected: isProtected }: Pin): void {
  if (isProtected !== true) return
  throw new ApiError('pin-protected', `cannot replace ${cid}: it is protected. Remove the protection first`)
}
