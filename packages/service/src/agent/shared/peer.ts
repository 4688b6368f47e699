/**
 * Starts a peer on an open network in four steps: the IPFS node, consensus and membership (`server.ts`), the pin tracker and monitoring, and
 * the answers to clients. `run-server.ts` calls this once the peer has joined or formed a cluster.
 */

import type { AbortOptions, Logger } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import type { CidString, PeerIdString } from '@quorate/client/api'
import { createClusterPeer } from '../../api/cluster-peer.ts'
import type { PinMover } from '../../api/peers.ts'
import { Workers } from '../../api/workers.ts'
import type { ServiceConfig } from '../../config/schema.ts'
import { ownRaftState } from '../../consensus/leadership.ts'
import type { RaftConsensus } from '../../consensus/raft-consensus.ts'
import { folderLayout } from '../../data-folder/paths.ts'
import { Mirrors } from '../../datacenters/mirrors/mirrors.ts'
import { roleOfDatacenter } from '../../datacenters/policy.ts'
import { FarNodes } from '../../datacenters/remote-ipfs-nodes.ts'
import type { ServiceRegistry } from '../../discovery/catalog/registry.ts'
import { EventHub, type EventHubComponents } from '../../events/event-hub.ts'
import { PeerDirectory } from '../../members/peer-directory.ts'
import type { RaftMembers } from '../../members/raft-members.ts'
import { Alerts } from '../../monitor/alerts.ts'
import { MetricsExchange } from '../../monitor/exchange.ts'
import { PeerHealth } from '../../monitor/health.ts'
import { createDiskInformer } from '../../monitor/informers/disk.ts'
import { createLostWritesInformer } from '../../monitor/informers/lost-writes.ts'
import { createPingInformer } from '../../monitor/informers/ping.ts'
import { createPinqueueInformer } from '../../monitor/informers/pinqueue.ts'
import { createPinProblemsInformer } from '../../monitor/informers/pins.ts'
import { createServicesInformer, SERVICES_METRIC } from '../../monitor/informers/services.ts'
import { createTagsInformer } from '../../monitor/informers/tags.ts'
import { createMetricStore, type MetricStore } from '../../monitor/metric-store.ts'
import type { Network } from '../../network/network.ts'
import { knowNames } from '../../peer-names.ts'
import { Candidates } from '../../pins/allocation/candidates.ts'
import { reasonToKeep } from '../../pins/placement/copies-confirmed.ts'
import { Repair } from '../../pins/placement/repair.ts'
import { createWantedPins, noteCluster } from '../../pins/placement/wanted-pins.ts'
import { Copies } from '../../pins/upload/copies.ts'
import type {
  Agent,
  ClusterEvents,
  ClusterHealth,
  ClusterPeer,
  Informer,
  Members,
  PinRecordReader,
  Pins,
  ReplicatedPinset,
  Servers
} from '../../ports.ts'
import { rpcMethods } from '../../rpc/methods.ts'
import { createTracker, type LocalPinTracker } from '../../tracker/tracker.ts'
import type { Endpoints } from '../listeners/endpoints.ts'
import { type PeerEnd, type Server, type ServerInit, startServer } from '../server/replicated-state.ts'
import { createChecks } from './checks.ts'
import { type IpfsNode, startIpfsNode } from './ipfs-node.ts'
import { serveMetrics } from './metrics.ts'
import { noteMetric } from './swarm-news.ts'

/** Before the members are known. */
const NOBODY: readonly PeerIdString[] = []

export interface PeerInit extends Omit<ServerInit, 'allocate'> {
  readonly version: string
  /** Serves metrics, even if the configuration does not enable them. */
  readonly stats: boolean
  readonly endpoints: Pick<Endpoints, 'registry' | 'serveRole'>
}

