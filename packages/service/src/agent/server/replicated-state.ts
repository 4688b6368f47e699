/**
 * Opens the replicated state of a server, together with consensus and membership. The rest of the process uses them
 * only through the returned `ReplicatedState`.
 */

import { Deadline } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { AccessTokens, HttpAgent, Pins, ReplicatedPinset } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import { type AnswerClientsComponents, answerClients } from '../../client-role/answer-clients.ts'
import { createClientChecks } from '../../client-role/client-checks.ts'
import { clusterTokens, spendOnServer } from '../../cluster/access/cluster-tokens.ts'
import type { PeerPolicy } from '../../cluster/access/peer-policy.ts'
import { configuresInviteOnly } from '../../cluster/access/trust.ts'
import { resetMissingDigest } from '../../cluster/consensus/digest-reset.ts'
import { createFences } from '../../cluster/consensus/fences.ts'
import { FoundingIdRecorder } from '../../cluster/consensus/founding-id.ts'
import { Leadership } from '../../cluster/consensus/leadership.ts'
import { Membership } from '../../cluster/consensus/membership.ts'
import { PrivacySwitch } from '../../cluster/consensus/privacy-switch.ts'
import { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { Admissions, rightsInState } from '../../cluster/members/admissions.ts'
import { type Admission, answerNonMembers } from '../../cluster/members/introductions.ts'
import { MembershipWatch, type Recovery } from '../../cluster/members/membership-watch.ts'
import { PeerRecordPublisher } from '../../cluster/members/peer-record.ts'
import { commitPrivateAllowed, recordNodes } from '../../cluster/members/private-rights.ts'
import { RaftMembers } from '../../cluster/members/raft-members.ts'
import { knowNames } from '../../cluster/peer-names.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import { sharedSecretProblem } from '../../features/datacenters/index.ts'
import type { ServerParts } from '../../features/feature.ts'
import { writeFoundingId } from '../../node/data-folder/founding-file.ts'
import { nameIn } from '../../node/data-folder/group-file.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { VisibilitySurvey, type VisibilitySurveyComponents } from '../../pins/copies/visibility-survey.ts'
import { type AllocatePin, LocalPins } from '../../pins/requests/local-pins.ts'
import { PinPrivacy, type PinPrivacyComponents } from '../../pins/requests/pin-privacy.ts'
import { ShardClaims, type ShardClaimsComponents } from '../../pins/shards/shard-claims.ts'
import { PRIVACY_LEVEL } from '../../state/feature-levels.ts'
import type { OpResult } from '../../state/log/ops.ts'
import { ChangeFeed } from '../../state/pins/change-feed.ts'
import { openPinsetState, type PinsetState } from '../../state/pinset-state.ts'
import type { RoleEnd } from '../role.ts'
import { nodeKindOf } from '../shared/components.ts'
import { stateCaughtUp } from './catch-up.ts'
import { requireRebuildable } from './damaged-state.ts'
import { pendingImports } from './pending-imports.ts'
import { openRaftNode, type RaftNode, type RaftNodeInit } from './raft-node.ts'
import { Readiness } from './readiness.ts'

/** Timeout for asking a peer which cluster it belongs to, before that peer is added. */
const CLUSTER_ID_TIMEOUT_MS = 5_000
/**
 * Maximum time that a listing of pins waits for this server to apply the newest changes. After that, the server sends
 * the pins that it has.
 */
const PINSET_TIMEOUT_MS = 1_000

export interface ReplicatedStateInit extends RaftNodeInit {
  /** The start fails if there is no leader within this time. Undefined means no limit. */
  readonly readyTimeoutMs: number | undefined
  /** Called when the server cannot continue in its role. It may be called several times if several causes coincide. */
  readonly onEnd: (end: RoleEnd) => void
  /** Provides the nodes that are known by gossip, in this datacenter and in others. */
  readonly agent: HttpAgent
  readonly policy: Pick<PeerPolicy, 'keepRemovedMs'>
  /** Chooses the holders of a pin that is not replicated to all peers. */
  readonly allocate: AllocatePin
  readonly hasCopy: PinPrivacyComponents['hasCopy']
  /** The IPFS node, which reads the shard lists of IPFS Cluster's sharded content, and knows its private blocks. */
  readonly connector: ShardClaimsComponents['connector'] & VisibilitySurveyComponents['connector']
}

type OfferedToFeatures = 'raft' | 'consensus' | 'state' | 'pins' | 'shards' | 'founding' | 'tokens' | 'checks'

export interface ReplicatedState
  extends AsyncDisposable,
    Pick<ServerParts, OfferedToFeatures | 'isLeader' | 'mayImport' | 'privacy' | 'privacySwitch'> {
  readonly members: RaftMembers
  readonly servers: Leadership
  readonly pinset: ReplicatedPinset
  readonly membership: Membership
  readonly readiness: Readiness
  /** Returns a server of this cluster that has started a recovered cluster, if one is known. See `MembershipWatch`. */
  readonly recovery: () => Recovery | undefined
  /**
   * If the state is being rebuilt from the log, resolves once it contains everything that was committed before the
   * start. Until then it lacks pins, and the pin tracker must not read it.
   */
  stateComplete(): Promise<void>
  /** Starts publishing this server's addresses to the members. */
  announce(): void
  /** Starts answering clients, so that they can join, read and write through this server. */
  answerClients(parts: Pick<AnswerClientsComponents, 'monitor' | 'peer' | 'trash' | 'openFeeds'>): void
}

/** Opens the state and starts consensus. If a part fails to start, the parts started before it are stopped again. */
export async function openReplicatedState(init: ReplicatedStateInit): Promise<ReplicatedState> {
  const { config, network, group, logger } = init
  const { id } = network
  await using parts = new AsyncDisposableStack()

  // The state reports no changes until it is open, so the feed can be created afterwards.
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
  const founding = recordFoundingId(init, core, parts)
  const { trust } = network
  const shards = new ShardClaims({ state, consensus, connector: init.connector })
  parts.defer(changes.follow((change) => shards.onChange(change)))
  const mayImport = pendingImports(network, consensus, folderLayout(config.folder).imports)
  const privacySwitch = parts.use(new PrivacySwitch({ ...core, servers, logger: logger('cluster') }))
  const slackMs = (): number => consensus.slackMs()
  const survey = new VisibilitySurvey({ id, members, rpc: network.rpc, connector: init.connector, slackMs })
  const privacy = new PinPrivacy({ state, survey, members, privacySwitch, hasCopy: init.hasCopy })
  const fences = createFences(state, consensus)
  const pins = new LocalPins(
    { consensus, state, shards, changes, allocate: init.allocate, members, mayImport, fences, privacy },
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
  const checks = createClientChecks({ rpc: network.rpc, raft, records: state.peerRecords, readiness, state }, id)
  const common = { ...core, members, servers, pins }
  const running = parts.move()
  return {
    ...common,
    checks,
    shards,
    privacy,
    privacySwitch,
    mayImport,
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
          trust,
          admission: admissionOf(init, state)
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
    catchUp: (options) => pins.allFollowed(options),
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

/** Starts the recorder that gives the cluster its founding ID, and saves that ID in this server's data folder. */
function recordFoundingId(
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

/** Creates the list of members, and the operations that admit members and manage the servers. */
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
      gossiped: () => init.agent.members(),
      hasPrivacy: () => state.policy() !== undefined
    },
    { id, peername: config.cluster.peername, node: nodeKindOf(config) }
  )
  const isLeader = (): boolean => raft.status().role === 'leader'
  parts.use(recordNodes({ members, state, consensus, isLeader, logger: logger('cluster') }))
  // Messages get the names of peers from the state, because after a restart gossip does not know the members that are
  // down.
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
  // A server that has formed a new cluster carries over the invitation-only setting of its former cluster, for example
  // after `state import`. The secret is unchanged, so former storing members still know it.
  if (configuresInviteOnly(config.cluster) || (trust.isInviteOnly() && group.joined === undefined))
    parts.defer(admissions.recordSetting())
  const allowPrivate: Leadership['allowPrivate'] = async (peer, isAllowed, call = {}) => {
    await servers.requireLevel(PRIVACY_LEVEL, 'no member can be allowed to hold private content', call)
    await commitPrivateAllowed(consensus, peer, isAllowed, call)
  }
  const servers: Leadership = new Leadership(
    { raft, rpc, consensus, peernameOf, allowPrivate, admit: (...call) => admissions.admit(...call) },
    id
  )
  return { members, servers }
}

type ConsensusParts = Pick<ReplicatedState, 'raft' | 'state' | 'membership' | 'consensus'>

/** Creates the parts with which this server proposes changes, and tells the network how to recognize members. */
function startConsensus(
  { config, network, group, policy, logger }: ReplicatedStateInit,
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
    {
      raft,
      rpc,
      membership,
      logger: logger('consensus'),
      connected: () => network.answering(),
      narrowLinks: network.narrowLinks.servers
    },
    {
      id,
      waitForLeaderTimeoutMs: config.consensus.raft.waitForLeaderTimeoutMs,
      get keepRemovedMs() {
        return policy.keepRemovedMs
      }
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

const admissionOf = ({ network, config }: ReplicatedStateInit, state: PinsetState): Admission => ({
  isTrusted: network.isTrusted,
  trust: network.trust,
  datacenter: config.cluster.datacenter,
  rules: () => state.policy()?.rules
})

const isClientIn = (state: PinsetState, peer: PeerIdString): boolean =>
  state.peerRecords.get(peer)?.session !== undefined

/** Starts watching whether this server is still a member, and answers peers that are not members yet. */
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

  const { sessions } = network
  const admission = admissionOf(init, state)
  const isClient = (peer: PeerIdString): boolean => isClientIn(state, peer)
  answerNonMembers({ rpc, raft, consensus, membership, sessions, seen, admission, isClient }, id, group.clusterId)
  const records = new PeerRecordPublisher(
    { libp2p, consensus, state, addressBook, logger: logger('pstoremgr') },
    { id, peername: config.cluster.peername }
  )
  parts.defer(() => records.stop())
  return { records, recovery: () => watch.recovery() }
}
