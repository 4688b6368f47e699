/** What a peer does whatever its role is: it holds its copies, measures itself, and answers callers and members. */

import { type AbortOptions, errorMessage, type Logger } from '@quorate/base'
import type { CidString, PeerIdString, StoringCopies } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import { type ServiceRegistry, savedServicesOf } from '@quorate/discovery'
import { parseCid } from '@quorate/ipfs/dag'
import type {
  Agent,
  ClusterEvents,
  ClusterHealth,
  ClusterPeer,
  Informer,
  Kept,
  Members,
  PinRecordReader,
  Pins,
  Refusal,
  ReplicatedPinset,
  Servers,
  Trash
} from '@quorate/ports'
import { EventHub, type EventHubComponents } from '../../api/events/event-hub.ts'
import { createClusterPeer } from '../../api/operations/cluster-peer.ts'
import type { PinMover } from '../../api/operations/peers.ts'
import { Workers } from '../../api/operations/workers.ts'
import { PeerDirectory } from '../../cluster/members/peer-directory.ts'
import { createPredecessorsInformer } from '../../cluster/members/predecessors.ts'
import { MetricsExchange } from '../../cluster/monitor/exchange.ts'
import { createPeerHealth } from '../../cluster/monitor/health.ts'
import { createCollectionInformer } from '../../cluster/monitor/informers/collection.ts'
import { createDiskInformer } from '../../cluster/monitor/informers/disk.ts'
import { createFailedDisksInformer } from '../../cluster/monitor/informers/failed-disks.ts'
import { createPingInformer } from '../../cluster/monitor/informers/ping.ts'
import { createPinqueueInformer } from '../../cluster/monitor/informers/pinqueue.ts'
import { createPinProblemsInformer } from '../../cluster/monitor/informers/pins.ts'
import { createPublicReachInformer } from '../../cluster/monitor/informers/public-reach.ts'
import { createServicesInformer } from '../../cluster/monitor/informers/services.ts'
import { createTagsInformer } from '../../cluster/monitor/informers/tags.ts'
import type { MetricStore } from '../../cluster/monitor/metric-store.ts'
import { limitStoringMetric } from '../../cluster/monitor/storing-metrics.ts'
import type { Network } from '../../cluster/network/network.ts'
import { knowNames } from '../../cluster/peer-names.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import { Copies } from '../../content/upload/copies.ts'
import type { Feature, FeatureParts, OpenFeatures, PeerParts } from '../../features/feature.ts'
import { features as allFeatures } from '../../features/index.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import {
  type CopiesConfirmedComponents,
  reasonToAwaitCheck,
  reasonToKeep
} from '../../pins/placement/copies-confirmed.ts'
import { HandOver } from '../../pins/placement/hand-over.ts'
import { createWantedPins, noteCluster } from '../../pins/placement/wanted-pins.ts'
import { heldPins } from '../../pins/tracker/held-pins.ts'
import { createTracker, type LocalPinTracker } from '../../pins/tracker/tracker.ts'
import { withSpaceAdvice } from '../../pins/trash/space-advice.ts'
import type { Endpoints } from '../listeners/endpoints.ts'
import { createChecks } from './checks.ts'
import { type AllCopyCalls, type CopyCallsComponents, connectCopyCalls } from './copy-calls.ts'
import type { IpfsNode, ResolvingIpfsNode } from './ipfs-node.ts'
import { noteMetric } from './swarm-news.ts'

/** How long a peer may be down before its pins move to others; undefined: they never do. */
export const repinGraceMs = ({ cluster }: ServiceConfig): number | undefined =>
  cluster.disableRepinning ? undefined : cluster.repinGracePeriodMs

/** What a peer needs of the open node. */
export interface PeerComponents {
  readonly config: ServiceConfig
  readonly network: Pick<Network, 'id' | 'libp2p' | 'rpc' | 'connected' | 'bandwidth'> & {
    readonly trust: Pick<Network['trust'], 'rightsOf'>
  }
  readonly agent?: Agent | undefined
  /** See `OpenNode`. @default never */
  readonly isFirstJoin?: () => boolean
  /** `registry` has the services of this node. */
  readonly endpoints: Pick<Endpoints, 'registry' | 'denyList' | 'denyFiles'>
  readonly version: string
  readonly logger: (component: string) => Logger
}

