/** Creates the parts that only a server has: the replicated state, allocation, alerts, and the background workers of a leader. */

import { flushCompileCache } from 'node:module'
import type { BackgroundWorker, Logger } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { clusterClock } from '@quorate/ports'
import type { JoinedServer } from '../../cluster/bootstrap/server.ts'
import { ClockWatch } from '../../cluster/consensus/clock-watch.ts'
import { ownRaftState } from '../../cluster/consensus/leadership.ts'
import { peersOf } from '../../cluster/consensus/member-names.ts'
import type { RaftMembers } from '../../cluster/members/raft-members.ts'
import { Alerts } from '../../cluster/monitor/alerts.ts'
import { createLostWritesInformer } from '../../cluster/monitor/informers/lost-writes.ts'
import { SERVICES_METRIC } from '../../cluster/monitor/informers/services.ts'
import { createMetricStore, type MetricStore } from '../../cluster/monitor/metric-store.ts'
import type { Network } from '../../cluster/network/network.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import { openBackups } from '../../features/backups/scheduled/on-server.ts'
import { Mirrors } from '../../features/datacenters/mirrors/mirrors.ts'
import { createMirrorsApi } from '../../features/datacenters/mirrors/mirrors-api.ts'
import { MIRRORS_METRIC, mirrorAlertIn } from '../../features/datacenters/mirrors/mirrors-metric.ts'
import { roleOfDatacenter } from '../../features/datacenters/policy.ts'
import { RemoteIpfsNodes } from '../../features/datacenters/remote-ipfs-nodes.ts'
import { type Migration, openMigration } from '../../features/move-in/ipfs-cluster/migration.ts'
import { nameRoutingOf, type ResolvingIpfsNode } from '../../features/names/resolve/resolving-connector.ts'
import { createSeries } from '../../features/names/versions/on-server.ts'
import type { DiscardAt } from '../../features/owners/discard.ts'
import { createOwners } from '../../features/owners/on-server.ts'
import { ClusterSearch } from '../../features/takedown/search/cluster-search.ts'
import { removeClientFile } from '../../node/data-folder/client-file.ts'
import { type Group, writeMembership } from '../../node/data-folder/group-file.ts'
import { isMigrated } from '../../node/data-folder/migration-file.ts'
import { Candidates } from '../../pins/allocation/candidates.ts'
import { Repair } from '../../pins/placement/repair.ts'
import type { AllocatePin } from '../../pins/requests/local-pins.ts'
import type { LocalPinTracker } from '../../pins/tracker/tracker.ts'
import { KeptContent } from '../../pins/trash/kept-content.ts'
import { LocalTrash } from '../../pins/trash/local-trash.ts'
import { withoutOwners } from '../../state/claims.ts'
import type { OpenNode } from '../open-node.ts'
import type { RoleControl, RoleEnd, RoleParts } from '../role.ts'
import { type PeerSources, repinGraceMs } from '../shared/peer.ts'
import { createReplacements } from './replacements.ts'
import { openReplicatedState, type ReplicatedState } from './replicated-state.ts'
import { createRetirement } from './retirement.ts'

/** Before the members are known. */
const NO_PEERS: readonly PeerIdString[] = []

