/**
 * Creates the parts that only a client has. A client takes no part in consensus and does not store the pinset. It sends
 * its reads and writes to a server instead (`client-role/`).
 */

import { peerIdFromString } from '@libp2p/peer-id'
import { errorMessage, retry, untilAborted } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { ClusterHealth, Member, PinRecordReader, Servers } from '@quorate/ports'
import { SessionClient } from '@quorate/raft'
import { clusterClock } from '@quorate/rules'
import { ClientMembers, type FollowedMember } from '../../client-role/client-members.ts'
import { createFollowPins } from '../../client-role/follow-pins.ts'
import { FollowedServices } from '../../client-role/followed-services.ts'
import { remoteTokens } from '../../client-role/followed-tokens.ts'
import { Follower } from '../../client-role/follower.ts'
import { relay } from '../../client-role/relay.ts'
import { RemotePins } from '../../client-role/remote-pins.ts'
import { remoteServers } from '../../client-role/remote-servers.ts'
import { SameCluster } from '../../client-role/same-cluster.ts'
import { Seen, type ServerCalls, serverCalls } from '../../client-role/server-calls.ts'
import { ServerConnections } from '../../client-role/server-connections.ts'
import { ServerLink } from '../../client-role/server-link.ts'
import type { ClientBootstrap } from '../../cluster/bootstrap/client.ts'
import { isRebuilt, keepContentOfClient } from '../../cluster/bootstrap/rebuilt-cluster.ts'
import { ClockWatch } from '../../cluster/consensus/clock-watch.ts'
import { WriteSession } from '../../cluster/consensus/write-session.ts'
import type { ServerAddresses } from '../../cluster/members/pool.ts'
import { MetricStore } from '../../cluster/monitor/metric-store.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { OpenFeatures } from '../../features/feature.ts'
import { writeFoundingId } from '../../node/data-folder/founding-file.ts'
import { ChangeFeed } from '../../state/pins/change-feed.ts'
import type { OpenNode } from '../open-node.ts'
import type { RoleParts } from '../role.ts'
import { storingIn } from '../shared/components.ts'
import type { IpfsNode } from '../shared/ipfs-node.ts'
import { noteMembers } from '../shared/swarm-news.ts'

/** Time allowed for committing a write, in addition to the time that the write may wait for a leader. */
const WRITE_MARGIN_MS = 5_000
const MEMBERSHIP_TIMEOUT_MS = 5_000
const REJOIN_PAUSE_MS = 5_000
/**
 * Maximum time for finding a server to join through. It is long because a server that has just started answers only
 * after it has loaded the cluster's state.
 */
const JOIN_MS = 120_000

export interface ClientInit extends ClientBootstrap, Pick<OpenNode, 'config' | 'network' | 'pool' | 'logger'> {
  /** Aborts the start of the client. */
  readonly signal: AbortSignal
  /** Called when the servers or their addresses have changed. */
  readonly onServers: (servers: readonly ServerAddresses[]) => void
  /**
   * Called when the leader has confirmed that this peer is not a client of the cluster any more.
   *
   * @param byRebuild - true if the reason is that the cluster was rebuilt under the same cluster ID
   */
  readonly onRemoved: (byRebuild: boolean) => void
}

/**
 * Connects to the servers, joins the cluster if necessary, and creates the parts of the client role.
 *
 * @param parts - receives the cleanup of everything that this function starts
 */