/** What a peer gets from its role. */
export interface PeerSources {
  readonly clusterId: string
  readonly members: Members
  readonly servers: Servers
  /** See `ClusterPeerInit`. */
  readonly isRemoved?: () => boolean
  readonly pins: Pins
  readonly trash: Trash
  readonly trashPages?: CopyCallsComponents['trashPages']
  /** By the state of this peer. Missing on a client. */
  readonly foundingId?: () => string | undefined
  /** The pins that the tracker compares with the IPFS node. */
  readonly ownPins: PinRecordReader
  readonly holdsPins: boolean
  /** Missing on a client. */
  readonly pinset?: ReplicatedPinset | undefined
  readonly monitor: MetricStore
  readonly report: ClusterHealth['report']
  /** Those that only a server has. */
  readonly informers?: readonly Informer[]
  /** Pins with fewer copies than they should have; undefined on a peer that does not lead. */
  readonly missingCopiesCount: () => number | undefined
  readonly leader: () => PeerIdString | undefined
  /** Follows the whole pinset. @default `follow` of `pins`, which on a client has only some of the changes */
  readonly followPins?: EventHubComponents['followPins']
  /** How `rebalance` moves pins, or what does all of it on a node without consensus. */
  readonly mover: PinMover | ClusterPeer['peers']['rebalance']
}

export interface Peer {
  /** What the endpoints call. */
  readonly api: ClusterPeer
  readonly events: ClusterEvents
  readonly tracker: LocalPinTracker
  readonly calls: AllCopyCalls
  /** Starts and lists background work. */
  readonly workers: Workers
  /** Begins to pin, and to tell the members about this node. @returns stops it */
  start(): Promise<AsyncDisposable>
}

/** Creates the parts of one feature for the role of this peer. */
export type OpenFeature = (feature: Feature, peer: PeerParts) => FeatureParts | Promise<FeatureParts>

/** The features before they are open. No copy is removed meanwhile, because a feature may have a reason to keep it. */
export const unopenedFeatures = (): OpenFeatures => ({
  all: [],
  hooks: { pausedFor: () => 'this peer is starting', ownRecord: () => undefined, onRefused: () => undefined }
})

/**
 * Creates the core of the peer, and then opens the features on top of it.
 *
 * @param features - is filled in here. The role has it too, because its parts ask the features later
 * @param stack - stops the features
 */
export async function createPeer(
  node: PeerComponents,
  ipfs: ResolvingIpfsNode,
  { sources, openFeature }: { readonly sources: PeerSources; readonly openFeature: OpenFeature },
  features: OpenFeatures,
  stack: AsyncDisposableStack
): Promise<Peer> {
  const { config, logger } = node
  const { id } = node.network
  const { clusterId, members, pins, holdsPins } = sources
  const folders = folderLayout(config.folder)
  const { connector, swarm } = ipfs
  void swarm.follow({ id, members, leader: sources.leader, folder: config.folder })
  // The exchange needs the informers of the features. It measures every metric when it starts.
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
  const informers = [...(sources.informers ?? []), ...opened.flatMap((parts) => parts.informers ?? [])]
  const metrics = createExchange(node, ipfs, { ...sources, informers }, tracker)
  exchange = metrics
  // Begins with the latest changes, which are in memory.
  const { leader, foundingId, followPins = async (listener) => pins.follow(listener, 0) } = sources
  const ownerEvents = features.hooks.ownerEvents!
  const events = new EventHub(
    { peer: api, members, pins, leader, foundingId, tracker, followPins, ownerEvents, logger: logger('events') },
    id
  )
  return {
    api,
    events,
    tracker,
    calls,
    workers,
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
      const measuring = holdsPins && connector.kubo?.measurePins?.(folders.sizes, heldPins(sources.ownPins, id))
      if (measuring) {
        parts.use(workers.run(measuring))
        parts.defer(pins.follow(({ type }) => type === 'restored' && measuring.rescan()))
      }
      await swarm.start(() => refreshMetric('ping'))
      await metrics.start()
      parts.defer(() => metrics.stop())
      node.endpoints.registry.follow(() => refreshMetric('services'))
      for (const feature of opened) {
        feature.start?.()
        for (const worker of feature.workers ?? []) parts.use(workers.run(worker))
      }
      return parts.move()
    }
  }
}

function storingIn({ trust }: PeerComponents['network'], peer: PeerIdString): StoringCopies | undefined {
  const rights = trust.rightsOf(peer)
  return rights === 'full' ? undefined : rights
}

const adviceOf = ({ cluster }: ServiceConfig) => (cluster.keepRemovedMs > 0 ? { advise: withSpaceAdvice } : {})

/** What holds the copies of this peer. */
interface Holder {
  readonly tracker: LocalPinTracker
  readonly calls: AllCopyCalls
}