/** @param parts - stops what this starts */
export async function openServerParts(
  node: OpenNode,
  joined: JoinedServer,
  control: RoleControl,
  ipfs: ResolvingIpfsNode,
  parts: AsyncDisposableStack
): Promise<RoleParts> {
  const { config, network, logger } = node
  const { group } = joined
  let members: RaftMembers | undefined
  const monitor = createMetricStore({ members: () => members?.ids() ?? [] })
  const isAlive = answersNow(network, monitor)
  const candidates = new Candidates(
    {
      monitor,
      members: () => members?.holders() ?? NO_PEERS,
      connected: () => network.connected(),
      isAlive,
      rightsOf: (peer) => network.trust.rightsOf(peer)
    },
    config.allocator.balanced.allocateBy
  )
  let migration: Migration | undefined
  const pausedFor = (): string | undefined => migration?.pausedFor()
  let isRemoved = false
  const onEnd = (end: RoleEnd): void => {
    isRemoved ||= end.type === 'removed'
    control.finish(end)
  }
  const server = parts.use(
    await openReplicatedState({
      ...(await startOf(node, joined)),
      signal: control.signal,
      onEnd,
      nameRouting: nameRoutingOf(config, ipfs.connector),
      connector: ipfs.connector,
      pausedFor,
      allocate: (request) => candidates.allocate(request)
    })
  )
  members = server.members
  watchClocks(network, server, parts)

  const repair = createRepair(node, server, candidates, isAlive, pausedFor)
  migration = await openServerMigration(node, server)
  const backups = await openBackups(node, server, {
    clusterId: group.clusterId,
    monitor,
    isAlive,
    signal: control.signal
  })
  const alerts = createAlerts(node, server, { monitor, isAlive, backups: () => backups.worker.schedule() })
  const { mirrors, remoteNodes } = createDatacenterParts(node, server, monitor, ipfs)
  // The tracker releases purged content by itself when it starts.
  let tracker: LocalPinTracker | undefined
  const { trash, content } = createTrash(node, server, candidates, ipfs, async () => await tracker?.releaseKept())
  let discardAt: DiscardAt | undefined
  const { owners, ownerClaims, sweeper, fetchWorker } = createOwners(server, {
    content,
    requests: server.ownerRequests,
    discardAt: (...call) => discardAt!(...call)
  })
  const series = createSeries(server, ipfs, node.endpoints.denyList, ownerClaims)
  // The background workers of a server. `quorate-ctl workers` lists them.
  const workers: readonly BackgroundWorker[] = [
    repair,
    server.expiry,
    server.oldEntries,
    sweeper,
    server.republisher,
    mirrors,
    backups.worker,
    ...(migration ? [migration] : [])
  ]
  return {
    sources: {
      clusterId: group.clusterId,
      ...sourcesOf(server, monitor, alerts, config),
      trash,
      owners,
      ownerClaims,
      series,
      serverSearch: new ClusterSearch({
        ...server,
        id: network.id,
        rpc: network.rpc,
        state: server.stored,
        connector: ipfs.connector
      }),
      mirrors: createMirrorsApi(
        { ...server, rpc: network.rpc, mirrors },
        { id: network.id, clusterId: group.clusterId }
      ),
      isRemoved: () => isRemoved,
      pausedFor,
      informers: [
        remoteNodes.informer(),
        mirrors.informer(),
        backups.informer,
        createLostWritesInformer(() => server.raft.metrics().alarms, 2 * config.cluster.monitorPingIntervalMs)
      ],
      missingCopiesCount: () => repair.missingCopiesCount()
    },
    ...viewsOf(server, monitor),
    start(peer) {
      tracker = peer.tracker
      discardAt = peer.discardAt
      alerts.start()
      parts.defer(() => alerts.stop())
      server.announce()
      server.answerClients({ monitor, peer: peer.api, trash, owners, ownerClaims })
      backups.records.onChange(() => peer.refreshMetric(backups.informer.name))
      for (const worker of workers) parts.use(peer.workers.run(worker))
      parts.use(peer.workers.run(fetchWorker(peer.api, config.ipfsConnector.pinTimeoutMs)))
      parts.use(peer.workers.run(createReplacements(server, peer, ipfs.connector, logger('cluster'))))
      const content = { ...peer.calls, lookUp: trash.lookUp }
      parts.use(peer.workers.run(createRetirement(node, server, { content, monitor, pausedFor })))
      parts.use(series.start(network.rpc, peer))
      void remoteNodes.start()
      parts.defer(() => remoteNodes.stop())
    },
    async waitReady(signal) {
      await server.readiness.wait({ signal })
      await clusterClock.whenKnown(signal)
      await server.finishImport(signal)
      await writeMembership(config.folder, { clusterId: group.clusterId, state: 'member' })
      await removeClientFile(config.folder)
      return { peers: server.consensus.peers().length, leader: server.consensus.leader() ?? 'none' }
    },
    onReady() {
      flushCompileCache()
      remindOfAwaited(group, server, logger('cluster'))
    }
  }
}