export async function openClientParts(
  init: ClientInit,
  ipfs: IpfsNode,
  parts: AsyncDisposableStack,
  features: OpenFeatures
): Promise<RoleParts> {
  const { config, network, logger } = init
  const { rpc } = network
  const holdsPins = config.cluster.pinContent
  const { members, servers, link, onMembers } = await followMembers(init, ipfs, parts)
  const seen = new Seen()
  const changes = new ChangeFeed(0)
  const calls = await openCalls(init, link, seen)
  const pins = new RemotePins(calls, changes)
  const managed = remoteServers(calls)
  answerMembership(init, members)

  const report: ClusterHealth['report'] = (metric, options = {}) =>
    link.call('read the health of the cluster', rpcMethods.health.report, { metric }, options)
  const services = new FollowedServices(report, logger('services'))
  const leader = (): PeerIdString | undefined => seen.leader
  let wasRemoved = false
  let hasStarted = false
  const tokens = remoteTokens(calls, pins, () => storingIn(network, network.id) !== undefined)
  const notReady = (): string | undefined => (hasStarted ? undefined : 'this peer is not ready yet: it is starting')
  const follower = new Follower({
    receivers: () => features.all.flatMap(({ receiver }) => receiver ?? []),
    rpc,
    link,
    seen,
    changes,
    logger: logger('cluster'),
    onMembers,
    onInviteOnly: () => members.setInviteOnly(),
    onTokens: tokens.receive,
    onFoundingId: (id) => noteFoundingId(init, id),
    onRefused: async (server, signal) => {
      wasRemoved ||= await tellIfRemoved(init, server, signal)
    }
  })
  return {
    sources: {
      clusterId: init.clusterId,
      members,
      servers: managed,
      isRemoved: () => wasRemoved,
      pins,
      trash: { ...relay(rpcMethods.trash, calls), lookUp: pins.lookUp },
      ownPins: holdsPins ? pins.own() : noPins,
      holdsPins,
      monitor: new MetricStore({ members: () => members.ids() }),
      report,
      lastServices: async (peer) => {
        await services.refresh()
        return services.valueOf(peer)
      },
      missingCopiesCount: () => undefined,
      leader,
      followPins: createFollowPins(link),
      // A server that is starting lacks this method. That is no reason to change the server.
      activity: (options) =>
        link.ask('read the activity of the cluster', options, (server, signal) =>
          rpc.call(server, rpcMethods.health.activity, null, { signal }).then(
            ({ samples }) => samples,
            () => []
          )
        ),
      mover: relay(rpcMethods.placement, calls).rebalance
    },
    api: {
      servicesOf: services.valueOf,
      refreshServices: services.refresh,
      asksServer: true,
      tokens: tokens.api,
      notReady,
      refusal: notReady
    },
    openFeature: (feature, peer) => feature.onClient(peer, calls),
    raft: undefined,
    serverIds: servers,
    connect() {
      // A storing member is not allowed to read the servers' clocks, and does not need them. It sets no deadlines, and
      // a server decides when its copies expire.
      if (config.cluster.role !== 'storing') parts.use(watchClocks(init, members, managed))
      follower.start()
      parts.defer(() => follower.stop())
      parts.defer(keepSettingKnown(members, follower, calls, { id: network.id, holdsPins }))
    },
    async start() {
      hasStarted = true
      await services.start()
      parts.defer(() => services.stop())
    },
    async waitReady(signal) {
      await untilAborted(follower.connected(), signal)
      signal.throwIfAborted()
      await clusterClock.whenKnown(signal)
      return { role: 'client', server: link.server() }
    }
  }
}

const watchClocks = ({ network }: ClientInit, members: ClientMembers, servers: Servers): ClockWatch =>
  new ClockWatch({
    clock: clusterClock,
    id: network.id,
    servers: () => members.servers(),
    connected: () => network.connected(),
    ask: { all: (options) => servers.status(options) }
  })

/**
 * Keeps track of the members, and stays connected to the servers. Servers are known from the previous run and from
 * gossip.
 */
async function followMembers(init: ClientInit, ipfs: IpfsNode, parts: AsyncDisposableStack) {
  const { config, network, pool, logger } = init
  const { id, addressBook } = network
  const { peername, datacenter, pinContent } = config.cluster
  const members = new ClientMembers({ id, peername, datacenter, holdsPins: pinContent })
  network.setMembershipTest(
    (peer) => members.has(peer),
    (peer) => members.servers().includes(peer)
  )
  network.trust.follow(members)
  for (const server of init.servers) await addressBook.learn(server)
  members.set(init.servers.map(unseenServer))

  // Gossip reveals new servers and changed addresses even before the client has reached any server.
  const servers = (): readonly PeerIdString[] => [
    ...new Set([...members.servers(), ...pool.serversIn(init.clusterId).map((server) => server.id)])
  ]
  const stopped = parts.adopt(new AbortController(), (controller) => controller.abort())
  const connectionsTo = (server: PeerIdString) => network.libp2p.getConnections(peerIdFromString(server))
  const sameCluster = new SameCluster(
    { rpc: network.rpc, connectionsTo, logger: logger('cluster'), signal: stopped.signal },
    init.clusterId
  )
  const link = new ServerLink({ rpc: network.rpc, servers, sameCluster, logger: logger('cluster') })
  const onGossip = pool.gossip.follow((peer, member) => {
    if (member?.role !== 'server') return
    if (member.status === 'alive') void addressBook.learn({ id: peer, addresses: member.addresses })
    else if (member.status !== 'suspect') link.leave(peer, `it has ${member.status}`)
  })
  parts.defer(onGossip)

  const connections = new ServerConnections(addressBook, init.onServers)
  parts.defer(() => connections.stop())
  const onMembers = (list: readonly FollowedMember[]): void => {
    const before = new Map(members.list().map((member) => [member.id, member.addresses.join()]))
    members.set(list)
    for (const member of list) {
      if (before.get(member.id) !== member.addresses.join()) void addressBook.learn(member)
    }
    noteMembers(ipfs.swarm, list)
    connections.update(list.filter(({ role }) => role === 'server'))
    network.setLeader(link.server())
  }
  return { members, servers, link, onMembers }
}

/**
 * Returns the object that reads and writes through a server. If this peer is not a member yet, it first joins the
 * cluster as a client.
 */
