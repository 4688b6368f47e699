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
import type { OpenFeatures, ServerParts } from '../../features/feature.ts'
import { removeClientFile } from '../../node/data-folder/client-file.ts'
import { type Group, writeMembership } from '../../node/data-folder/group-file.ts'
import { isMigrated } from '../../node/data-folder/migration-file.ts'
import { Candidates } from '../../pins/allocation/candidates.ts'
import { Repair } from '../../pins/placement/repair.ts'
import type { AllocatePin } from '../../pins/requests/local-pins.ts'
import type { LocalPinTracker } from '../../pins/tracker/tracker.ts'
import { KeptContent } from '../../pins/trash/kept-content.ts'
import { LocalTrash } from '../../pins/trash/local-trash.ts'
import type { OpenNode } from '../open-node.ts'
import type { RoleControl, RoleEnd, RoleParts } from '../role.ts'
import { type PeerSources, repinGraceMs } from '../shared/components.ts'
import type { ResolvingIpfsNode } from '../shared/ipfs-node.ts'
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
  parts: AsyncDisposableStack,
  features: OpenFeatures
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
  const pausedFor = (): string | undefined => features.hooks.pausedFor()
  const allocate: AllocatePin = (request) => candidates.allocate(request)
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
      connector: ipfs.connector,
      pausedFor,
      allocate
    })
  )
  members = server.members
  watchClocks(network, server, parts)

  const repair = createRepair(node, server, candidates, isAlive, pausedFor)
  const alerts = new Alerts({
    id: network.id,
    members: server.members,
    monitor,
    isAlive,
    leader: () => server.consensus.leader(),
    electionProblem: () => server.readiness.electionProblem(),
    recovery: server.recovery,
    ofFeatures: () => features.all.flatMap((feature) => feature.problems?.() ?? []),
    logger: logger('alerts')
  })
  // The tracker releases purged content by itself when it starts.
  let tracker: LocalPinTracker | undefined
  const { trash, content } = createTrash(node, server, allocate, ipfs, async () => await tracker?.releaseKept())
  const forFeatures: ServerParts = {
    ...server,
    allocate,
    holderCount: () => server.members.holders().length,
    keptContent: content,
    monitor,
    datacenters: node.agent.datacenters,
    isLeader: () => server.raft.status().role === 'leader',
    isAlive,
    openPrivateApi: () => node.endpoints.openPrivateApi(),
    signal: control.signal
  }
  return {
    sources: {
      clusterId: group.clusterId,
      ...sourcesOf(server, monitor, alerts, config),
      trash,
      isRemoved: () => isRemoved,
      informers: [
        createLostWritesInformer(() => server.raft.metrics().alarms, 2 * config.cluster.monitorPingIntervalMs)
      ],
      missingCopiesCount: () => repair.missingCopiesCount()
    },
    ...viewsOf(server, monitor),
    openFeature: (feature, peer) => feature.onServer(peer, forFeatures),
    start(peer) {
      tracker = peer.tracker
      alerts.start()
      parts.defer(() => alerts.stop())
      server.announce()
      const openFeeds = () => features.all.flatMap((feature) => feature.openFeed?.() ?? [])
      server.answerClients({ monitor, peer: peer.api, trash, openFeeds })
      // The background workers of a server, without those of the features. `quorate-ctl workers` lists them.
      const workers: readonly BackgroundWorker[] = [
        repair,
        server.expiry,
        server.oldEntries,
        createReplacements(server, peer, logger('cluster')),
        createRetirement(node, server, { content: { ...peer.calls, lookUp: trash.lookUp }, monitor, pausedFor })
      ]
      for (const worker of workers) parts.use(peer.workers.run(worker))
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
    trashPages: (options) => server.state.trashPages(options),
    ownPins: server.state,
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
    raft: server.raft,
    serverIds: () => server.consensus.peers(),
    stateComplete: () => server.stateComplete()
  } satisfies Partial<RoleParts>
}

function createTrash(
  { network: { id, rpc }, logger }: OpenNode,
  { state, shards, consensus, pins, members }: ReplicatedState,
  allocate: AllocatePin,
  { connector }: ResolvingIpfsNode,
  releaseHere: () => Promise<void>
): { readonly trash: LocalTrash; readonly content: KeptContent } {
  const content = new KeptContent({ id, members, rpc, connector, releaseHere, logger: logger('cluster') })
  return { trash: new LocalTrash({ state, shards, consensus, pins, allocate, connector, content }), content }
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
