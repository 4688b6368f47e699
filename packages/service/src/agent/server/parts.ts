/**
 * Creates the parts that only a server has: the replicated state, the allocator, the alerts, and the background workers
 * that run on the leader.
 */

import type { AbortOptions, BackgroundWorker, Logger } from '@quorate/base'
import type { PeerIdString, Pin } from '@quorate/client/api'
import { clusterClock, type TrustedTime } from '@quorate/rules'
import type { JoinedServer } from '../../cluster/bootstrap/server.ts'
import { keepTrustedTime, readTrustedTime } from '../../cluster/consensus/clock-file.ts'
import { ClockWatch } from '../../cluster/consensus/clock-watch.ts'
import { ownRaftState } from '../../cluster/consensus/leadership.ts'
import { peersOf } from '../../cluster/consensus/member-names.ts'
import type { RaftMembers } from '../../cluster/members/raft-members.ts'
import { Alerts } from '../../cluster/monitor/alerts.ts'
import { createLostWritesInformer } from '../../cluster/monitor/informers/lost-writes.ts'
import { parsePing } from '../../cluster/monitor/informers/ping.ts'
import { SERVICES_METRIC } from '../../cluster/monitor/informers/services.ts'
import { MetricStore } from '../../cluster/monitor/metric-store.ts'
import type { Network } from '../../cluster/network/network.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { OpenFeatures, PeerParts, ServerParts } from '../../features/feature.ts'
import { removeClientFile } from '../../node/data-folder/client-file.ts'
import { type Group, writeMembership } from '../../node/data-folder/group-file.ts'
import { isMigrated } from '../../node/data-folder/migration-file.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { Candidates } from '../../pins/allocation/candidates.ts'
import { barredIn } from '../../pins/holders.ts'
import type { AllocatePin } from '../../pins/requests/local-pins.ts'
import type { LocalPinTracker } from '../../pins/tracker/tracker.ts'
import { KeptContent } from '../../pins/trash/kept-content.ts'
import { LocalTrash } from '../../pins/trash/local-trash.ts'
import { withDropped } from '../../state/names/dropped-versions.ts'
import type { OpenNode } from '../open-node.ts'
import type { RoleControl, RoleEnd, RoleParts } from '../role.ts'
import { metricTtlMs } from '../shared/components.ts'
import type { ResolvingIpfsNode } from '../shared/ipfs-node.ts'
import { finishImport } from './finish-import.ts'
import { openReplicatedState, type ReplicatedState } from './replicated-state.ts'
import { createRepair, createReplacements, createRetirement, createSweepers } from './workers.ts'

/** Stands in for the list of members until the replicated state is open. */
const NO_PEERS: readonly PeerIdString[] = []

/**
 * Opens the replicated state, and creates the parts of the server role.
 *
 * @param parts - receives the cleanup of everything that this function starts
 */