/** Keeps the cluster's clock set. */
function watchClocks(network: Network, { raft, consensus }: ReplicatedState, parts: AsyncDisposableStack): void {
  const watch = parts.use(
    new ClockWatch({
      clock: clusterClock,
      id: network.id,
      servers: () => consensus.peers(),
      isOnlyVoter: () => peersOf(raft.status().config.voters).join() === network.id,
      connected: () => network.connected(),
      ask: { one: (server, options) => network.rpc.call(server, rpcMethods.consensus.status, null, options) }
    })
  )
  parts.defer(raft.on('config', () => watch.wake()))
  parts.defer(raft.on('role', () => watch.wake()))
}

/** How this server enters its cluster. */
async function startOf({ config, network, agent, logger, ...node }: OpenNode, joined: JoinedServer) {
  const { group, nodeStart, bootstrap, knownPeers } = joined
  const peerstorePeers = node.peerstorePeers.filter(
    (id) => id !== network.id && network.trust.limitOf(id) === undefined
  )
  const hasLimit = joined.forming && !(await isMigrated(config.folder))
  const readyTimeoutMs = hasLimit ? config.consensus.raft.waitForLeaderTimeoutMs : undefined
  return { config, network, agent, logger, group, nodeStart, bootstrap, knownPeers, peerstorePeers, readyTimeoutMs }
}

/** What the parts that all peers share read from the state and the metrics of a server. */
function sourcesOf(server: ReplicatedState, monitor: MetricStore, alerts: Alerts, config: OpenNode['config']) {
  return {
    members: server.members,
    servers: server.servers,
    pins: server.pins,
    trashPages: (options) => server.stored.trashPages(options),
    ownPins: server.ownPins,
    backupState: server.backupState,
    names: server.ownNames,
    denials: server.denials,
    erasures: server.erasures,
    foundingId: () => server.founding.known()?.id,
    holdsPins: true,
    pinset: server.pinset,
    monitor,
    report: async (metric) => ({
      alerts: alerts.list(),
      names: monitor.names(),
      metrics: metric === undefined ? [] : monitor.latest(metric)
    }),
    leader: () => server.consensus.leader(),
    mover: {
      move: (cid, from, to, options) => server.consensus.reallocate(cid, from, to, options),
      zones: () =>
        config.allocator.balanced.allocateBy
          .map((name) => monitor.latest(name))
          .filter((metrics) => metrics.some(({ partitionable }) => partitionable))
    }
  } satisfies Partial<PeerSources>
}

/** What the endpoints and the process read from a server. */
function viewsOf(server: ReplicatedState, monitor: MetricStore) {
  return {
    api: {
      servicesOf: (peer) => monitor.lastOf(SERVICES_METRIC, peer)?.value,
      tokens: server.tokens,
      ownRaft: () => ownRaftState(server.raft.status()),
      notReady: () => server.readiness.reason(),
      refusal: () => server.readiness.refusal()
    },
    ownRecord: (id) => server.stored.names().get(id)?.published,
    raft: server.raft,
    serverIds: () => server.consensus.peers(),
    stateComplete: () => server.stateComplete()
  } satisfies Partial<RoleParts>
}

