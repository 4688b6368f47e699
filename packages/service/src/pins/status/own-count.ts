/**
 * Counts the copies on this peer by status. If the IPFS node does not respond, pinned copies are counted as
 * `cluster_error`. Used by `cluster-status.ts`.
 */

import { type AbortOptions, pauseOrThrow } from '@quorate/base'
import type { StatusCounts } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { PinTracker } from '@quorate/ports'
import { answersWithin } from '../tracker/ipfs-watch.ts'
import { sumCounts } from './global-status.ts'
import type { ShardedRoots } from './sharded-roots.ts'

/** How long to wait for the IPFS node. It must be less than the five seconds that other peers wait for the counts. */
const IPFS_TIMEOUT_MS = 3_000
/**
 * How long to wait for the tracker to finish comparing the pinset with the IPFS node, and for the scan that finds roots
 * with missing shards.
 */
const SETTLE_MS = 1_000
const PAUSE_MS = 50

export interface OwnCountComponents {
  readonly tracker: Pick<PinTracker, 'count'>
  readonly connector: Pick<IpfsConnector, 'id'>
  /** The index of the roots of sharded content. Undefined on a client. */
  readonly roots: ShardedRoots | undefined
}

/**
 * Returns the number of copies on this peer for each status. A server also counts each root with missing shards as one
 * `pin_error`.
 */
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
