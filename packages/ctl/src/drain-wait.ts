/** Finds out what the drain of a peer is waiting for. Used by `peers rm` and `doctor`. */

import type { AbortOptions } from '@quorate/base'
import type { QuorateClient } from '@quorate/client'

/** Returns why a peer keeps one of the copies that have moved away from it, or undefined if it keeps none. */
export async function whyCopyStays(
  client: Pick<QuorateClient, 'statusAll'>,
  peer: string,
  call: AbortOptions
): Promise<string | undefined> {
  const filter = new Set(['unpin_queued', 'unpinning', 'unpin_error'] as const)
  for await (const { cid, name, peerMap } of client.statusAll({ ...call, filter })) {
    const reason = peerMap[peer]?.error
    if (reason) return `${name === '' ? cid : `${name} (${cid})`}: ${reason}`
  }
  return undefined
}
