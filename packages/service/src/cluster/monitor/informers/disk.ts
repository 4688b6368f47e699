/**
 * Reports the free and used storage of the IPFS node. Called by `cluster/monitor/exchange.ts`. As in IPFS Cluster (`informer/disk`), `freespace` is
 * relative to the storage limit of the node. It is also reported when the node is full, because the status of the cluster shows it.
 *
 * The weights decide where pins are allocated, so they also count the pins that are being fetched. The size of such a pin is not known yet,
 * so each counts as an average copy.
 */

import type { StatusCounts } from '@quorate/client/api'
import type { DiskSection } from '@quorate/config'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

/** The assumed size of a copy while the node has none. Any size spreads new pins evenly over empty disks. */
const FIRST_COPY_BYTES = 1_000_000

/**
 * Values and weights are in bytes. A peer with more free or less used storage is preferred. `metricType` names the metric for allocation, but
 * both are always sent, because alerts compute the free part from both. `copysize` is the average size of a copy.
 *
 * @param count - the copies of this peer by state
 */
export function createDiskInformer(
  connector: Pick<IpfsConnector, 'repoStat'>,
  count: () => StatusCounts,
  init: DiskSection
): Informer {
  const name = init.metricType
  return {
    name,
    ttlMs: init.metricTtlMs,
    async measure(options) {
      const { repoSizeBytes, storageMaxBytes } = await connector.repoStat(options)
      const free = Math.max(0, storageMaxBytes - repoSizeBytes)
      const { pinned = 0, cluster_error: unconfirmed = 0, pinning = 0, pin_queued: queued = 0 } = count()
      const held = pinned + unconfirmed
      const copyBytes = held === 0 ? FIRST_COPY_BYTES : Math.ceil(repoSizeBytes / held)
      // Failed pins are left out, because their content may never be found.
      const reserved = (pinning + queued) * copyBytes
      return [
        measured('freespace', free, free - reserved),
        measured('reposize', repoSizeBytes, -repoSizeBytes - reserved),
        measured('copysize', copyBytes)
      ]
    }
  }
}
