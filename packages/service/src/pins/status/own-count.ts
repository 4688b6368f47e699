/** The number of copies on this peer in each state. A copy counts as `pinned` only while the IPFS node answers. Used by `cluster-status.ts`. */

import { type AbortOptions, pauseOrThrow } from '@quorate/base'
import type { StatusCounts } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { PinTracker } from '@quorate/ports'
import { answersWithin } from '../tracker/ipfs-watch.ts'
import { sumCounts } from './global-status.ts'
import type { ShardedRoots } from './sharded-roots.ts'

/** Other peers wait five seconds for a count. */
const IPFS_TIMEOUT_MS = 3_000
/** How long a count waits for a comparison with the IPFS node, and for the search for broken roots. */
const SETTLE_MS = 1_000
const PAUSE_MS = 50

export interface OwnCountComponents {
  readonly tracker: Pick<PinTracker, 'count'>
  readonly connector: Pick<IpfsConnector, 'id'>
  /** Missing on a client. */
  readonly roots: ShardedRoots | undefined
}

/** A server also counts each root that lacks shards, as `pin_error`. */
export async function ownCount(
  { tracker, connector, roots }: OwnCountComponents,
  call: AbortOptions
): Promise<StatusCounts> {
  const settling = AbortSignal.timeout(SETTLE_MS)
  const broken = roots?.brokenCount({ signal: settling })
  const answers = await answersWithin(connector, IPFS_TIMEOUT_MS, call.signal)
  while (answers && tracker.count().cluster_error !== undefined && !settling.aborted)
    await pauseOrThrow(PAUSE_MS, call.signal)
  const brokenCount = (await broken) ?? 0
  const counts = tracker.count()
  const { pinned = 0 } = counts
  const observed = answers || pinned === 0 ? counts : { ...counts, pinned: 0, cluster_error: pinned }
  return brokenCount === 0 ? observed : sumCounts([observed, { pin_error: brokenCount }])
}