/** A peer that runs. */
export interface Peer extends AsyncDisposable {
  readonly raft: Server['raft']
  readonly consensus: RaftConsensus
  /** Removes a member, after its pins have moved to others if it is alive. */
  remove(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /** Why its IPFS node does not answer; undefined if it does. */
  ipfsFailure(): string | undefined
  /** @throws {StartError} when the peer does not become ready in time */
  waitReady(signal: AbortSignal): Promise<void>
}

/** What was started is stopped again if a part fails. */
export async function startPeer(init: PeerInit): Promise<Peer> {
  const { config, network, logger } = init
  await using parts = new AsyncDisposableStack()

  // The IPFS node takes the longest, so it starts first and the rest does not wait for it.
  const ipfs = parts.use(await startIpfsNode(config, logger('ipfs')))

  let members: RaftMembers | undefined
  const monitor = createMetricStore({ members: () => members?.ids() ?? [] })
  const isAlive = answersNow(network, monitor)
  const candidates = new Candidates(
    { monitor, members: () => members?.holders() ?? NOBODY, connected: () => network.connected(), isAlive },
    config.allocator.balanced.allocateBy
  )
  let isRemoved = false
  const onEnd = (end: PeerEnd): void => {
    isRemoved ||= end.type === 'removed'
    init.onEnd(end)
  }
  const server = parts.use(await startServer({ ...init, onEnd, allocate: (request) => candidates.allocate(request) }))
  members = server.members

  const repair = createRepair(init, server, candidates, isAlive)
  const leader = (): PeerIdString | undefined => server.consensus.leader()
  const obstacle = (): string => server.readiness.obstacle()
  const alerts = new Alerts({ id: network.id, members, monitor, isAlive, leader, obstacle, logger: logger('alerts') })
  const mirrors = new Mirrors(
    {
      ...server,
      monitor,
      datacenters: init.agent.datacenters,
      unpinUnchanged: (pin, options) => server.consensus.logUnpinUnchanged(pin, options),
      logger: logger('mirrors')
    },
    config.cluster.mirrors
  )
  const farNodes = new FarNodes({
    datacenters: init.agent.datacenters,
    isLeader: () => server.raft.status().role === 'leader',
    mayRead: (datacenter) => roleOfDatacenter(config.cluster.wan, datacenter) !== undefined,
    known: ipfs.swarm
  })
  const node = createNode({
    ...init,
    ...server,
    clusterId: init.group.clusterId,
    isRemoved: () => isRemoved,
    informers: [
      farNodes.informer(),
      mirrors.informer(),
      createLostWritesInformer(() => server.raft.metrics().alarms, 2 * config.cluster.monitorPingIntervalMs)
    ],
    ipfs,
    monitor,
    registry: init.endpoints.registry,
    report: async (metric) => ({
      alerts: alerts.list(),
      names: monitor.names(),
      metrics: metric === undefined ? [] : monitor.latest(metric)
    }),
    missingCopiesCount: () => repair.missingCopiesCount(),
    leader,
    mover: {
      move: (cid, from, to, options) => server.consensus.reallocate(cid, from, to, options),
      zones: () =>
        config.allocator.balanced.allocateBy
          .map((name) => monitor.latest(name))
          .filter((metrics) => metrics.some(({ partitionable }) => partitionable))
    }
  })
  parts.use(
    await serveMetrics(init, {
      raft: server.raft,
      pinset: server.pins,
      tracker: node.tracker,
      monitor,
      ipfsCounts: ipfs.counts,
      members: () => server.members.ids(),
      connected: () => network.connected()
    })
  )
  parts.use(
    init.endpoints.serveRole({
      peer: node.peer,
      events: node.events,
      servicesOf: (peer) => monitor.lastOf(SERVICES_METRIC, peer)?.value,
      pins: server.pins,
      tokens: server.tokens,
      connector: ipfs.connector,
      leader,
      ownRaft: () => ownRaftState(server.raft.status()),
      notReady: () => server.readiness.reason(),
      refusal: () => server.readiness.refusal(),
      ipfsFailure: () => ipfs.swarm.failure()
    })
  )
  const unfollow = server.pins.follow((change) => node.tracker.onChange(change))
  parts.defer(unfollow)
  await ipfs.started
  await server.stateComplete()
  parts.use(await node.start())
  alerts.start()
  parts.defer(() => alerts.stop())
  server.announce()
  server.answerClients({ monitor, peer: node.peer })
  for (const worker of [repair, server.expiry, mirrors]) parts.use(node.workers.run(worker))
  void farNodes.start()
  parts.defer(() => farNodes.stop())

  const running = parts.move()
  return {
    raft: server.raft,
    consensus: server.consensus,
    remove: (peer, options) => node.peer.peers.remove(peer, options),
    ipfsFailure: () => ipfs.swarm.failure(),
    waitReady: async (signal) => {
      await server.readiness.wait({ signal })
      await server.finishImport(signal)
    },
    [Symbol.asyncDispose]: () => running.disposeAsync()
  }
}

/** Whether a peer answers now. A process that hangs keeps its connections, and sends no metrics. */
function answersNow(network: Pick<Network, 'id' | 'connected'>, monitor: MetricStore): (peer: PeerIdString) => boolean {
  return (peer) => peer === network.id || (network.connected().has(peer) && monitor.current('ping', peer) !== undefined)
}

/** Moves pins away from peers that are gone, while this peer leads. */
function createRepair(
  { config, logger }: PeerInit,
  { members, pins, raft, consensus }: Server,
  candidates: Candidates,
  isAlive: (peer: PeerIdString) => boolean
): Repair {
  return new Repair(
    {
      members,
      pinset: pins,
      follow: (listener) => pins.follow(listener),
      isLeader: () => raft.status().role === 'leader',
      isAlive,
      choose: (pin, lost) =>
        candidates.allocate({
          pin: { ...pin, replicationFactorMin: 0 },
          existing: pin,
          userAllocations: [],
          excluded: lost
        }),
      reallocate: (cid, from, to, options) => consensus.reallocate(cid, from, to, options),
      logger: logger('repair')
    },
    repinGraceMs(config)
  )
}

/** How long a peer may be down before its pins move to others; undefined: they never do. */
const repinGraceMs = ({ cluster }: ServiceConfig): number | undefined =>
  cluster.disableRepinning ? undefined : cluster.repinGracePeriodMs

export interface NodeInit {
  readonly config: ServiceConfig
  readonly network: Pick<Network, 'id' | 'libp2p' | 'rpc' | 'connected' | 'bandwidth'>
  readonly clusterId: string
  readonly agent?: Agent | undefined
  readonly members: Members
  readonly servers: Servers
  /** See `ClusterPeerInit`. */
  readonly isRemoved?: () => boolean
  readonly pins: Pins
  /** The pins that the tracker compares with the IPFS node. */
  readonly ownPins: PinRecordReader
  /** @default true */
  readonly holdsPins?: boolean
  /** Missing on a client. */
  readonly pinset?: ReplicatedPinset | undefined
  readonly ipfs: IpfsNode
  readonly monitor: MetricStore
  /** The services of this node. */
  readonly registry: ServiceRegistry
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
  readonly version: string
  readonly logger: (component: string) => Logger
}

export interface Node {
  /** What clients call. */
  readonly peer: ClusterPeer
  readonly events: ClusterEvents
  readonly tracker: LocalPinTracker
  /** Starts and lists background work. */
  readonly workers: Workers
  /** Begins to pin, and to tell the members about this node. @returns stops it */
  start(): Promise<AsyncDisposable>
}

/** What a peer does whatever its role is: it holds its copies, measures itself, and answers clients and members. */
export function createNode(init: NodeInit): Node {
  const { config, network, members, pins, ipfs, monitor, registry, logger, version } = init
  const { id, libp2p, rpc } = network
  const { peername } = config.cluster
  const { connector, swarm } = ipfs
  void swarm.follow({ id, members, leader: init.leader, folder: config.folder })
  let isCaughtUp = false
  const caughtUp = async (options: AbortOptions): Promise<void> => {
    if (!isCaughtUp) await pins.refresh('linearizable', options)
    isCaughtUp = true
  }
  const { clusterId, holdsPins = true } = init
  const folders = folderLayout(config.folder)
  const keepsCopy = (cid: CidString, signal: AbortSignal): Promise<string | undefined> =>
    reasonToKeep(
      {
        id,
        holdsPins,
        pinset: pins,
        caughtUp,
        statusAt: (peer, cid, options) => rpc.call(peer, rpcMethods.tracker.status, { cid }, options)
      },
      cid,
      signal
    )
  connector.embedded?.setOwner({
    missingPins: createWantedPins({
      id,
      clusterId,
      holdsPins,
      folders,
      pinset: pins,
      caughtUp,
      reasonToKeep: keepsCopy
    }),
    onPinsLost: () => tracker.compare()
  })
  const tracker = createTracker(
    {
      peerId: id,
      peername: () => peername,
      connector,
      pinset: init.ownPins,
      folder: folders.tracker,
      logger: logger('pintracker'),
      ipfsId: () => swarm.id(),
      reasonToKeep: keepsCopy,
      onProblemsChanged: () => exchange.refresh('pin_problems')
    },
    {
      ...config.pinTracker.stateless,
      recoverIntervalMs: config.cluster.pinRecoverIntervalMs,
      pinTimeoutMs: config.ipfsConnector.pinTimeoutMs,
      unpinTimeoutMs: config.ipfsConnector.unpinTimeoutMs
    }
  )
  const exchange = new MetricsExchange(
    {
      rpc,
      informers: [
        ...createInformers(config, ipfs, tracker, registry, init.missingCopiesCount),
        ...(init.informers ?? [])
      ],
      logger: logger('monitor'),
      servers: () => members.list().flatMap(({ id, role }) => (role === 'server' ? [id] : [])),
      connected: () => network.connected(),
      put: (peer, { ttlMs, ...metric }) => {
        const isStored = monitor.put(peer, metric, ttlMs)
        noteMetric(swarm, peer, metric)
        return isStored
      }
    },
    id
  )
  const directory = new PeerDirectory({ libp2p, rpc, members, connector }, { id, peername, version })
  const checks = createChecks(init, tracker)
  const health = new PeerHealth({
    checks: (options, call) => checks.run(options, call),
    id,
    members,
    report: init.report,
    bandwidth: () => network.bandwidth(),
    connected: () => network.connected(),
    connector,
    rpc
  })
  const ipfsNodeOf = (member: PeerIdString) => swarm.nodeOf(member)
  const obstacleTo = checks.obstacleTo.bind(checks)
  const copies = new Copies({ members, pins, tracker, rpc, ipfsNodeOf, obstacleTo, logger: logger('cluster') }, id)
  const workers = new Workers()
  const peer = createClusterPeer(
    {
      health,
      members,
      servers: init.servers,
      pins,
      pinset: init.pinset,
      tracker,
      connector,
      rpc,
      directory,
      copies,
      mover: init.mover,
      workers
    },
    {
      id,
      peername,
      version,
      isRemoved: init.isRemoved,
      followerMode: config.cluster.followerMode,
      waitForLeaderMs: config.consensus.raft.waitForLeaderTimeoutMs,
      repinGraceMs: repinGraceMs(config),
      onCollected: () => exchange.refresh(config.informer.disk?.metricType ?? '')
    }
  )
  // Begins with the latest changes, which are in memory.
  const { leader, followPins = async (listener) => pins.follow(listener, 0) } = init
  const events = new EventHub({ peer, members, pins, leader, tracker, followPins, logger: logger('events') }, id)
  return {
    peer,
    events,
    tracker,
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
      await swarm.start(() => exchange.refresh('ping'))
      await exchange.start()
      parts.defer(() => exchange.stop())
      registry.follow(() => exchange.refresh('services'))
      return parts.move()
    }
  }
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
    ...(disk === undefined ? [] : [createDiskInformer(connector, () => tracker.count(), disk)]),
    ...(tags === undefined ? [] : [createTagsInformer(tags)]),
    ...(pinqueue === undefined ? [] : [createPinqueueInformer(tracker, pinqueue)])
  ]
}
