/** Answers `/share/<ID>`, which leads to the shared content only while the share lasts. Called by `gateway.ts`. */

import { ApiError, parseCid, readShareId } from '@quorate/client/api'
import type { Address } from './request.ts'
import { isShared, type ShareComponents } from './share-state.ts'

/**
 * Returns the path to which a link redirects, or undefined if the address has no ID of a share.
 *
 * @throws {ApiError} with status 410 if the share has ended
 */
export async function shareTarget(
  parts: ShareComponents,
  { path, search }: Address,
  signal: AbortSignal
): Promise<string | undefined> {
  const [, , id = '', ...below] = path.split('/')
  const share = readShareId(id)
  if (share === undefined) return undefined
  if (!(await isShared(parts, parseCid(id), signal)))
    throw new ApiError('content-not-found', 'This is no longer shared. Ask the sender for a new link.', { status: 410 })
  return ['/ipfs', share.cid, ...below].join('/') + search
}
