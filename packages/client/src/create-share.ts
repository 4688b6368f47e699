/** Creates a share. It has a file of its own, so that a web page that only lists shares needs no hash function. */

import { sha256 } from '@noble/hashes/sha2.js'
import type { PinOptions } from './api/pin-codec.ts'
import { newShareId, shareMarks } from './api/share-id.ts'
import type { QuorateClient } from './client.ts'
import type { AbortOptions } from './requester.ts'
import { deleteShare, type Share, shareOf } from './shares.ts'
import { waitForStatus } from './wait.ts'

export interface ShareOptions
  extends AbortOptions,
    Partial<Pick<PinOptions, 'expireAtMs' | 'replicationFactorMin' | 'replicationFactorMax'>> {}

const CLEAN_UP_MS = 10_000

/**
 * Creates a share, and resolves when it has its minimum number of copies. If that fails or is aborted, the share is
 * removed again. It counts towards an owner's limits like any pin.
 */
export async function createShare(
  client: QuorateClient,
  { cid, path }: Pick<Share, 'cid' | 'path'>,
  { signal = new AbortController().signal, ...options }: ShareOptions = {}
): Promise<Share> {
  // `crypto.subtle` and `randomUUID` are missing in a page that is served without HTTPS.
  const key = crypto.getRandomValues(new Uint32Array(4)).join('-')
  const id = newShareId(cid, options.expireAtMs, sha256(new TextEncoder().encode(key)))
  const metadata = { [shareMarks.path]: path, [shareMarks.key]: key }
  const name = `share of ${path.split('/').findLast(Boolean) ?? 'all files'}`
  try {
    const pin = await client.pin(id, { ...options, name, metadata }, { signal })
    // As for a tree, two copies are enough if every peer should get one.
    const limit = pin.replicationFactorMin > 0 ? pin.replicationFactorMin : 2
    await waitForStatus(client, id, { status: 'pinned', limit, intervalMs: 250, signal })
    return shareOf(pin)!
  } catch (error) {
    await deleteShare(client, id, { signal: AbortSignal.timeout(CLEAN_UP_MS) }).catch(() => undefined)
    throw error
  }
}