function openServerMigration(
  { config, network, logger }: OpenNode,
  server: ReplicatedState
): Promise<Migration | undefined> {
  return openMigration({
    folder: config.folder,
    rpc: network.rpc,
    members: server.members,
    leader: () => server.consensus.leader(),
    pinset: {
      get: async (cid) => withoutOwners(await server.stored.claims(cid))?.pin,
      caughtUp: (options) => server.consensus.readBarrier(options),
      commit: (pins, untilMs, options) =>
        server.consensus.logImport({ kind: 'batch', pins, unpins: [], untilMs }, options)
    },
    logger: logger('migration')
  })
}

function createAlerts(
  { network, logger }: OpenNode,
  server: ReplicatedState,
  parts: Pick<ConstructorParameters<typeof Alerts>[0], 'monitor' | 'isAlive' | 'backups'>
): Alerts {
  return new Alerts({
    ...parts,
    id: network.id,
    members: server.members,
    leader: () => server.consensus.leader(),
    electionProblem: () => server.readiness.electionProblem(),
    recovery: server.recovery,
    mirrorAlertOf: (peer) => mirrorAlertIn(parts.monitor.unexpired(MIRRORS_METRIC, peer)?.value),
    logger: logger('alerts')
  })
}

/** The parts that work with other datacenters. */
function createDatacenterParts(
  { config, agent: { datacenters }, logger }: OpenNode,
  { members, pins, raft, stored, consensus }: ReplicatedState,
  monitor: MetricStore,
  ipfs: ResolvingIpfsNode
): { readonly mirrors: Mirrors; readonly remoteNodes: RemoteIpfsNodes } {
  const mirrors = new Mirrors(
    { members, pins, raft, monitor, datacenters, state: stored, consensus, logger: logger('mirrors') },
    config.cluster.mirrors
  )
  const remoteNodes = new RemoteIpfsNodes({
    datacenters,
    isLeader: () => raft.status().role === 'leader',
    mayRead: (datacenter) => roleOfDatacenter(config.cluster.wan, datacenter) !== undefined,
    known: ipfs.swarm
  })
  return { mirrors, remoteNodes }
}

function createTrash(
  { network: { id, rpc }, logger }: OpenNode,
  { stored, shards, consensus, pins, members }: ReplicatedState,
  candidates: Candidates,
  { connector }: ResolvingIpfsNode,
  releaseHere: () => Promise<void>
): { readonly trash: LocalTrash; readonly content: KeptContent } {
  const content = new KeptContent({ id, members, rpc, connector, releaseHere, logger: logger('cluster') })
  const allocate: AllocatePin = (request) => candidates.allocate(request)
  return { trash: new LocalTrash({ state: stored, shards, consensus, pins, allocate, connector, content }), content }
}

/** Whether a peer answers now. A process that hangs keeps its connections, and sends no metrics. */
function answersNow(network: Pick<Network, 'id' | 'connected'>, monitor: MetricStore): (peer: PeerIdString) => boolean {
  return (peer) => peer === network.id || (network.connected().has(peer) && monitor.current('ping', peer) !== undefined)
}

/** Moves pins away from peers that are gone, while this peer leads. */
function createRepair(
  { config, logger }: OpenNode,
  { members, pins, raft, consensus }: ReplicatedState,
  candidates: Candidates,
  isAlive: (peer: PeerIdString) => boolean,
  pausedFor: () => string | undefined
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
          excluded: lost,
          wantedMin: pin.replicationFactorMin
        }),
      reallocate: (cid, from, to, options) => consensus.reallocate(cid, from, to, options),
      pausedFor,
      logger: logger('repair')
    },
    repinGraceMs(config)
  )
}

/** After a recovery from this peer, lists the peers that have not rejoined yet. */
function remindOfAwaited({ awaited = [] }: Group, { consensus }: ReplicatedState, log: Logger): void {
  const missing = awaited.filter((id) => !consensus.peers().includes(id))
  if (missing.length === 0) return
  log.warn(
    { missing },
    'this cluster was recovered, and these peers have not rejoined yet: start each with --bootstrap <address of a member>'
  )
}