/** Creates the tracker, and tells it and the IPFS node which copies must stay. */
function createHolder(
  { config, network, logger }: PeerComponents,
  { connector, swarm }: IpfsNode,
  sources: PeerSources,
  { hooks }: OpenFeatures,
  onProblemsChanged: () => void
): Holder {
  const { id, rpc } = network
  const { clusterId, members, pins, trash, holdsPins } = sources
  const storingOf = (peer: PeerIdString): StoringCopies | undefined => storingIn(network, peer)
  let isCaughtUp = false
  const caughtUp = async (options: AbortOptions): Promise<void> => {
    if (!isCaughtUp) await pins.refresh('linearizable', options)
    isCaughtUp = true
  }
  const folders = folderLayout(config.folder)
  const { lookUp } = trash
  const calls = connectCopyCalls({ ...sources, id, rpc, connector, storingOf, tracker: () => tracker })
  const keepsUnless = async (
    unchecked: CopiesConfirmedComponents['unchecked'],
    cid: CidString,
    signal: AbortSignal
  ): Promise<string | Kept | undefined> =>
    hooks.pausedFor() ??
    (await reasonToKeep({ ...calls, id, holdsPins, lookUp, caughtUp, storingOf, unchecked }, cid, signal))
  // A collection starts no check. It leaves a copy alone until the tracker has removed it, also if the IPFS node has lost the pin.
  const keepsCopy = (cid: CidString, signal: AbortSignal): Promise<string | Kept | undefined> =>
    keepsUnless(async () => ((await tracker.holds(cid)) ? 'this copy is not removed yet' : undefined), cid, signal)
  connector.embedded?.setEmbedder({
    missingPins: createWantedPins({
      id,
      clusterId,
      holdsPins,
      folders,
      pinset: pins,
      caughtUp,
      reasonToKeep: keepsCopy,
      keptPins: keptPinsOf(pins, connector, calls, () => tracker)
    }),
    onPinsLost: () => tracker.compare()
  })
  const tracker: LocalPinTracker = createTracker(
    {
      peerId: id,
      peername: () => config.cluster.peername,
      connector,
      pinset: sources.ownPins,
      folder: folders.tracker,
      logger: logger('pintracker'),
      ipfsId: () => swarm.id(),
      reasonToKeep: (cid, signal, waitedMs) => {
        const sinceMs = performance.now() - waitedMs
        return keepsUnless((pin) => reasonToAwaitCheck({ ...calls, id, members }, pin, sinceMs, signal), cid, signal)
      },
      lookUp: async (cid, options = {}) => {
        await caughtUp(options)
        return await trash.lookUp(cid, options)
      },
      ...adviceOf(config),
      onProblemsChanged
    },
    {
      ...config.pinTracker.stateless,
      recoverIntervalMs: config.cluster.pinRecoverIntervalMs,
      pinTimeoutMs: config.ipfsConnector.pinTimeoutMs,
      unpinTimeoutMs: config.ipfsConnector.unpinTimeoutMs
    }
  )
  rpc.handle(rpcMethods.tracker.releaseKept, async (_request, { signal }) => {
    await pins.refresh('linearizable', { signal })
    await tracker.releaseKept()
  })
  return { tracker, calls }
}

/** The removed pins whose content a collection must leave alone. */
function keptPinsOf(
  pins: Pins,
  { embedded }: IpfsNode['connector'],
  calls: AllCopyCalls,
  tracker: () => LocalPinTracker
): LocalPinTracker['keptPins'] {
  /** Whether the tracker has got the changes that were committed before this peer started. */
  let isFollowed = false
  return async function* (signal) {
    if (!isFollowed) await pins.allFollowed({ signal })
    isFollowed = true
    yield* tracker().keptPins(signal)
    // The notes of the tracker may be lost together with the pins of the node.
    for await (const page of calls.keptRoots({ signal })) {
      const areHere = await Promise.all(page.map(({ cid }) => embedded?.hasStored?.(parseCid(cid), { signal })))
      yield page.filter((_root, at) => areHere[at] !== false)
    }
  }
}

