/**
 * Defines every route of the HTTP API with its types. Both the server and the client use these definitions, so they cannot disagree. Paths have the
 * syntax of fastify: `:name` matches one segment, and `*` the rest.
 *
 * @see https://ipfscluster.io/documentation/reference/api/
 */

import {
  type AccessToken,
  type AccessTokenRequest,
  accessTokenCodec,
  accessTokenRequestCodec,
  type CreatedAccessToken,
  createdAccessTokenCodec,
  type Invitation,
  invitationCodec,
  userTokenCodec
} from './access-codec.ts'
import { addedOutputCodec, addedOutputsCodec, globalRepoGcCodec } from './add-codec.ts'
import { addOptionsQuery } from './add-options.ts'
import {
  type AgentInfo,
  agentInfoCodec,
  type DatacenterInfo,
  datacenterCodec,
  type GroupMember,
  groupMemberCodec,
  type JoinOutcome,
  joinOutcomeCodec,
  type LogLine,
  logLineCodec,
  type ReloadOutcome,
  reloadOutcomeCodec,
  type ServerReach,
  serverReachCodec
} from './agent-codec.ts'
import {
  backupLimits,
  type ExtraParams,
  extraCodec,
  extraParams,
  notesCodec,
  type PinsetHead,
  pinsetHeadCodec,
  type RestoredPin,
  type RestoreQuery,
  restoredPinCodec,
  restoreQuery,
  storedCodec
} from './backup-codec.ts'
import { type NodeCheck, nodeCheckCodec } from './check-codec.ts'
import { type PinClaims, pinClaimsCodec } from './claims-codec.ts'
import { type ClusterEvent, clusterEventCodec } from './event-codec.ts'
import {
  type Alert,
  alertsCodec,
  type BandwidthByProtocol,
  bandwidthCodec,
  type ConnectGraph,
  connectGraphCodec,
  type DrainProgress,
  drainProgressCodec,
  metricNamesCodec,
  type PeerMetric,
  peerMetricsCodec,
  type Ready,
  type RebalanceProgress,
  readyCodec,
  rebalanceProgressCodec
} from './health-codec.ts'
import type { Codec, JsonValue } from './json.ts'
import { type MirrorStatus, mirrorCodec } from './mirror-codec.ts'
import { type NameRoutes, nameRoutes } from './name-routes.ts'
import { peerAddCodec, peerInfoCodec, versionCodec } from './peer-codec.ts'
import { pinCodec } from './pin-codec.ts'
import { pinAnswerCodec } from './pin-many-codec.ts'
import { pinOptionsQuery } from './pin-options.ts'
import { pinPageCodec, pinSearchQuery } from './pin-search.ts'
import { type RaftLeader, type RaftPeer, raftLeaderCodec, raftPeerCodec } from './raft-codec.ts'
import type { AddAnswer, BytesAnswer, EventsAnswer, NoAnswer, ObjectAnswer, Route, StreamAnswer } from './route.ts'
import {
  type AdmitQuery,
  type AllocationsQuery,
  admitQuery,
  allocationsQuery,
  type CidParams,
  type ConsistencyQuery,
  cidParams,
  consistencyQuery,
  type EventsQuery,
  eventsQuery,
  type InviteQuery,
  type InviteStoringQuery,
  inviteQuery,
  inviteStoringQuery,
  type JoinQuery,
  joinQuery,
  type LocalQuery,
  type LogQuery,
  localQuery,
  logQuery,
  type MembersQuery,
  membersQuery,
  type NameParams,
  type None,
  nameParams,
  type PathParams,
  type PeerParams,
  type PinManyQuery,
  type PruneQuery,
  pathParams,
  peerParams,
  pinManyQuery,
  pruneQuery,
  type RepoGcQuery,
  repoGcQuery,
  type StatusQuery,
  statusQuery,
  type TransferQuery,
  transferQuery
} from './route-parameters.ts'
import { objectOf, plain, streamOf } from './route-shapes.ts'
import { type SizeRoutes, sizeRoutes } from './size-routes.ts'
import { globalPinInfoCodec, globalStatusCountCodec } from './status-codec.ts'
import {
  type RemovedPin,
  removedPinCodec,
  type TrashOutcome,
  type TrashSelection,
  trashOutcomeCodec,
  trashQuery
} from './trash-codec.ts'
import type {
  AddOptions,
  GlobalPinInfo,
  GlobalRepoGc,
  GlobalStatusCount,
  PeerIdString,
  PeerInfo,
  Pin,
  PinAnswer,
  PinOptions,
  PinPage,
  PinSearch,
  VersionInfo
} from './types.ts'
import { type VersionRoutes, versionRoutes } from './version-routes.ts'
import { type WorkerStatus, workerCodec } from './worker-codec.ts'

