/** Asks the network what it has of a name of the cluster, because somebody else may have its key too. */

import { Deadline } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { NameRecord } from '@quorate/ports'
import { newestOf, verifyRecord } from '../resolve/ipns-record.ts'
import type { NameRouting } from '../resolve/ipns-records.ts'

export const NETWORK_LOOKUP_MS = 20_000

/** Undefined if there is none, or the network cannot be asked in time. */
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
