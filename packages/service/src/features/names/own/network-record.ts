/**
 * Looks up the newest record of one of the cluster's own names on the network. Somebody else may have the same key, and
 * may have published with it.
 */

import { Deadline } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { NameRecord } from '@quorate/ports'
import { newestOf, verifyRecord } from '../resolve/ipns-record.ts'
import type { NameRouting } from '../resolve/ipns-records.ts'

export const NETWORK_LOOKUP_MS = 20_000

/** Returns the newest valid record, or undefined if there is none or the lookup fails or times out. */
export async function networkRecord(
  routing: NameRouting | undefined,
  id: PeerIdString,
  signal: AbortSignal | undefined
): Promise<NameRecord | undefined> {
  using deadline = new Deadline(NETWORK_LOOKUP_MS, signal)
  const found = (await routing?.getNameRecords?.(id, { signal: deadline.signal }).catch(() => undefined)) ?? []
  signal?.throwIfAborted()
  return newestOf(await Promise.all(found.map((bytes) => verifyRecord(id, bytes).catch(() => undefined))))
}
