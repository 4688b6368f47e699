/**
 * What a feature tells the rest of the peer, and what it gets in return. The `index.ts` of each folder here exports one
 * `Feature`, `features/index.ts` lists them, and `agent/` runs them. `docs/design/architecture.md` has the steps for
 * adding one.
 */

import type { BackgroundWorker, Logger, WorkerStatus } from '@quorate/base'
import type { CidString, PeerIdString, Pin, PinOptions } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import type { IpfsConnector } from '@quorate/ipfs'
import type { DenyListSource } from '@quorate/ipfs/dag'
import type {
  AccessTokens,
  ClusterPeer,
  HttpDatacenters,
  Informer,
  KeptLookUp,
  Members,
  Names,
  PinRecordReader,
  Pins,
  RefusedUpload,
  SavedServices,
  Trash
} from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import type { OwnerEvents } from '../api/events/event-hub.ts'
import type { CorePeer } from '../api/operations/cluster-peer.ts'
import type { AddRoutes } from '../api/rest/rest-api.ts'
import type { ClientChecks } from '../client-role/client-checks.ts'
import type { Feed } from '../client-role/follow-stream.ts'
import type { FeedReceiver } from '../client-role/follower.ts'
import type { RemotePins, RemotePinsComponents } from '../client-role/remote-pins.ts'
import type { FoundingIdRecorder } from '../cluster/consensus/founding-id.ts'
import type { RaftConsensus } from '../cluster/consensus/raft-consensus.ts'
import type { Problem } from '../cluster/monitor/alerts.ts'
import type { MetricStore } from '../cluster/monitor/metric-store.ts'
import type { MethodGroups } from '../cluster/rpc/method.ts'
import type { PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import type { SwarmPeering } from '../cluster/swarm/swarm-peering.ts'
import type { Copies } from '../content/upload/copies.ts'
import type { AllocatePin, LocalPins } from '../pins/requests/local-pins.ts'
import type { ShardClaims } from '../pins/shards/shard-claims.ts'
import type { LocalPinTracker } from '../pins/tracker/tracker.ts'
import type { KeptContent } from '../pins/trash/kept-content.ts'
import type { OpResult } from '../state/ops.ts'
import type { PinsetState } from '../state/pinset-state.ts'
import type { StoredPublication } from '../state/stored-name.ts'

export interface Feature {
  /** The calls between peers that the feature declares. Any other call is refused. */
  readonly calls: MethodGroups
  /** Adds its routes to the REST API. This happens once for each process, before the peer has a role. */
  readonly routes?: AddRoutes
  /** Creates its parts on a server, where it reads and changes the replicated state itself. */
  onServer(peer: PeerParts, server: ServerParts): FeatureParts | Promise<FeatureParts>
  /** Creates its parts on a client, which asks a server instead. */
  onClient(peer: PeerParts, client: ClientParts): FeatureParts | Promise<FeatureParts>
}

/** What a feature adds to a running server or client. */
export interface FeatureParts {
  /** Its operations, which become members of the `ClusterPeer` that the APIs call. */
  readonly api?: Partial<ClusterPeer>
  /** The same operations as one owner may use them. Whatever is missing here is closed to owners. */
  ofOwner?(owner: string): Partial<ClusterPeer>
  readonly hooks?: Partial<Hooks>
  /** They are started after the tracker, and `quorate-ctl workers` lists them. */
  readonly workers?: readonly BackgroundWorker[]
  /** They measure the metrics that this peer sends to the servers. */
  readonly informers?: readonly Informer[]
  /** On a server: its checks, which run each second. A problem that lasts raises an alert. */
  problems?(): readonly Problem[]
  /** On a server: adds its state to the stream that keeps one client up to date. */
  openFeed?(): Feed
  /** On a client: takes its state from that stream. */
  readonly receiver?: FeedReceiver
  /** Called when the tracker runs. A server begins to answer the calls of clients here. */
  start?(): void
  /** Runs in the background once the peer has logged READY. It must not reject. */
  whenReady?(signal: AbortSignal): Promise<void>
  /** Called after its workers have stopped, also if `start` was never called. */
  stop?(): Promise<void> | void
}

/** The questions that the core, or another feature, asks a feature. Exactly one feature answers each. */
export interface Hooks {
  /** Says why no copy may be moved or removed at the moment, or returns undefined (`move-in`). */
  pausedFor(): string | undefined
  /** Returns the latest record of one of the cluster's own names (`names`). */
  ownRecord(id: PeerIdString): StoredPublication | undefined
  /** Reports what an upload or a restore has left behind when it was refused for a denied block (`takedown`). */
  onRefused(refusal: RefusedUpload): void
  /** Streams the events of one owner's pins (`owners`). */
  readonly ownerEvents?: OwnerEvents
  /** On a server: the pins of owners, for the versions and follows that are charged to them (`owners`). */
  readonly ownerPins?: OwnerPins
}

export interface OwnerPins {
  /** Prepares an allocated claim within the owner's limit of copies. It commits nothing. */
  claimFor(owner: string, cid: CidString, options: PinOptions): Promise<Pin>
  /** Returns the pin as its owner sees it. */
  pinOf(owner: string, cid: CidString): Promise<Pin | undefined>
}

/** The features of one running role. Both members are filled in when all features are open, so read them at each use. */
export interface OpenFeatures {
  readonly all: FeatureParts[]
  readonly hooks: Hooks
}

/** What every peer offers to a feature. */
export interface PeerParts extends Omit<CorePeer, 'api'> {
  /** The operations of the features are added after all have opened, so they may be used only in later calls. */
  readonly api: ClusterPeer
  readonly features: OpenFeatures
  readonly config: ServiceConfig
  readonly id: PeerIdString
  readonly clusterId: string
  readonly rpc: PeerRpc
  readonly members: Members
  readonly leader: () => PeerIdString | undefined
  readonly pins: Pins
  /** The pins that this peer must hold. */
  readonly ownPins: PinRecordReader
  readonly trash: Trash
  readonly lookUp: KeptLookUp
  readonly tracker: LocalPinTracker
  readonly copies: Copies
  readonly connector: IpfsConnector
  /** The same IPFS node, except that it refuses denied blocks. */
  readonly refusing: IpfsConnector
  readonly resolver: Names
  readonly swarm: SwarmPeering
  readonly ipfsNodeOf: (peer: PeerIdString) => PeerIdString | undefined
  readonly denyList: DenyListSource
  readonly denyFiles: { statuses(): readonly WorkerStatus[]; unusable(): readonly string[] }
  readonly services: SavedServices
  /** Whether this member only stores. */
  readonly onlyStores: () => boolean
  /** How long the value of a metric counts at the servers. */
  readonly metricTtlMs: number
  /** Measures a metric again, and sends it to the servers at once. */
  readonly refreshMetric: (informer: string) => void
  readonly loggerFor: (component: string) => Logger
}

/** What a server offers in addition. */
export interface ServerParts {
  readonly raft: Raft<OpResult>
  readonly consensus: RaftConsensus
  readonly state: PinsetState
  readonly pins: LocalPins
  readonly shards: ShardClaims
  readonly founding: FoundingIdRecorder
  readonly tokens: AccessTokens
  readonly allocate: AllocatePin
  /** The number of members to which pins can be allocated. */
  readonly holderCount: () => number
  readonly keptContent: KeptContent
  readonly monitor: MetricStore
  readonly datacenters: HttpDatacenters
  readonly isLeader: () => boolean
  /** Whether a peer answers now. */
  readonly isAlive: (peer: PeerIdString) => boolean
  /** `reason`: why this server is not READY. `refusal`: why it cannot answer at all. `answers` resolves once it can. */
  readonly readiness: { reason(): string | undefined; refusal(): string | undefined; answers(): Promise<void> }
  readonly checks: ClientChecks
  /** Serves the REST API on loopback with a new password, for a child process. */
  readonly openPrivateApi: () => Promise<AsyncDisposable & { readonly multiaddr: string; readonly basicAuth: string }>
  /** Aborts when the role ends, before the APIs close. */
  readonly signal: AbortSignal
}

/** How a client reads from a server and writes through it. */
export interface ServerCalls extends Pick<RemotePinsComponents, 'rpc' | 'link' | 'seen'> {
  readonly pins: Pick<RemotePins, 'write'>
}

/** What a client offers in addition. */
export interface ClientParts extends ServerCalls {
  /** How long a write may take, including an election. */
  readonly writeTimeoutMs: number
}
