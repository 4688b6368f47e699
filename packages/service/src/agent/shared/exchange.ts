/** Chooses the metrics that a peer measures, and connects them to the metrics exchange. Called by `peer.ts`. */

import { MetricsExchange } from '../../cluster/monitor/exchange.ts'
import { createCollectionInformer } from '../../cluster/monitor/informers/collection.ts'
import { createDiskInformer } from '../../cluster/monitor/informers/disk.ts'
import { createFailedDisksInformer } from '../../cluster/monitor/informers/failed-disks.ts'
import { createPingInformer } from '../../cluster/monitor/informers/ping.ts'
import { createPinqueueInformer } from '../../cluster/monitor/informers/pinqueue.ts'
import { createPinProblemsInformer } from '../../cluster/monitor/informers/pins.ts'
import { createPredecessorsInformer } from '../../cluster/monitor/informers/predecessors.ts'
import { createPublicReachInformer } from '../../cluster/monitor/informers/public-reach.ts'
import { createServicesInformer } from '../../cluster/monitor/informers/services.ts'
import { createTagsInformer } from '../../cluster/monitor/informers/tags.ts'
import { limitStoringMetric } from '../../cluster/monitor/storing-metrics.ts'
import type { LocalPinTracker } from '../../pins/tracker/tracker.ts'
import { metricTtlMs, nodeKindOf, type PeerComponents, type RoleComponents, storingIn } from './components.ts'
import type { IpfsNode } from './ipfs-node.ts'
import { noteMetric } from './swarm-news.ts'

/**
 * Creates the metrics exchange, which measures this peer's metrics, sends them to the servers, and stores the metrics
 * that it receives.
 */
export function createExchange(
  { config, network, endpoints: { registry }, logger, isFirstJoin = () => false }: PeerComponents,
  { connector, swarm }: IpfsNode,
  sources: RoleComponents,
  tracker: LocalPinTracker
): MetricsExchange {
  const { id, rpc } = network
  const { members, monitor, missingCopiesCount } = sources
  const { disk, tags, pinqueue } = config.informer
  const { folder, ipfsConnector: section } = config
  const ttlMs = metricTtlMs(config)
  const connected = () => network.connected()
  const informers = [
    createPingInformer({
      peername: config.cluster.peername,
      node: nodeKindOf(config),
      ipfsId: () => swarm.id(),
      ttlMs
    }),
    createServicesInformer(registry, ttlMs),
    createPinProblemsInformer({ failedPinCount: () => tracker.failedPinCount(), missingCopiesCount }, ttlMs),
    ...(section.kind === 'embedded' && section.network === 'public'
      ? [createPublicReachInformer(connector, ttlMs)]
      : []),
    ...(section.kind === 'embedded'
      ? [createFailedDisksInformer(connector, ttlMs), createCollectionInformer(connector, ttlMs)]
      : []),
    ...(disk === undefined ? [] : [createDiskInformer(connector, () => tracker.count(), disk)]),
    ...(tags === undefined ? [] : [createTagsInformer(tags)]),
    ...(pinqueue === undefined ? [] : [createPinqueueInformer(tracker, pinqueue)]),
    createPredecessorsInformer({ id, folder, members, connected, isFirstJoin }, ttlMs),
    ...(sources.informers ?? [])
  ]
  return new MetricsExchange(
    {
      rpc,
      informers,
      logger: logger('monitor'),
      servers: () => members.list().flatMap(({ id, role }) => (role === 'server' ? [id] : [])),
      connected,
      put: (peer, { ttlMs, ...given }) => {
        const isStoring = storingIn(network, peer) !== undefined
        const metric = isStoring ? limitStoringMetric(given) : given
        // The metric is dropped but reported as stored. After a refusal, the sender would send all its metrics again.
        if (metric === undefined) return true
        const isStored = monitor.put(peer, metric, ttlMs)
        if (metric.name === 'ping') sources.onPing?.(peer, metric.value)
        noteMetric(swarm, peer, metric, isStoring)
        return isStored
      }
    },
    id
  )
}
