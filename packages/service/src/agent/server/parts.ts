/** Creates the parts that only a server has: the replicated state, allocation, alerts, and the background workers of a leader. */

import { flushCompileCache } from 'node:module'
import type { BackgroundWorker, Logger } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { JoinedServer } from '../../bootstrap/server.ts'
import { ownRaftState } from '../../consensus/leadership.ts'
import { removeClientFile } from '../../data-folder/client-file.ts'
import { type Group, writeMembership } from '../../data-folder/group-file.ts'
import { isMigrated } from '../../data-folder/migration-file.ts'
import { Mirrors } from '../../datacenters/mirrors/mirrors.ts'
import { roleOfDatacenter } from '../../datacenters/policy.ts'
import { RemoteIpfsNodes } from '../../datacenters/remote-ipfs-nodes.ts'
import type { RaftMembers } from '../../members/raft-members.ts'
import { Alerts } from '../../monitor/alerts.ts'
import { createLostWritesInformer } from '../../monitor/informers/lost-writes.ts'
import { SERVICES_METRIC } from '../../monitor/informers/services.ts'
import { createMetricStore, type MetricStore } from '../../monitor/metric-store.ts'
import { type Migration, openMigration } from '../../move-in/ipfs-cluster/migration.ts'
import type { Network } from '../../network/network.ts'
import { Candidates } from '../../pins/allocation/candidates.ts'
import { Repair } from '../../pins/placement/repair.ts'
import { KeptContent } from '../../pins/trash/kept-content.ts'
import { LocalTrash } from '../../pins/trash/local-trash.ts'
import type { LocalPinTracker } from '../../tracker/tracker.ts'
import type { OpenNode } from '../open-node.ts'
import type { RoleControl, RoleEnd, RoleParts } from '../role.ts'
import { nameRoutingOf, type ResolvingIpfsNode } from '../shared/names.ts'
import { repinGraceMs } from '../shared/peer.ts'
import { openBackups } from './backups.ts'
import { openReplicatedState, type ReplicatedState } from './replicated-state.ts'
import { createSeries } from './series.ts'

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
  const { config, network, agent, logger } = node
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
      config,
      network,
      agent,
      logger,
      group,
      nodeStart: joined.nodeStart,
      bootstrap: joined.bootstrap,
      knownPeers: joined.knownPeers,
      peerstorePeers: node.peerstorePeers.filter((id) => id !== network.id && network.trust.limitOf(id) === undefined),
      readyTimeoutMs:
        joined.forming && !(await isMigrated(config.folder)) ? config.consensus.raft.waitForLeaderTimeoutMs : undefined,
      signal: control.signal,
      onEnd,
      nameRouting: nameRoutingOf(config, ipfs.connector),
      connector: ipfs.connector,
      pausedFor,
      allocate: (request) => candidates.allocate(request)
    })
  )
  members = server.members

  const repair = createRepair(node, server, candidates, isAlive, pausedFor)
  const leader = (): PeerIdString | undefined => server.consensus.leader()
  migration = await openMigration({
    folder: config.folder,
    rpc: network.rpc,
    members,
    leader,
    pinset: {
      get: (cid) => server.ownPins.get(cid),
      caughtUp: (options) => server.consensus.readBarrier(options),
      commit: (pins, untilMs, options) =>
        server.consensus.logImport({ kind: 'batch', pins, unpins: [], untilMs }, options)
    },
    logger: logger('migration')
  })
  const backups = await openBackups(node, server, {
    clusterId: group.clusterId,
    monitor,
    isAlive,
    signal: control.signal
  })
  const alerts = new Alerts({
    id: network.id,
    members,
    monitor,
    isAlive,
    leader,
    electionProblem: () => server.readiness.electionProblem(),
    backups: () => backups.worker.schedule(),
    logger: logger('alerts')
  })
  const mirrors = new Mirrors(
    {
      members,
      pins: server.pins,
      raft: server.raft,
      monitor,
      datacenters: agent.datacenters,
      state: server.stored,
      consensus: server.consensus,
      logger: logger('mirrors')
    },
    config.cluster.mirrors
  )
  const remoteNodes = new RemoteIpfsNodes({
    datacenters: agent.datacenters,
    isLeader: () => server.raft.status().role === 'leader',
    mayRead: (datacenter) => roleOfDatacenter(config.cluster.wan, datacenter) !== undefined,
    known: ipfs.swarm
  })
  // The tracker releases purged content by itself when it starts.
  let tracker: LocalPinTracker | undefined
  const trash = new LocalTrash({
    state: server.stored,
    shards: server.shards,
    consensus: server.consensus,
    pins: server.pins,
    allocate: (request) => candidates.allocate(request),
    connector: ipfs.connector,
    content: new KeptContent({
      id: network.id,
      members,
      rpc: network.rpc,
      connector: ipfs.connector,
      releaseHere: async () => await tracker?.releaseKept(),
      logger: logger('cluster')
    })
  })
  const series = createSeries(server, ipfs)
  // The background workers of a server. `quorate-ctl workers` lists them.
  const workers: readonly BackgroundWorker[] = [
    repair,
    server.expiry,
    server.oldEntries,
    server.republisher,
    mirrors,
    backups.worker,
    ...(migration ? [migration] : [])
  ]
  return {
    sources: {
      clusterId: group.clusterId,
      members,
      servers: server.servers,
      pins: server.pins,
      trash,
      trashPages: (options) => server.stored.trashPages(options),
      ownPins: server.ownPins,
      backupState: server.backupState,
      names: server.ownNames,
      series,
      holdsPins: true,
      pinset: server.pinset,
      isRemoved: () => isRemoved,
      pausedFor,
      informers: [
        remoteNodes.informer(),
        mirrors.informer(),
        backups.informer,
        createLostWritesInformer(() => server.raft.metrics().alarms, 2 * config.cluster.monitorPingIntervalMs)
      ],
      monitor,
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
    },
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
    stateComplete: () => server.stateComplete(),
    start(peer) {
      tracker = peer.tracker
      alerts.start()
      parts.defer(() => alerts.stop())
      server.announce()
      server.answerClients({ monitor, peer: peer.api, trash })
      backups.records.onChange(() => peer.refreshMetric(backups.informer.name))
      for (const worker of workers) parts.use(peer.workers.run(worker))
      parts.use(series.start(network.rpc, peer))
      void remoteNodes.start()
      parts.defer(() => remoteNodes.stop())
    },
    async waitReady(signal) {
      await server.readiness.wait({ signal })
      await server.finishImport(signal)
      await writeMembership(config.folder, { clusterId: group.clusterId, state: 'member' })
      await removeClientFile(config.folder)
      return { peers: server.consensus.peers().length, leader: leader() ?? 'none' }
    },
    onReady() {
      flushCompileCache()
      remindOfAwaited(group, server, logger('cluster'))
    }
  }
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