/** Creates the operations that need no feature, and collects what the features build on. */
function createCore(
  node: PeerComponents,
  ipfs: ResolvingIpfsNode,
  sources: PeerSources,
  given: Holder & Pick<PeerParts, 'features' | 'refreshMetric'> & { readonly workers: Workers }
): PeerParts {
  const { tracker, calls, workers, features, refreshMetric } = given
  const { config, network, logger, version } = node
  const { id, libp2p, rpc } = network
  const { peername } = config.cluster
  const { connector, swarm } = ipfs
  const { members, pins } = sources
  const { lookUp } = sources.trash
  const directory = new PeerDirectory({ libp2p, rpc, members, connector }, { id, peername, version })
  const checks = createChecks(node, ipfs, sources, tracker)
  const health = createPeerHealth({
    checks: (options, call) => checks.run(options, call),
    id,
    members,
    report: sources.report,
    bandwidth: () => network.bandwidth(),
    connected: () => network.connected(),
    connector,
    rpc
  })
  const ipfsNodeOf = (member: PeerIdString) => swarm.nodeOf(member)
  const blockerTo = checks.blockerTo.bind(checks)
  const copies = new Copies(
    { members, pins, lookUp, calls, tracker, rpc, ipfsNodeOf, blockerTo, logger: logger('cluster') },
    id
  )
  const { denyList, denyFiles, registry } = node.endpoints
  const shared = { ...sources, tracker, connector, refusing: ipfs.refusing, denyList, rpc, copies, ipfsNodeOf }
  const onlyStores = (): boolean => storingIn(network, id) !== undefined
  const onRefused = (refusal: Refusal): void => features.hooks.onRefused(refusal)
  const core = createClusterPeer(
    { ...shared, health, directory, workers, onRefused, logger: logger('cluster') },
    {
      id,
      peername,
      version,
      isRemoved: sources.isRemoved,
      pausedFor: () => features.hooks.pausedFor(),
      handOver: (peer, isDown) =>
        new HandOver({ ...calls, members, pins, lookUp, logger: logger('cluster') }, peer, isDown),
      ...adviceOf(config),
      followerMode: config.cluster.followerMode,
      onlyStores,
      waitForLeaderMs: config.consensus.raft.waitForLeaderTimeoutMs,
      repinGraceMs: repinGraceMs(config),
      onCollected: () => refreshMetric(config.informer.disk?.metricType ?? '')
    }
  )
  return {
    ...shared,
    ...core,
    // `createPeer` adds the operations of the features.
    api: core.api as ClusterPeer,
    features,
    config,
    id,
    lookUp,
    swarm,
    resolver: ipfs.names,
    denyFiles,
    services: savedServicesOf(registry),
    onlyStores,
    metricTtlMs: 2 * config.cluster.monitorPingIntervalMs,
    refreshMetric,
    loggerFor: logger
  }
}

function createExchange(
  { config, network, endpoints: { registry }, logger, isFirstJoin = () => false }: PeerComponents,
  ipfs: IpfsNode,
  sources: PeerSources,
  tracker: LocalPinTracker
): MetricsExchange {
  const { id, rpc } = network
  const { members, monitor } = sources
  return new MetricsExchange(
    {
      rpc,
      informers: [
        ...createInformers(config, ipfs, tracker, registry, sources.missingCopiesCount),
        createPredecessorsInformer(
          { id, folder: config.folder, members, connected: () => network.connected(), isFirstJoin },
          2 * config.cluster.monitorPingIntervalMs
        ),
        ...(sources.informers ?? [])
      ],
      logger: logger('monitor'),
      servers: () => members.list().flatMap(({ id, role }) => (role === 'server' ? [id] : [])),
      connected: () => network.connected(),
      put: (peer, { ttlMs, ...given }) => {
        const isStoring = storingIn(network, peer) !== undefined
        const metric = isStoring ? limitStoringMetric(given) : given
        // The sender would repeat all its metrics after a refusal.
        if (metric === undefined) return true
        const isStored = monitor.put(peer, metric, ttlMs)
        noteMetric(ipfs.swarm, peer, metric, isStoring)
        return isStored
      }
    },
    id
  )
}

function createInformers(
  config: ServiceConfig,
  { connector, swarm }: IpfsNode,
  tracker: LocalPinTracker,
  registry: ServiceRegistry,
  missingCopiesCount: () => number | undefined
): readonly Informer[] {
  const { disk, tags, pinqueue } = config.informer
  const ttlMs = 2 * config.cluster.monitorPingIntervalMs
  return [
    createPingInformer({
      peername: config.cluster.peername,
      ipfsId: () => swarm.id(),
      ttlMs
    }),
    createServicesInformer(registry, ttlMs),
    createPinProblemsInformer({ failedPinCount: () => tracker.failedPinCount(), missingCopiesCount }, ttlMs),
    ...(config.ipfsConnector.kind === 'embedded' && config.ipfsConnector.network === 'public'
      ? [createPublicReachInformer(connector, ttlMs)]
      : []),
    ...(config.ipfsConnector.kind === 'embedded'
      ? [createFailedDisksInformer(connector, ttlMs), createCollectionInformer(connector, ttlMs)]
      : []),
    ...(disk === undefined ? [] : [createDiskInformer(connector, () => tracker.count(), disk)]),
    ...(tags === undefined ? [] : [createTagsInformer(tags)]),
    ...(pinqueue === undefined ? [] : [createPinqueueInformer(tracker, pinqueue)])
  ]
}
