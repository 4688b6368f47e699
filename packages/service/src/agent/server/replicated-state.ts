/**
 * Opens the replicated state of a server, with consensus and membership. The rest of the process uses them only through the returned
 * `ReplicatedState`.
 */

import { Deadline } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { AccessTokens, HttpAgent, Pins, ReplicatedPinset } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import { type AnswerClientsComponents, answerClients } from '../../client-role/answer-clients.ts'
import { createClientChecks } from '../../client-role/client-checks.ts'
import { clusterTokens, spendOnServer } from '../../cluster/access/cluster-tokens.ts'
import { configuresInviteOnly } from '../../cluster/access/trust.ts'
import { resetMissingDigest } from '../../cluster/consensus/digest-reset.ts'
import { FoundingIdRecorder } from '../../cluster/consensus/founding-id.ts'
import { Leadership } from '../../cluster/consensus/leadership.ts'
import { Membership } from '../../cluster/consensus/membership.ts'
import { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { Admissions, rightsInState } from '../../cluster/members/admissions.ts'
import { answerStrangers } from '../../cluster/members/introductions.ts'
import { MembershipWatch, type Recovery } from '../../cluster/members/membership-watch.ts'
import { PeerRecordPublisher } from '../../cluster/members/peer-record.ts'
import { RaftMembers } from '../../cluster/members/raft-members.ts'
import { knowNames } from '../../cluster/peer-names.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import { sharedSecretProblem } from '../../features/datacenters/index.ts'
import type { ServerParts } from '../../features/feature.ts'
import { writeFoundingId } from '../../node/data-folder/founding-file.ts'
import { nameIn } from '../../node/data-folder/group-file.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { type AllocatePin, LocalPins } from '../../pins/requests/local-pins.ts'
import { ShardClaims, type ShardClaimsComponents } from '../../pins/shards/shard-claims.ts'
import { ChangeFeed } from '../../state/change-feed.ts'
import type { OpResult } from '../../state/ops.ts'
import { openPinsetState, type PinsetState } from '../../state/pinset-state.ts'
import type { RoleEnd } from '../role.ts'
import { stateCaughtUp } from './catch-up.ts'
import { requireRebuildable } from './damaged-state.ts'
import { openRaftNode, type RaftNode, type RaftNodeInit } from './raft-node.ts'
import { Readiness } from './readiness.ts'

/** How long a peer that is to be added may take to say which cluster it belongs to. */
const CLUSTER_ID_TIMEOUT_MS = 5_000
/** How long a list waits for the newest changes, before this peer sends what it has. */
const PINSET_TIMEOUT_MS = 1_000

export interface ReplicatedStateInit extends RaftNodeInit {
  /** The start fails after this time without a leader; undefined: no limit. */
  readonly readyTimeoutMs: number | undefined
  /** The peer cannot go on as it is. Called once, or more often if several things come together. */
  readonly onEnd: (end: RoleEnd) => void
  /** Knows the nodes around this one. */
  readonly agent: HttpAgent
  /** Chooses the peers of a pin that does not go everywhere. */
  readonly allocate: AllocatePin
  /** Reads the shard lists of IPFS Cluster. */
  readonly connector: ShardClaimsComponents['connector']
}

type OfferedToFeatures = 'raft' | 'consensus' | 'state' | 'pins' | 'shards' | 'founding' | 'tokens' | 'checks'

export interface ReplicatedState extends AsyncDisposable, Pick<ServerParts, OfferedToFeatures | 'isLeader'> {
  readonly members: RaftMembers
  readonly servers: Leadership
  readonly pinset: ReplicatedPinset
  readonly membership: Membership
  readonly readiness: Readiness
  /** See `MembershipWatch`. */
  readonly recovery: () => Recovery | undefined
  /** Resolves once the state holds what was committed before the start. Until then pins are missing in it, and the tracker must not see it. */
  stateComplete(): Promise<void>
  /** Tells the members where this node listens, from now on. */
  announce(): void
  /** Lets clients join, read and write through this server, from now on. */
  answerClients(parts: Pick<AnswerClientsComponents, 'monitor' | 'peer' | 'trash' | 'openFeeds'>): void
}

/** What was started is stopped again if a part fails. */
export async function openReplicatedState(init: ReplicatedStateInit): Promise<ReplicatedState> {
  const { config, network, group, logger } = init
  const { id } = network
  await using parts = new AsyncDisposableStack()

  // The state publishes nothing before it is open.
  let changes: ChangeFeed | undefined
  const state = await openPinsetState({
    folder: folderLayout(config.folder).state,
    onChange: (change, index) => changes?.publish(change, index),
    onDamagedTable: (error) => requireRebuildable(init, error)
  })
  parts.defer(() => state.close())
  changes = new ChangeFeed(state.appliedIndex())
  const hasState = state.appliedIndex() > 0
  const node = parts.use(await openRaftNode(init, state))
  const { raft } = node
  raft.on('halt', ({ reason }) => init.onEnd({ type: 'halted', reason }))
  parts.defer(resetMissingDigest(raft, state, logger('consensus')))
  const isRebuilt = state.appliedIndex() === 0 && raft.status().lastIndex > 0

  const core = startConsensus(init, node, state, parts)
  const { consensus } = core
  const { records, recovery } = startMembership(init, node, core, parts)
  const { members, servers } = startMembers(init, core, parts)
  const founding = keepFounding(init, core, parts)
  const { trust } = network
  const shards = new ShardClaims({ state, consensus, connector: init.connector })
  parts.defer(changes.follow((change) => shards.onChange(change)))
  const pins = new LocalPins(
    { consensus, state, shards, changes, allocate: init.allocate },
    { replication: config.cluster, readTimeoutMs: config.consensus.raft.readTimeoutMs }
  )
  const readiness = new Readiness(
    {
      raft,
      connected: () => network.answering(),
      isOlderCopy: () => node.isOlderCopy(),
      recovery,
      logger: logger('cluster')
    },
    { name: nameIn(group, id), timeoutMs: init.readyTimeoutMs, hasState }
  )
  const checks = createClientChecks({ rpc: network.rpc, raft, records: state.peerRecords, readiness }, id)
  const common = { ...core, members, servers, pins }
  const running = parts.move()
  return {
    ...common,
    checks,
    shards,
    pinset: { view: () => state.view(), reaches: (index, { signal } = {}) => reaches(raft, index, signal) },
    tokens: tokensIn(state, consensus, pins),
    founding,
    readiness,
    recovery,
    isLeader: () => raft.status().role === 'leader',
    stateComplete: async () => {
      if (isRebuilt) await stateCaughtUp(raft, node.starting)
    },
    announce: () => records.start(),
    answerClients: (given) =>
      answerClients(
        {
          ...given,
          ...common,
          rpc: network.rpc,
          records: state.peerRecords,
          pinRecords: (options) => state.records(options),
          tokens: () => state.tokens(),
          watchTokens: (listener) => state.watchTokens(listener),
          trust,
          admission: { isTrusted: network.isTrusted, trust, datacenter: config.cluster.datacenter }
        },
        id,
        checks
      ),
    [Symbol.asyncDispose]: () => running.disposeAsync()
  }
}

function tokensIn(state: PinsetState, consensus: RaftConsensus, pins: Pins): AccessTokens {
  const tokens = clusterTokens({
    records: () => state.tokens(),
    create: (record, options) => consensus.createToken(record, options),
    revoke: (id, options) => consensus.revokeToken(id, options),
    spend: (text, options) => spendOnServer({ tokens: () => state.tokens(), consensus }, text, options),
    refresh: (_id, options) => pins.refresh('default', options)
  })
  state.watchTokens(tokens.changed)
  return tokens
}

async function reaches(raft: Raft<OpResult>, index: number, signal: AbortSignal | undefined): Promise<boolean> {
  using deadline = new Deadline(PINSET_TIMEOUT_MS, signal)
  try {
    await raft.waitApplied(index, { signal: deadline.signal })
    return true
  } catch {
    signal?.throwIfAborted()
    return false
  }
}

/** Gives the cluster its founding ID, and notes that ID in the folder of this server. */
function keepFounding(
  { config, bootstrap, logger }: ReplicatedStateInit,
  { raft, state, consensus }: ConsensusParts,
  parts: AsyncDisposableStack
): FoundingIdRecorder {
  const recorder = new FoundingIdRecorder(
    {
      raft,
      consensus,
      records: state.peerRecords,
      onKnown: ({ id }) => writeFoundingId(config.folder, id),
      logger: logger('cluster')
    },
    bootstrap !== undefined && state.count() === 0
  )
  recorder.start()
  parts.defer(() => recorder.stop())
  return recorder
}

/** The members, and the operations that change them. */
function startMembers(
  init: ReplicatedStateInit,
  { raft, state, consensus }: ConsensusParts,
  parts: AsyncDisposableStack
) {
  const { config, network, group, logger } = init
  const { id, trust, rpc } = network
  const members = new RaftMembers(
    {
      consensus,
      records: () => state.peerRecords.list(),
      connected: () => network.connected(),
      gossiped: () => init.agent.members()
    },
    { id, peername: config.cluster.peername }
  )
  // After a restart, gossip does not know the members that are down.
  parts.defer(knowNames(() => state.peerRecords.list().map(({ peerId, peername }) => ({ id: peerId, name: peername }))))
  const peernameOf = (peer: PeerIdString): string => members.list().find((member) => member.id === peer)?.peername ?? ''
  const admissions = new Admissions({
    id,
    raft,
    consensus,
    members,
    trust,
    rpc,
    records: state.peerRecords,
    sharedSecret: () => sharedSecretProblem(config.cluster, init.agent.datacenters.members()),
    logger: logger('cluster')
  })
  // A first server brings the setting of its former cluster, for example after `state import`, because the secret is the same.
  if (configuresInviteOnly(config.cluster) || (trust.isInviteOnly() && group.joined === undefined))
    parts.defer(admissions.recordSetting())
  const servers = new Leadership(
    { raft, rpc, consensus, peernameOf, admit: (...call) => admissions.admit(...call) },
    id
  )
  return { members, servers }
}

type ConsensusParts = Pick<ReplicatedState, 'raft' | 'state' | 'membership' | 'consensus'>

/** Lets this peer propose changes, and gives the network the test for members. */
function startConsensus(
  { config, network, group, logger }: ReplicatedStateInit,
  { raft, transport, grants }: RaftNode,
  state: PinsetState,
  parts: AsyncDisposableStack
): ConsensusParts {
  const { id, rpc } = network
  const membership = new Membership(
    {
      raft,
      sessions: network.sessions,
      logger: logger('cluster'),
      records: () => state.peerRecords.list(),
      grants,
      trust: network.trust,
      clusterOf: async (peer, options) =>
        (await rpc.call(peer, rpcMethods.cluster.membership, null, { ...options, timeoutMs: CLUSTER_ID_TIMEOUT_MS }))
          .clusterId
    },
    group.clusterId
  )
  const consensus = new RaftConsensus(
    { raft, rpc, membership, logger: logger('consensus'), connected: () => network.answering() },
    {
      id,
      waitForLeaderTimeoutMs: config.consensus.raft.waitForLeaderTimeoutMs,
      keepRemovedMs: config.cluster.keepRemovedMs
    }
  )
  const isServer = (peer: PeerIdString): boolean => transport.admits(peer)
  network.setMembershipTest((peer) => isServer(peer) || isClientIn(state, peer), isServer)
  network.trust.follow(rightsInState(state.peerRecords, isServer, () => consensus.peers()))
  const followLeader = (): void => network.setLeader(consensus.leader())
  followLeader()
  parts.defer(raft.on('config', followLeader))
  parts.defer(raft.on('role', followLeader))
  membership.start()
  parts.defer(() => membership.stop())
  return { raft, state, membership, consensus }
}

const isClientIn = (state: PinsetState, peer: PeerIdString): boolean =>
  state.peerRecords.get(peer)?.session !== undefined

/** Watches whether this peer is still a member, and answers peers that are none yet. */
function startMembership(
  init: ReplicatedStateInit,
  node: RaftNode,
  { state, membership, consensus }: ConsensusParts,
  parts: AsyncDisposableStack
): { readonly records: PeerRecordPublisher } & Pick<ReplicatedState, 'recovery'> {
  const { config, network, group, logger } = init
  const { id, libp2p, rpc, addressBook } = network
  const { raft, seen } = node
  const watch = new MembershipWatch(
    {
      raft,
      rpc,
      logger: logger('cluster'),
      connected: () => network.connected(),
      foundingId: () => membership.founding()?.id
    },
    {
      id,
      clusterId: group.clusterId,
      nodeStart: init.nodeStart,
      intervalMs: config.cluster.peerWatchIntervalMs,
      onLost: init.onEnd
    }
  )
  node.onRefused(() => watch.onRefused())
  watch.start()
  parts.defer(() => watch.stop())

  const { sessions, isTrusted, trust } = network
  const admission = { isTrusted, trust, datacenter: config.cluster.datacenter }
  const isClient = (peer: PeerIdString): boolean => isClientIn(state, peer)
  answerStrangers({ rpc, raft, consensus, membership, sessions, seen, admission, isClient }, id, group.clusterId)
  const records = new PeerRecordPublisher(
    { libp2p, consensus, state, addressBook, logger: logger('pstoremgr') },
    { id, peername: config.cluster.peername }
  )
  parts.defer(() => records.stop())
  return { records, recovery: () => watch.recovery() }
}
