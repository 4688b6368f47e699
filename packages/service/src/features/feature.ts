/**
 * Defines the contract between a feature and the rest of the peer: what the feature adds, and which parts of the peer
 * it may use. The `index.ts` of each folder in `features/` exports one `Feature`, `features/index.ts` lists the
 * features, and `agent/` runs them. `docs/design/architecture.md` describes how to add a feature.
 */

import type { AbortOptions, BackgroundWorker, Logger, WorkerStatus } from '@quorate/base'
import type { CidString, PeerIdString, Pin, PinOptions } from '@quorate/client/api'
import type { NodeServices, ServiceConfig } from '@quorate/config'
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
import type { ServerCalls } from '../client-role/server-calls.ts'
import type { PeerPolicy } from '../cluster/access/peer-policy.ts'
import type { FoundingIdRecorder } from '../cluster/consensus/founding-id.ts'
import type { PrivacySwitch } from '../cluster/consensus/privacy-switch.ts'
import type { RaftConsensus } from '../cluster/consensus/raft-consensus.ts'
import type { Problem } from '../cluster/monitor/alerts.ts'
import type { MetricStore } from '../cluster/monitor/metric-store.ts'
import type { MethodGroups } from '../cluster/rpc/method.ts'
import type { PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import type { SwarmPeering } from '../cluster/swarm/swarm-peering.ts'
import type { Copies } from '../content/upload/copies.ts'
import type { AllocatePin, LocalPins } from '../pins/requests/local-pins.ts'
import type { PinPrivacy } from '../pins/requests/pin-privacy.ts'
import type { ShardClaims } from '../pins/shards/shard-claims.ts'
import type { LocalPinTracker } from '../pins/tracker/tracker.ts'
import type { KeptContent } from '../pins/trash/kept-content.ts'
import type { MayImport } from '../state/import/imported-pins.ts'
import type { OpResult } from '../state/log/ops.ts'
import type { StoredPublication } from '../state/names/stored-name.ts'
import type { PinsetState } from '../state/pinset-state.ts'

/**
 * @typeParam Api - the members of `ClusterPeer` that the feature adds, on a server and on a client
 * @typeParam Peer - the parts of every peer that it needs
 * @typeParam Server - the parts of a server that it needs
 */
export interface Feature<Api extends keyof ClusterPeer = never, Peer = PeerParts, Server = ServerParts> {
  /** The RPC methods that the feature uses between peers. A peer refuses calls to methods that are not declared. */
  readonly calls: MethodGroups
  /** Adds the feature's routes to the REST API. The routes are added once per process, before the peer has a role. */
  readonly routes?: AddRoutes
  /** Creates the feature's parts on a server, where the feature reads and changes the replicated state directly. */
  readonly onServer: (peer: Peer, server: Server) => FeatureParts<Api> | Promise<FeatureParts<Api>>
  /** Creates the feature's parts on a client, where the feature sends its reads and writes to a server. */
  readonly onClient: (peer: Peer, client: ServerCalls) => FeatureParts<Api> | Promise<FeatureParts<Api>>
}

/** What a feature adds to a running server or client. */
export interface FeatureParts<Api extends keyof ClusterPeer = never> {
  /** The feature's operations. They become members of the `ClusterPeer` object that the HTTP APIs call. */
  readonly api: Pick<ClusterPeer, Api>
  /** Returns the feature's operations restricted to one owner. An owner cannot use operations that are omitted. */
  ofOwner?(owner: string): Partial<ClusterPeer>
  readonly hooks?: Partial<Hooks>
  /** Background workers, which are started after the pin tracker. `quorate-ctl workers` lists them. */
  readonly workers?: readonly BackgroundWorker[]
  /** Informers that measure additional metrics, which this peer sends to the servers. */
  readonly informers?: readonly Informer[]
  /**
   * Servers only. Returns the feature's current problems, and is called every second. A lasting problem raises an
   * alert.
   */
  problems?(): readonly Problem[]
  /** Servers only. Opens a feed that adds the feature's state to the update stream of one client. */
  openFeed?(): Feed
  /** Clients only. Receives the feature's state from the update stream that a server sends. */
  readonly receiver?: FeedReceiver
  /** Called once the pin tracker is running. On a server, the feature registers its handlers for clients here. */
  start?(): void
  /** Runs in the background once the peer has logged READY. It must not reject. */
  whenReady?(signal: AbortSignal): Promise<void>
  /** Releases the feature's resources after its workers have stopped. It is called even if `start` never was. */
  stop?(): Promise<void> | void
}

/**
 * Functions through which the core of the peer, or another feature, consults a feature without importing it. Each hook
 * is implemented by exactly one feature, which its comment names.
 */
export interface Hooks {
  /** On a server, the list of content that changes of owners' trees may have left unused (`owners/strays.ts`). */
  readonly strays?: {
    add(owner: string, roots: readonly CidString[], bytes: number): void
    whenSwept(owner: string, signal: AbortSignal): Promise<void>
  }
  /**
   * Returns the reason why no copy may be moved or removed at the moment, or undefined if there is none (`move-in`).
   */
  pausedFor(): string | undefined
  /** Returns the latest record of an IPNS name that the cluster itself publishes (`names`). */
  ownRecord(id: PeerIdString): StoredPublication | undefined
  /**
   * Called when an upload or a restore was refused because of a denied block, so that the blocks that it has already
   * stored can be cleaned up (`takedown`). Await the result before the refusal is sent.
   */
  onRefused(refusal: RefusedUpload): unknown
  /** Implements `Embedder.makeRoom` with the default history of the trees that this peer holds (`files`). */
  readonly dropHistory?: (signal: AbortSignal, isRepeat: boolean) => Promise<boolean>
  /** Waits briefly until this peer obeys the current policy of the cluster. It never rejects (`policy`). */
  readonly awaitPolicy?: (signal: AbortSignal) => Promise<void>
  /** Streams the events of one owner's pins (`owners`). */
  readonly ownerEvents?: OwnerEvents
  /** Finds the previous version of an owner's pin, which the shared pin does not name (`owners`). */
  readonly predecessorOf?: (pin: Pin, signal: AbortSignal) => Promise<CidString | undefined> | undefined
  /**
   * Servers only. Gives access to the pins of owners, for versions and follows that count towards an owner's quota
   * (`owners`).
   */
  readonly ownerPins?: OwnerPins
}

/** The access that other features have to the pins of owners. */
export interface OwnerPins {
  /** Prepares a claim for an owner and allocates it within the owner's limit of copies. Nothing is committed. */
  claimFor(owner: string, cid: CidString, options: PinOptions): Promise<Pin>
  /** Returns the pin as its owner sees it. */
  pinOf(owner: string, cid: CidString): Promise<Pin | undefined>
}

/**
 * The features of the running role. Both members are filled in only when all features have opened, so read them at each
 * use instead of caching their contents.
 */
export interface OpenFeatures {
  readonly all: FeatureParts[]
  readonly hooks: Hooks
}

/** The parts that every peer, server or client, offers to a feature. */
export interface PeerParts extends Omit<CorePeer, 'api'> {
  /**
   * The operations of the peer. The operations of the features are added only after all features have opened, so a
   * feature must not use them while it is opening.
   */
  readonly api: ClusterPeer
  readonly features: OpenFeatures
  readonly config: ServiceConfig
  /** Read its rules at each use, instead of the keys of `config` that they replace. */
  readonly policy: PeerPolicy
  readonly id: PeerIdString
  readonly clusterId: string
  readonly rpc: PeerRpc
  readonly members: Members
  readonly leader: () => PeerIdString | undefined
  readonly pins: Pins
  /** The pins whose content this peer must store. */
  readonly ownPins: PinRecordReader
  readonly trash: Trash
  readonly lookUp: KeptLookUp
  readonly tracker: LocalPinTracker
  readonly copies: Copies
  readonly connector: IpfsConnector
  /** A wrapper around `connector` that refuses denied blocks. */
  readonly refusing: IpfsConnector
  readonly resolver: Names
  readonly swarm: SwarmPeering
  readonly ipfsNodeOf: (peer: PeerIdString) => PeerIdString | undefined
  readonly denyList: DenyListSource
  readonly denyFiles: { statuses(): readonly WorkerStatus[]; unusable(): readonly string[] }
  readonly services: SavedServices
  /** Returns the services that the catalog has of another node, even if that node is down. */
  readonly publishedServices: (peer: PeerIdString) => Promise<NodeServices | undefined>
  /** Returns whether this peer is a storing member, which may not change the cluster. */
  readonly onlyStores: () => boolean
  /** Time to live of a metric's value at the servers. */
  readonly metricTtlMs: number
  /** Measures the metric of the named informer again, and sends it to the servers immediately. */
  readonly refreshMetric: (informer: string) => void
  readonly loggerFor: (component: string) => Logger
}

/** The parts that a server offers to a feature in addition to `PeerParts`. */
export interface ServerParts {
  readonly raft: Raft<OpResult>
  readonly consensus: RaftConsensus
  readonly state: PinsetState
  readonly pins: LocalPins
  readonly shards: ShardClaims
  readonly privacy: PinPrivacy
  readonly privacySwitch: PrivacySwitch
  readonly mayImport: MayImport
  readonly founding: FoundingIdRecorder
  /** `commonTime` returns the time on which the servers agree. Deletions at a deadline go by that time. */
  readonly servers: { commonTime(options: AbortOptions): Promise<number> }
  readonly tokens: AccessTokens
  readonly allocate: AllocatePin
  /** Returns the number of members to which pins can be allocated. */
  readonly holderCount: () => number
  readonly keptContent: KeptContent
  readonly monitor: MetricStore
  readonly datacenters: HttpDatacenters
  readonly isLeader: () => boolean
  /** Returns whether a peer is currently connected and sending metrics. */
  readonly isAlive: (peer: PeerIdString) => boolean
  /**
   * How far this server has started. `reason` says why it is not READY yet. `refusal` says why it cannot answer
   * requests at all, not even with stale data. `answers` resolves as soon as it can answer.
   */
  readonly readiness: { reason(): string | undefined; refusal(): string | undefined; answers(): Promise<void> }
  readonly checks: ClientChecks
  /** Opens an additional REST API on loopback with a random password, for use by a child process. */
  readonly openPrivateApi: () => Promise<AsyncDisposable & { readonly multiaddr: string; readonly basicAuth: string }>
  /** Aborts when the role ends. That happens before the HTTP APIs close. */
  readonly signal: AbortSignal
}

export type { ServerCalls }
