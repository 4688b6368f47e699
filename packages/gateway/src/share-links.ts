/** Answers `/share/<ID>`, which leads to the shared content only while the share lasts. Called by `gateway.ts`. */

import { ApiError, parseCid, readShareId } from '@quorate/client/api'
import { clusterClock } from '@quorate/rules'
import type { HeldContentComponents } from './held-content.ts'
import type { Address } from './request.ts'

/**
 * Returns the path to which a link redirects, or undefined if the address has no ID of a share.
 *
 * @throws {ApiError} with status 410 if the share has ended
 */
export async function shareTarget(
  { pins }: HeldContentComponents,
  { path, search }: Address,
  signal: AbortSignal
): Promise<string | undefined> {
  const [, , id = '', ...below] = path.split('/')
  const share = readShareId(id)
  if (share === undefined) return undefined
  // Another peer may just have created or ended the share.
  await pins.refresh('default', { signal })
  if (clusterClock.hasPassed(share.expireAtMs ?? Infinity) || (await pins.get(parseCid(id))) === undefined)
    throw new ApiError('content-not-found', 'This is no longer shared. Ask the sender for a new link.', { status: 410 })
  return ['/ipfs', share.cid, ...below].join('/') + search
}