export async function openServerParts(
  node: OpenNode,
  joined: JoinedServer,
  control: RoleControl,
  { connector }: ResolvingIpfsNode,
  parts: AsyncDisposableStack,
  features: OpenFeatures
): Promise<RoleParts> {
  const { config, network, logger } = node
  const { id, rpc } = network
  const { group } = joined
  const { signal } = control
  let members: RaftMembers | undefined
  const monitor = new MetricStore({ members: () => members?.ids() ?? [] })
  const isAlive = answersNow(network, monitor)
  const candidates = new Candidates(
    {
      monitor,
      members: () => members?.holders() ?? NO_PEERS,
      connected: () => network.connected(),
      isAlive,
      rightsOf: (peer) => network.trust.rightsOf(peer),
      barred: () => (members === undefined ? undefined : barredIn(members))
    },
    config.allocator.balanced.allocateBy
  )
  const allocate: AllocatePin = (request) => candidates.allocate(request)
  let isRemoved = false
  const onEnd = (end: RoleEnd): void => {
    isRemoved ||= end.type === 'removed'
    control.finish(end)
  }
  const peerstorePeers = node.peerstorePeers.filter((peer) => peer !== id && network.trust.limitOf(peer) === undefined)
  const hasLimit = joined.forming && !(await isMigrated(config.folder))
  const readyTimeoutMs = hasLimit ? config.consensus.raft.waitForLeaderTimeoutMs : undefined
  const { policy } = node.endpoints
  const init = { ...node, ...joined, policy, peerstorePeers, readyTimeoutMs, signal, onEnd, connector, allocate }
  const trusted = await readTrustedTime(config.folder, joined.bootstrap !== undefined)
  let status: PeerParts['status'] | undefined
  const hasCopy = async (pin: Pin, call: AbortOptions): Promise<boolean> =>
    (await status?.survey(call).gapOf(pin)) === undefined
  const replicated = parts.use(await openReplicatedState({ ...init, hasCopy }))
  const server = { ...replicated, allocate, isAlive, monitor, pausedFor: () => features.hooks.pausedFor() }
  const { raft, state, consensus, readiness } = server
  members = server.members
  parts.defer(server.pins.follow((change) => candidates.onChange(change)))
  watchClocks(network, server, trusted, parts)
  parts.use(keepTrustedTime(config.folder, clusterClock, trusted, logger('cluster')))

  const repair = createRepair(node, server)
  const leader = (): PeerIdString | undefined => consensus.leader()
  const alerts = new Alerts({
    ...server,
    id,
    leader,
    electionProblem: () => readiness.electionProblem(),
    ofFeatures: () => features.all.flatMap((feature) => feature.problems?.() ?? []),
    logger: logger('alerts')
  })
  // The tracker does not exist until `start`. Releases before then can be skipped, because the tracker releases purged
  // content by itself when it starts.
  let tracker: LocalPinTracker | undefined
  const releaseHere = async (): Promise<void> => await tracker?.releaseKept()
  const content = new KeptContent({
    ...server,
    id,
    rpc,
    connector,
    releaseHere,
    tracker: () => tracker,
    logger: logger('cluster')
  })
  const trash = new LocalTrash({ ...server, connector, content })
  const forFeatures: ServerParts = {
    ...server,
    holderCount: () => server.members.holders().length,
    keptContent: content,
    datacenters: node.agent.datacenters,
    openPrivateApi: () => node.endpoints.openPrivateApi(),
    signal
  }
  return {
    sources: {
      clusterId: group.clusterId,
      members: server.members,
      servers: server.servers,
      pins: server.pins,
      pinset: server.pinset,
      ownPins: state,
      holdsPins: true,
      trash,
      trashPages: (options) => withDropped(state, state.trashPages(options)),
      foundingId: () => server.founding.known()?.id,
      onPing: (peer, value) => server.members.noteNode(peer, parsePing(value)?.node),
      monitor,
      lastServices: async (peer) => monitor.lastOf(SERVICES_METRIC, peer)?.value,
      report: async (metric) => ({
        alerts: alerts.list(),
        names: monitor.names(),
        metrics: metric === undefined ? [] : monitor.latest(metric)
      }),
      leader,
      mover: {
        move: (cid, from, to, options) => consensus.reallocate(cid, from, to, options),
        zones: () =>
          config.allocator.balanced.allocateBy
            .map((name) => monitor.latest(name))
            .filter((metrics) => metrics.some(({ partitionable }) => partitionable))
      },
      isRemoved: () => isRemoved,
      informers: [createLostWritesInformer(() => raft.metrics().alarms, metricTtlMs(config))],
      missingCopiesCount: () => repair.missingCopiesCount()
    },
    api: {
      servicesOf: (peer) => monitor.lastOf(SERVICES_METRIC, peer)?.value,
      tokens: server.tokens,
      ownRaft: () => ownRaftState(raft.status()),
      notReady: () => readiness.reason(),
      refusal: () => readiness.refusal()
    },
    raft,
    serverIds: () => consensus.peers(),
    stateComplete: server.stateComplete,
    openFeature: (feature, peer) => feature.onServer(peer, forFeatures),
    start(peer) {
      tracker = peer.tracker
      status = peer.status
      parts.use(alerts.start())
      server.announce()
      const openFeeds = () => features.all.flatMap((feature) => feature.openFeed?.() ?? [])
      server.answerClients({ monitor, peer: peer.api, trash, openFeeds })
      // The features start their own workers. `quorate-ctl workers` lists both kinds.
      const workers: readonly BackgroundWorker[] = [
        repair,
        ...createSweepers(node, server),
        createReplacements(server, peer, logger('cluster')),
        createRetirement(node, server, { ...peer.calls, lookUp: trash.lookUp })
      ]
      for (const worker of workers) parts.use(peer.workers.run(worker))
    },
    async waitReady(signal) {
      await readiness.wait({ signal })
      await clusterClock.whenKnown(signal)
      await finishImport({ ...server, folder: folderLayout(config.folder).imports, logger: logger('cluster') }, signal)
      await writeMembership(config.folder, { clusterId: group.clusterId, state: 'member' })
      await removeClientFile(config.folder)
      return { peers: consensus.peers().length, leader: leader() ?? 'none' }
    },
    onReady() {
      remindOfAwaited(group, server, logger('cluster'))
    }
  }
}

/** Keeps `clusterClock` in step with the clocks of the servers. */
function watchClocks(
  network: Network,
  { raft, consensus }: ReplicatedState,
  trusted: TrustedTime,
  parts: AsyncDisposableStack
): void {
  const watch = parts.use(
    new ClockWatch({
      clock: clusterClock,
      trusted,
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

/**
 * Returns a function that tells whether a peer is responsive. A connection alone is not enough, because a hung process
 * keeps its connections. The peer must also have sent a recent `ping` metric.
 */
function answersNow(network: Pick<Network, 'id' | 'connected'>, monitor: MetricStore): (peer: PeerIdString) => boolean {
  return (peer) => peer === network.id || (network.connected().has(peer) && monitor.current('ping', peer) !== undefined)
}

/** If the cluster was recovered from this server, logs a warning that lists the peers that have not rejoined yet. */
function remindOfAwaited({ awaited = [] }: Group, { consensus }: ReplicatedState, log: Logger): void {
  const missing = awaited.filter((id) => !consensus.peers().includes(id))
  if (missing.length === 0) return
  log.warn(
    { missing },
    'this cluster was recovered, and these peers have not rejoined yet: start each with --bootstrap <address of a member>'
  )
}
