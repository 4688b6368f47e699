/**
 * Reports the free and used storage of the IPFS node. Called by `cluster/monitor/exchange.ts`. As in IPFS Cluster
 * (`informer/disk`), `freespace` is relative to the storage limit of the node. The metric is reported even when the
 * node is full, because the cluster status shows it.
 *
 * The weights of the metrics decide where pins are allocated, so they also account for pins that are still being
 * fetched. The size of such a pin is not known yet, so it is assumed to equal the average size of a copy on this node.
 */

import type { StatusCounts } from '@quorate/client/api'
import type { Section } from '@quorate/config'
import type { IpfsConnector } from '@quorate/ipfs'
import { MAX_BLOCK_BYTES } from '@quorate/ipfs/dag'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

/**
 * The assumed size of a copy while the node has no copies yet. The exact value does not matter, because any size
 * spreads new pins evenly over empty disks.
 */
const FIRST_COPY_BYTES = 1_000_000
/** A peer that has reported a full disk gets no content, so it must notice soon that it has room again. */
const FULL_INTERVAL_MS = 1000

/**
 * Creates the disk informer. Its values and weights are in bytes, and allocation prefers a peer with more free or less
 * used storage.
 *
 * `metricType` selects whether allocation uses `freespace` or `reposize`. Both metrics are always sent, because alerts
 * need both to compute the free fraction. The third metric, `copysize`, is the average size of a copy.
 *
 * @param count - returns the number of copies on this peer in each state
 */
export function createDiskInformer(
  connector: Pick<IpfsConnector, 'repoStat' | 'embedded'>,
  count: () => StatusCounts,
  init: Section<'disk'>
): Informer {
  const name = init.metricType
  let isFull = false
  return {
    name,
    ttlMs: init.metricTtlMs,
    // Kubo may have to walk its repository to answer.
    intervalMs: () => (isFull && connector.embedded !== undefined ? FULL_INTERVAL_MS : undefined),
    async measure(options) {
      const { repoSizeBytes, storageMaxBytes } = await connector.repoStat(options)
      const free = Math.max(0, storageMaxBytes - repoSizeBytes)
      isFull = free < MAX_BLOCK_BYTES
      const { pinned = 0, cluster_error: unconfirmed = 0, pinning = 0, pin_queued: queued = 0 } = count()
      const held = pinned + unconfirmed
      const copyBytes = held === 0 ? FIRST_COPY_BYTES : Math.ceil(repoSizeBytes / held)
      // No space is reserved for failed pins, because their content may never be found.
      const reserved = (pinning + queued) * copyBytes
      return [
        measured('freespace', free, free - reserved),
        measured('reposize', repoSizeBytes, -repoSizeBytes - reserved),
        measured('copysize', copyBytes)
      ]
    }
  }
}
