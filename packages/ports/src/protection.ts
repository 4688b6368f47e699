/** The check of a protected pin that the APIs make before they replace it. */

import { ApiError, type Pin } from '@quorate/client/api'

/** For requests that pin something else first, and then remove this pin. @throws {ApiError} `pin-protected` */
export function refuseProtected({ cid, protected: isProtected }: Pin): void {
  if (isProtected !== true) return
  throw new ApiError('pin-protected', `cannot replace ${cid}: it is protected. Remove the protection first`)
}