const anyJson: Codec<JsonValue> = { encode: (value) => value, decode: (value) => value as JsonValue }
const nothing: NoAnswer = { kind: 'none' }
const added: AddAnswer = { kind: 'add', codec: addedOutputCodec, arrayCodec: addedOutputsCodec }

type PinPath = Route<PathParams, PinOptions, undefined, ObjectAnswer<Pin>>
type UnpinPath = Route<PathParams, None, undefined, ObjectAnswer<Pin>>

function pinPath(namespace: 'ipfs' | 'ipns' | 'ipld'): PinPath {
  const path = `/pins/${namespace}/*`
  return {
    ...plain,
    role: 'pin',
    method: 'POST',
    path,
    params: pathParams(namespace),
    query: pinOptionsQuery,
    answer: objectOf(pinCodec)
  }
}

function unpinPath(namespace: 'ipfs' | 'ipns' | 'ipld'): UnpinPath {
  const path = `/pins/${namespace}/*`
  return { ...plain, role: 'pin', method: 'DELETE', path, params: pathParams(namespace), answer: objectOf(pinCodec) }
}

/** The routes by name. */
export interface Routes extends NameRoutes, VersionRoutes, SizeRoutes {
  readonly id: Route<None, None, undefined, ObjectAnswer<PeerInfo>>
  readonly version: Route<None, None, undefined, ObjectAnswer<VersionInfo>>
  readonly health: Route<None, None, undefined, NoAnswer>
  /** Succeeds if the peer can read and write pins. The error says what it waits for. Not part of IPFS Cluster's API. */
  readonly healthReady: Route<None, None, undefined, ObjectAnswer<Ready>>
  /** The API as an OpenAPI document. Not part of IPFS Cluster's API. */
  readonly openapi: Route<None, None, undefined, ObjectAnswer<JsonValue>>
  readonly peers: Route<None, None, undefined, StreamAnswer<PeerInfo>>
  readonly peerAdd: Route<None, None, { readonly peerId: PeerIdString }, ObjectAnswer<PeerInfo>>
  readonly peerRemove: Route<PeerParams, None, undefined, NoAnswer>
  /** Moves the pins of a peer to other peers, and reports how many are left. Not part of IPFS Cluster's API. */
  readonly peerDrain: Route<PeerParams, None, undefined, StreamAnswer<DrainProgress>>
  /** Allows a drained peer to hold pins again. Not part of IPFS Cluster's API. */
  readonly peerUndrain: Route<PeerParams, None, undefined, NoAnswer>
  /** Moves pins until the disks of the peers are equally full, and reports the progress. Not part of IPFS Cluster's API. */
  readonly peersRebalance: Route<None, None, undefined, StreamAnswer<RebalanceProgress>>
  /** The Raft state of each member. Not part of IPFS Cluster's API. */
  readonly peersRaft: Route<None, None, undefined, StreamAnswer<RaftPeer>>
  /** Transfers leadership, and returns the new leader. Not part of IPFS Cluster's API. */
  readonly peersTransfer: Route<None, TransferQuery, undefined, ObjectAnswer<RaftLeader>>
  /**
   * Describes this node and its start. This route and the following ones are not part of IPFS Cluster's API. They also work while the node does not
   * belong to a cluster.
   */
  readonly agent: Route<None, None, undefined, ObjectAnswer<AgentInfo>>
  /** All servers and clients of the group, including those that left or failed. */
  readonly members: Route<None, MembersQuery, undefined, StreamAnswer<GroupMember>>
  /** Connects the groups of other nodes with the group of this node. */
  readonly join: Route<None, JoinQuery, undefined, ObjectAnswer<JoinOutcome>>
  /** This node leaves permanently, and stops. */
  readonly leave: Route<None, None, undefined, NoAnswer>
  /** Declares that a failed node has left permanently. */
  readonly forceLeave: Route<NameParams, PruneQuery, undefined, NoAnswer>
  /** Lets one new machine join the cluster of this node without its secret. */
  readonly invite: Route<None, InviteQuery, undefined, ObjectAnswer<Invitation>>
  /** A route of its own, because an older release would ignore a parameter and invite a full member. */
  readonly inviteStoring: Route<None, InviteStoringQuery, undefined, ObjectAnswer<Invitation>>
  readonly admit: Route<PeerParams, AdmitQuery, undefined, NoAnswer>
  /** The log lines of this node from now on. */
  readonly log: Route<None, LogQuery, undefined, StreamAnswer<LogLine>>
  /** Reads the configuration again. */
  readonly reload: Route<None, None, undefined, ObjectAnswer<ReloadOutcome>>
  /** The datacenters that this one knows, the nearest first. Not part of IPFS Cluster's API. */
  readonly datacenters: Route<None, None, undefined, StreamAnswer<DatacenterInfo>>
  /** Whether this server reaches the servers of all datacenters. Not part of IPFS Cluster's API. */
  readonly healthReachability: Route<None, None, undefined, StreamAnswer<ServerReach>>
  /** Which ports of the other nodes each node reaches, and its stalled pins. Not part of IPFS Cluster's API. */
  readonly healthChecks: Route<None, LocalQuery, undefined, StreamAnswer<NodeCheck>>
  /** What happens in the cluster, from now on or after a log index. Not part of IPFS Cluster's API. */
  readonly events: Route<None, EventsQuery, undefined, EventsAnswer<ClusterEvent>>
  readonly add: Route<None, AddOptions, undefined, AddAnswer>
  readonly allocations: Route<None, AllocationsQuery, undefined, StreamAnswer<Pin>>
  readonly allocation: Route<CidParams, ConsistencyQuery, undefined, ObjectAnswer<Pin>>
  readonly statusAll: Route<None, StatusQuery, undefined, StreamAnswer<GlobalPinInfo>>
  /** The number of copies in each state. Fast, however many pins there are. Not part of IPFS Cluster's API. */
  readonly statusCount: Route<None, LocalQuery, undefined, ObjectAnswer<GlobalStatusCount>>
  /** Finds pins by name, metadata and status. Not part of IPFS Cluster's API. */
  readonly search: Route<None, PinSearch, undefined, ObjectAnswer<PinPage>>
  readonly status: Route<CidParams, LocalQuery, undefined, ObjectAnswer<GlobalPinInfo>>
  readonly pin: Route<CidParams, PinOptions, undefined, ObjectAnswer<Pin>>
  /** Pins the CID in each line of the body, and returns one line for each. Not part of IPFS Cluster's API. */
  readonly pinMany: Route<None, PinManyQuery, undefined, StreamAnswer<PinAnswer>>
  readonly pinIpfs: PinPath
  readonly pinIpns: PinPath
  readonly pinIpld: PinPath
  /** Returns the removed pin. */
  readonly unpin: Route<CidParams, None, undefined, ObjectAnswer<Pin>>
  /** Who needs a CID. Not part of IPFS Cluster's API. */
  readonly pinClaims: Route<CidParams, None, undefined, ObjectAnswer<PinClaims>>
  /** Lets nobody remove the pin. Not part of IPFS Cluster's API. */
  readonly protect: Route<CidParams, None, undefined, ObjectAnswer<Pin>>
  /** Lets the pin be removed again. Not part of IPFS Cluster's API. */
  readonly unprotect: Route<CidParams, None, undefined, ObjectAnswer<Pin>>
  /** The trash. These three routes are not part of IPFS Cluster's API. */
  readonly removedPins: Route<None, TrashSelection, undefined, StreamAnswer<RemovedPin>>
  readonly restorePins: Route<None, TrashSelection, undefined, StreamAnswer<TrashOutcome>>
  readonly purgePins: Route<None, TrashSelection, undefined, StreamAnswer<RemovedPin>>
  readonly unpinIpfs: UnpinPath
  readonly unpinIpns: UnpinPath
  readonly unpinIpld: UnpinPath
  readonly recover: Route<CidParams, LocalQuery, undefined, ObjectAnswer<GlobalPinInfo>>
  readonly recoverAll: Route<None, LocalQuery, undefined, StreamAnswer<GlobalPinInfo>>
  readonly repoGc: Route<None, RepoGcQuery, undefined, ObjectAnswer<GlobalRepoGc>>
  readonly healthGraph: Route<None, None, undefined, ObjectAnswer<ConnectGraph>>
  /** The current problems, the newest first. */
  readonly healthAlerts: Route<None, None, undefined, ObjectAnswer<readonly Alert[]>>
  readonly healthBandwidth: Route<None, None, undefined, ObjectAnswer<BandwidthByProtocol>>
  readonly metricNames: Route<None, None, undefined, ObjectAnswer<readonly string[]>>
  /** The latest value of each member. Empty if no member has this metric. */
  readonly metrics: Route<NameParams, None, undefined, ObjectAnswer<readonly PeerMetric[]>>
  /** Returns a JSON Web Token for the calling user, which is valid until the password of the user changes. */
  readonly userToken: Route<None, None, undefined, ObjectAnswer<{ readonly token: string }>>
  /** The access tokens of the cluster. These three routes are not part of IPFS Cluster's API. */
  readonly tokens: Route<None, None, undefined, StreamAnswer<AccessToken>>
  readonly tokenCreate: Route<None, None, AccessTokenRequest, ObjectAnswer<CreatedAccessToken>>
  readonly tokenRevoke: Route<NameParams, None, undefined, NoAnswer>
  /** How far this datacenter has copied the pins of others. Not part of IPFS Cluster's API. */
  readonly mirrors: Route<None, None, undefined, StreamAnswer<MirrorStatus>>
  /** The background work of this peer. Not part of IPFS Cluster's API. */
  readonly workers: Route<None, None, undefined, StreamAnswer<WorkerStatus>>
  /** The pinset at one index of the log: its head, then a line for each pin. This route and the next five are not part of IPFS Cluster's API. */
  readonly backupPins: Route<None, None, undefined, StreamAnswer<PinsetHead>>
  /** The blocks of the CIDs in the body, from whichever peer has them. */
  readonly backupBlocks: Route<None, None, undefined, BytesAnswer>
  /** Which CIDs of the body are pinned and have a copy. */
  readonly backupStored: Route<None, None, undefined, ObjectAnswer<readonly boolean[]>>
  /** Stores the blocks of the body, and restores its pins. */
  readonly backupRestore: Route<None, RestoreQuery, undefined, StreamAnswer<RestoredPin>>
  readonly backupExtra: Route<ExtraParams, None, undefined, ObjectAnswer<unknown>>
  readonly backupRestoreExtra: Route<ExtraParams, None, unknown, ObjectAnswer<readonly string[]>>
  /** A file from the IPFS node of this peer. Not part of IPFS Cluster's API. */
  readonly content: Route<PathParams, None, undefined, BytesAnswer>
}