async function openCalls(
  { config, network, clusterId, joined, logger, signal }: ClientInit,
  link: ServerLink,
  seen: Seen
): Promise<ServerCalls> {
  const { libp2p, rpc, sessions } = network
  const { peername, datacenter, pinContent: holdsPins } = config.cluster
  const timeoutMs = config.consensus.raft.waitForLeaderTimeoutMs + WRITE_MARGIN_MS
  const onlyStores = config.cluster.role === 'storing'
  const join = async (server: PeerIdString, returns: boolean, signal: AbortSignal): Promise<number> => {
    const addresses = libp2p.getMultiaddrs().map(String)
    const request = { peername, datacenter, addresses, process: sessions.session, holdsPins, returns, onlyStores }
    const hasKubo = config.ipfsConnector.kind !== 'embedded'
    const { session } = await rpc.call(
      server,
      rpcMethods.cluster.joinClient,
      { ...request, hasKubo },
      { signal, timeoutMs }
    )
    // Later reads and the update stream wait until their server has applied the log entry that added this client.
    seen.through(session)
    return session
  }
  const numbers = new SessionClient()
  if (!joined) {
    // A storing member may be started long before its servers, so its wait has no time limit.
    const findMs = onlyStores ? Number.POSITIVE_INFINITY : JOIN_MS
    const session = await link.ask('join the cluster', { signal, findMs }, async (server, signal) => {
      // If this peer was in an earlier cluster, its list of held pins is dropped so that it keeps that content. This
      // must precede the join. Otherwise a crash in between would leave a member with the old list.
      await keepContentOfClient(config, await askMembership(network, server, signal), logger('cluster'))
      return await join(server, false, signal)
    })
    numbers.opened(session)
    logger('cluster').info({ clusterId }, 'joined the cluster as a client')
  }
  const openSession = (server: PeerIdString, signal: AbortSignal): Promise<number> => join(server, true, signal)
  return serverCalls({ rpc, link, seen, session: new WriteSession(numbers), openSession, writeTimeoutMs: timeoutMs })
}

/**
 * Joins again if `pin_content` differs from the value that the servers have recorded for this client. The servers then
 * move pins away from the client, or begin to allocate pins to it.
 *
 * @returns a function that cancels the attempt
 */
function keepSettingKnown(
  members: ClientMembers,
  follower: Follower,
  calls: ServerCalls,
  { id, holdsPins }: Pick<Member, 'id' | 'holdsPins'>
): () => void {
  const stopping = new AbortController()
  const { signal } = stopping
  const tell = async (): Promise<void> => {
    await follower.connected()
    const known = members.list().find((member) => member.id === id)
    if (known?.holdsPins === holdsPins) return
    await retry(() => calls.joinAgain({ signal }), { firstPauseMs: REJOIN_PAUSE_MS, signal })
  }
  // The promise rejects only when the client stops.
  tell().catch(() => undefined)
  return () => stopping.abort()
}

/** Answers other nodes that ask which cluster this client belongs to, and where its servers are. */
function answerMembership({ network, clusterId }: ClientInit, members: ClientMembers): void {
  network.rpc.handle(rpcMethods.cluster.membership, async () => ({
    clusterId,
    confirmed: false,
    member: false,
    names: [],
    tookPart: false,
    peers: members
      .list()
      .filter(({ role }) => role === 'server')
      .map((server) => ({ id: server.id, peername: server.peername, addresses: [...server.addresses] }))
  }))
}

const askMembership = ({ rpc }: ClientInit['network'], server: PeerIdString, signal: AbortSignal) =>
  rpc.call(server, rpcMethods.cluster.membership, null, { signal, timeoutMs: MEMBERSHIP_TIMEOUT_MS })

/**
 * Asks a server whether this peer is still a client of the cluster. Calls `onRemoved` if the leader confirms that it is
 * not.
 *
 * @returns true if this peer was removed
 */
async function tellIfRemoved(
  { config, network, clusterId, onRemoved }: ClientInit,
  server: PeerIdString,
  signal: AbortSignal
): Promise<boolean> {
  const answer = await askMembership(network, server, signal)
  if (answer.clusterId !== clusterId || !answer.confirmed || answer.client !== false) return false
  onRemoved(await isRebuilt(config.folder, answer.founding))
  return true
}

/**
 * Saves the cluster's founding ID. A failure is only logged, because a client must keep working on a full disk. The
 * write is retried at the next connection to a server.
 */
const noteFoundingId = ({ config, logger }: ClientInit, id: string): Promise<void> =>
  writeFoundingId(config.folder, id).catch((error: unknown) =>
    logger('cluster').warn({ error: errorMessage(error) }, 'cannot store the founding ID of the cluster')
  )

/** An empty pinset, for the tracker of a client that is configured to store no content. */
const noPins: PinRecordReader = {
  get: async () => undefined,
  async *list() {},
  async *pages() {},
  count: () => 0
}

/** Describes a server that is known from before, but has not answered since this process started. */
const unseenServer = ({ id, addresses }: ServerAddresses): FollowedMember => ({
  id,
  addresses,
  peername: '',
  role: 'server',
  status: 'failed',
  datacenter: '',
  tags: {},
  draining: false,
  holdsPins: true,
  ipfsAddresses: []
})
