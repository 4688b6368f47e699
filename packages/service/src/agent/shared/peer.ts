/**
 * Assembles the parts that servers and clients share. They store the peer's copies, measure its metrics, and answer
 * callers and other members.
 */

import { errorMessage, InvariantWatch } from '@quorate/base'
import { noteCluster } from '@quorate/ipfs'
import type { ClusterEvents, ClusterPeer } from '@quorate/ports'
import { ActivityHistory } from '../../api/events/activity-history.ts'
import { EventHub } from '../../api/events/event-hub.ts'
import { Workers } from '../../api/operations/workers.ts'
import type { MetricsExchange } from '../../cluster/monitor/exchange.ts'
import { createFailedChecksInformer } from '../../cluster/monitor/informers/failed-checks.ts'
import { knowNames } from '../../cluster/peer-names.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { Feature, FeatureParts, OpenFeatures, PeerParts } from '../../features/feature.ts'
import { features as allFeatures } from '../../features/index.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { memberIn } from '../../pins/holders.ts'
import { heldPins } from '../../pins/tracker/held-pins.ts'
import type { PeerComponents, RoleComponents } from './components.ts'
import { metricTtlMs } from './components.ts'
import { createCore } from './core.ts'
import { createExchange } from './exchange.ts'
import { createHolder, type Holder } from './holder.ts'
import type { ResolvingIpfsNode } from './ipfs-node.ts'

export interface Peer extends Holder {
  /** The operations that the HTTP APIs call. */
  readonly api: ClusterPeer
  readonly events: ClusterEvents
  readonly status: PeerParts['status']
  /** Starts background workers, and lists them for `quorate-ctl workers`. */
  readonly workers: Workers
  readonly metrics: Pick<MetricsExchange, 'introduce' | 'report'>
  /**
   * Starts the pin tracker, the metrics exchange and the features.
   *
   * @returns an object that stops the tracker, the exchange and the workers when it is disposed
   */
  start(): Promise<AsyncDisposable>
}

/** Creates the parts of one feature for the role of this peer. */
export type OpenFeature = (feature: Feature, peer: PeerParts) => FeatureParts | Promise<FeatureParts>

/**
 * Returns the placeholder that is used until the features have opened. It forbids removing any copy, because a feature
 * may turn out to have a reason to keep it.
 */
export const unopenedFeatures = (): OpenFeatures => ({
  all: [],
  hooks: { pausedFor: () => 'this peer is starting', ownRecord: () => undefined, onRefused: () => undefined }
})

/**
 * Creates the core of the peer, and then opens the features on top of it.
 *
 * @param features - the placeholder from `unopenedFeatures`, which this function fills in. The role has the same
 *   object, so that its parts can consult the features later
 * @param stack - receives the cleanups that stop the features
 */
export async function createPeer(
  node: PeerComponents,
  ipfs: ResolvingIpfsNode,
  { sources, openFeature }: { readonly sources: RoleComponents; readonly openFeature: OpenFeature },
  features: OpenFeatures,
  stack: AsyncDisposableStack
): Promise<Peer> {
  const { config, logger } = node
  const { id } = node.network
  const { clusterId, members, pins, holdsPins } = sources
  const folders = folderLayout(config.folder)
  const { connector, swarm } = ipfs
  void swarm.follow({ id, members, leader: sources.leader, folder: config.folder })
  // The exchange is created later, because it needs the informers of the features. A refresh before then can be
  // skipped, since the exchange measures every metric when it starts.
  let exchange: MetricsExchange | undefined
  const refreshMetric = (informer: string): void => exchange?.refresh(informer)
  const { tracker, calls } = createHolder(node, ipfs, sources, features, () => refreshMetric('pin_problems'))
  const workers = new Workers(() => node.endpoints.denyFiles.statuses())
  const peer = createCore(node, ipfs, sources, { tracker, calls, workers, features, refreshMetric })
  const { api } = peer
  const opened: FeatureParts[] = []
  for (const feature of allFeatures)
    opened.push(stack.adopt(await openFeature(feature, peer), (parts) => parts.stop?.()))
  features.all.push(...opened)
  Object.assign(features.hooks, ...opened.map(({ hooks }) => hooks))
  Object.assign(api, ...opened.map((parts) => parts.api))
  const invariants = stack.use(new InvariantWatch(logger('cluster')))
  const informers = [
    createFailedChecksInformer(() => invariants.failureCount, connector, metricTtlMs(config)),
    ...(sources.informers ?? []),
    ...opened.flatMap((parts) => parts.informers ?? [])
  ]
  const metrics = createExchange(node, ipfs, { ...sources, informers }, tracker)
  exchange = metrics
  // Following from index 0 first replays the recent changes that are still in memory.
  const { leader, foundingId, followPins = async (listener) => pins.follow(listener, 0) } = sources
  const ownerEvents = features.hooks.ownerEvents!
  const hub = new EventHub(
    { peer: api, members, pins, leader, foundingId, tracker, followPins, ownerEvents, logger: logger('events') },
    id
  )
  const history = sources.activity === undefined ? new ActivityHistory(api) : undefined
  if (history !== undefined)
    node.network.rpc.handle(rpcMethods.health.activity, async () => ({ samples: [...history.samples()] }))
  const events = { follow: hub.follow.bind(hub), activity: sources.activity ?? (async () => history!.samples()) }
  return {
    api,
    events,
    status: peer.status,
    tracker,
    calls,
    workers,
    metrics,
    async start() {
      await using parts = new AsyncDisposableStack()
      parts.defer(knowNames(() => members.list().map(({ id, peername }) => ({ id, name: peername }))))
      if (connector.embedded !== undefined) {
        await noteCluster(folders.ipfs, clusterId).catch((error: unknown) =>
          logger('ipfs').warn({ error: errorMessage(error) }, 'cannot record the cluster of the IPFS node')
        )
      }
      await tracker.start()
      parts.defer(() => tracker.stop())
      const measuring =
        holdsPins &&
        connector.kubo?.measurePins?.(
          folders.sizes,
          heldPins(sources.ownPins, () => memberIn(sources.members, id))
        )
      if (measuring) {
        parts.use(workers.run(measuring))
        parts.defer(pins.follow(({ type }) => type === 'restored' && measuring.rescan()))
      }
      await swarm.start(() => refreshMetric('ping'))
      await metrics.start()
      parts.defer(() => metrics.stop())
      if (history !== undefined) {
        parts.defer(pins.follow((change) => history.count(change)))
        void history.run(parts.adopt(new AbortController(), (recording) => recording.abort()).signal)
      }
      node.endpoints.registry.follow(() => refreshMetric('services'))
      for (const feature of opened) {
        feature.start?.()
        for (const worker of feature.workers ?? []) parts.use(workers.run(worker))
      }
      return parts.move()
    }
  }
}