export const routes: Routes = {
  id: { ...plain, role: 'read', method: 'GET', path: '/id', answer: objectOf(peerInfoCodec) },
  version: { ...plain, role: 'read', method: 'GET', path: '/version', answer: objectOf(versionCodec) },
  health: { ...plain, method: 'GET', path: '/health', answer: nothing, role: 'none' },
  healthReady: { ...plain, method: 'GET', path: '/health/ready', answer: objectOf(readyCodec), role: 'none' },
  openapi: { ...plain, method: 'GET', path: '/openapi.json', answer: objectOf(anyJson), role: 'none' },
  peers: { ...plain, role: 'read', method: 'GET', path: '/peers', answer: streamOf(peerInfoCodec) },
  peerAdd: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/peers',
    body: 'json',
    bodyCodec: peerAddCodec,
    answer: objectOf(peerInfoCodec)
  },
  peerRemove: { ...plain, role: 'admin', method: 'DELETE', path: '/peers/:peer', params: peerParams, answer: nothing },
  peerDrain: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/peers/:peer/drain',
    params: peerParams,
    answer: streamOf(drainProgressCodec)
  },
  peerUndrain: {
    ...plain,
    role: 'admin',
    method: 'DELETE',
    path: '/peers/:peer/drain',
    params: peerParams,
    answer: nothing
  },
  peersRebalance: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/peers/rebalance',
    answer: streamOf(rebalanceProgressCodec)
  },
  peersRaft: { ...plain, role: 'read', method: 'GET', path: '/peers/raft', answer: streamOf(raftPeerCodec) },
  peersTransfer: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/peers/transfer',
    query: transferQuery,
    answer: objectOf(raftLeaderCodec)
  },
  agent: { ...plain, role: 'read', method: 'GET', path: '/agent', answer: objectOf(agentInfoCodec) },
  members: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/agent/members',
    query: membersQuery,
    answer: streamOf(groupMemberCodec)
  },
  join: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/agent/join',
    query: joinQuery,
    answer: objectOf(joinOutcomeCodec)
  },
  leave: { ...plain, role: 'admin', method: 'POST', path: '/agent/leave', answer: nothing },
  forceLeave: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/agent/force-leave/:name',
    params: nameParams,
    query: pruneQuery,
    answer: nothing
  },
  invite: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/agent/invite',
    query: inviteQuery,
    answer: objectOf(invitationCodec)
  },
  inviteStoring: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/agent/invite/store-only',
    query: inviteStoringQuery,
    answer: objectOf(invitationCodec)
  },
  admit: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/agent/admit/:peer',
    params: peerParams,
    query: admitQuery,
    answer: nothing
  },
  log: { ...plain, role: 'admin', method: 'GET', path: '/agent/log', query: logQuery, answer: streamOf(logLineCodec) },
  reload: { ...plain, role: 'admin', method: 'POST', path: '/agent/reload', answer: objectOf(reloadOutcomeCodec) },
  datacenters: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/datacenters',
    answer: streamOf(datacenterCodec)
  },
  healthReachability: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/health/reachability',
    answer: streamOf(serverReachCodec)
  },
  healthChecks: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/health/checks',
    query: localQuery,
    answer: streamOf(nodeCheckCodec)
  },
  events: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/events',
    query: eventsQuery,
    answer: { kind: 'events', codec: clusterEventCodec }
  },
  add: {
    ...plain,
    role: 'pin',
    method: 'POST',
    path: '/add',
    query: addOptionsQuery,
    body: 'multipart',
    answer: added
  },
  allocations: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/allocations',
    query: allocationsQuery,
    answer: streamOf(pinCodec)
  },
  allocation: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/allocations/:cid',
    params: cidParams,
    query: consistencyQuery,
    answer: objectOf(pinCodec)
  },
  statusAll: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/pins',
    query: statusQuery,
    answer: streamOf(globalPinInfoCodec)
  },
  statusCount: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/pins/count',
    query: localQuery,
    answer: objectOf(globalStatusCountCodec)
  },
  search: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/pins/search',
    query: pinSearchQuery,
    answer: objectOf(pinPageCodec)
  },
  status: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/pins/:cid',
    params: cidParams,
    query: localQuery,
    answer: objectOf(globalPinInfoCodec)
  },
  pin: {
    ...plain,
    role: 'pin',
    method: 'POST',
    path: '/pins/:cid',
    params: cidParams,
    query: pinOptionsQuery,
    answer: objectOf(pinCodec)
  },
  pinMany: {
    ...plain,
    role: 'pin',
    method: 'POST',
    path: '/pins',
    query: pinManyQuery,
    body: 'ndjson',
    answer: streamOf(pinAnswerCodec)
  },
  pinIpfs: pinPath('ipfs'),
  pinIpns: pinPath('ipns'),
  pinIpld: pinPath('ipld'),
  unpin: { ...plain, role: 'pin', method: 'DELETE', path: '/pins/:cid', params: cidParams, answer: objectOf(pinCodec) },
  pinClaims: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/pins/:cid/claims',
    params: cidParams,
    answer: objectOf(pinClaimsCodec)
  },
  protect: {
    ...plain,
    role: 'pin',
    method: 'POST',
    path: '/pins/:cid/protection',
    params: cidParams,
    answer: objectOf(pinCodec)
  },
  unprotect: {
    ...plain,
    role: 'admin',
    method: 'DELETE',
    path: '/pins/:cid/protection',
    params: cidParams,
    answer: objectOf(pinCodec)
  },
  removedPins: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/trash',
    query: trashQuery,
    answer: streamOf(removedPinCodec)
  },
  restorePins: {
    ...plain,
    role: 'pin',
    method: 'POST',
    path: '/trash/restore',
    query: trashQuery,
    answer: streamOf(trashOutcomeCodec)
  },
  purgePins: {
    ...plain,
    role: 'admin',
    method: 'DELETE',
    path: '/trash',
    query: trashQuery,
    answer: streamOf(removedPinCodec)
  },
  unpinIpfs: unpinPath('ipfs'),
  unpinIpns: unpinPath('ipns'),
  unpinIpld: unpinPath('ipld'),
  recover: {
    ...plain,
    role: 'pin',
    method: 'POST',
    path: '/pins/:cid/recover',
    params: cidParams,
    query: localQuery,
    answer: objectOf(globalPinInfoCodec)
  },
  recoverAll: {
    ...plain,
    role: 'pin',
    method: 'POST',
    path: '/pins/recover',
    query: localQuery,
    answer: streamOf(globalPinInfoCodec)
  },
  repoGc: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/ipfs/gc',
    query: repoGcQuery,
    answer: objectOf(globalRepoGcCodec)
  },
  healthGraph: { ...plain, role: 'read', method: 'GET', path: '/health/graph', answer: objectOf(connectGraphCodec) },
  healthAlerts: { ...plain, role: 'read', method: 'GET', path: '/health/alerts', answer: objectOf(alertsCodec) },
  healthBandwidth: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/health/bandwidth',
    answer: objectOf(bandwidthCodec)
  },
  metricNames: { ...plain, role: 'read', method: 'GET', path: '/monitor/metrics', answer: objectOf(metricNamesCodec) },
  metrics: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/monitor/metrics/:name',
    params: nameParams,
    answer: objectOf(peerMetricsCodec)
  },
  userToken: { ...plain, role: 'read', method: 'POST', path: '/token', answer: objectOf(userTokenCodec) },
  tokens: { ...plain, role: 'admin', method: 'GET', path: '/tokens', answer: streamOf(accessTokenCodec) },
  tokenCreate: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/tokens',
    body: 'json',
    bodyCodec: accessTokenRequestCodec,
    answer: objectOf(createdAccessTokenCodec)
  },
  tokenRevoke: {
    ...plain,
    role: 'admin',
    method: 'DELETE',
    path: '/tokens/:name',
    params: nameParams,
    answer: nothing
  },
  ...nameRoutes,
  ...versionRoutes,
  ...sizeRoutes,
  mirrors: { ...plain, role: 'read', method: 'GET', path: '/mirrors', answer: streamOf(mirrorCodec) },
  // Like the log, the errors may contain paths and addresses.
  workers: { ...plain, role: 'admin', method: 'GET', path: '/workers', answer: streamOf(workerCodec) },
  backupPins: { ...plain, role: 'read', method: 'GET', path: '/backup/pins', answer: streamOf(pinsetHeadCodec) },
  backupBlocks: {
    ...plain,
    role: 'read',
    method: 'POST',
    path: '/backup/blocks',
    body: 'frames',
    answer: { kind: 'bytes' }
  },
  backupStored: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/backup/stored',
    body: 'frames',
    answer: objectOf(storedCodec)
  },
  // It sets what the role `pin` cannot, such as the time and the type of a pin.
  backupRestore: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/backup/pins',
    query: restoreQuery,
    body: 'frames',
    answer: streamOf(restoredPinCodec)
  },
  backupExtra: {
    ...plain,
    role: 'admin',
    method: 'GET',
    path: '/backup/extras/:kind',
    params: extraParams,
    answer: objectOf(extraCodec)
  },
  backupRestoreExtra: {
    ...plain,
    role: 'admin',
    method: 'POST',
    path: '/backup/extras/:kind',
    params: extraParams,
    body: 'json',
    bodyCodec: extraCodec,
    maxBodyBytes: backupLimits.extraBytes,
    answer: objectOf(notesCodec)
  },
  content: {
    ...plain,
    role: 'read',
    method: 'GET',
    path: '/ipfs/*',
    params: pathParams('ipfs'),
    answer: { kind: 'bytes' }
  }
}
