/**
 * The interfaces of the system on one page. Only the code that starts a process (`agent/`) knows the classes behind them.
 *
 * `Members`, `Pins` and `PinTracker` separate what a process does from how it learns about the cluster: a server has consensus and the
 * pinset itself, and a client asks a server. The terms are those of IPFS Cluster.
 */

import type { AbortOptions, Startable, WorkerStatus } from '@quorate/base'
import type { QuorateClient } from '@quorate/client'
import type {
  AccessToken,
  AccessTokenRequest,
  AddedOutput,
  AddOptions,
  AgentInfo,
  Alert,
  BackupExtra,
  BandwidthByProtocol,
  CidString,
  ConnectGraph,
  CreatedAccessToken,
  DatacenterInfo,
  DrainProgress,
  EventsQuery,
  EventType,
  GlobalPinInfo,
  GlobalStatusCount,
  GroupMember,
  Invitation,
  JoinOutcome,
  LargestPins,
  LogLine,
  LogQuery,
  MultiaddrString,
  NodeCheck,
  PeerIdString,
  PeerInfo,
  PeerMetric,
  Pin,
  PinAnswer,
  PinClaims,
  PinInfo,
  PinInfoShort,
  PinMode,
  PinOptions,
  PinPage,
  PinRequest,
  PinSearch,
  PinsetHead,
  RaftPeer,
  RebalanceProgress,
  ReloadOutcome,
  RemovedPin,
  RestoredPin,
  RestoreQuery,
  ServerReach,
  SizedPin,
  SizesQuery,
  StatusCounts,
  StoringCopies,
  TrackerStatus,
  TrashOutcome,
  TrashSelection
} from '@quorate/client/api'
import type { AddEntry, RepoStat } from '@quorate/ipfs'
import type { Allowance } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import type { OwnNames } from './name-ports.ts'
import type { Follows, VersionsApi } from './version-ports.ts'

// --- members ----------------------------------------------------------------------------------------------------------------

/** One node of the cluster, as this node sees it. */
export interface Member {
  readonly id: PeerIdString
  /** Empty until the node has published its name. */
  readonly peername: string
  /** Without the peer ID at the end. */
  readonly addresses: readonly MultiaddrString[]
  /** A server takes part in consensus and has the whole pinset; a client asks a server. */
  readonly role: 'server' | 'client'
  readonly datacenter: string
  /** What the node says about itself, such as its version as `build`. */
  readonly tags: Readonly<Record<string, string>>

  readonly status: 'alive' | 'left' | 'failed'
  /** Its pins move to other peers, and it gets no new ones. */
  readonly draining: boolean
  /** False for a client that has `pin_content` turned off. */
  readonly holdsPins: boolean
  /** Set for a client that only stores, and says whether its copies count towards the minimum of a pin. It may lie about them. */
  readonly storing?: StoringCopies | undefined
}

export interface AdmissionRequest {
  readonly peer?: PeerIdString | undefined
  /** Undefined: it may join as a server or a client. */
  readonly storing?: StoringCopies | undefined
}

/** The members of the cluster. Answers from memory (`members/`). */
export interface Members {
  /** Peer IDs of all members, sorted; this node is one of them. */
  ids(): readonly PeerIdString[]
  /** All members, sorted by peer ID. */
  list(): readonly Member[]
}

/** Manages the servers, which are the members of the Raft group (`consensus/`). */
export interface Servers {
  /** Makes a peer a server: it learns the state first, and votes once it has caught up. Does nothing for a voter. */
  add(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /** Lets a peer join a cluster that admits by invitation only. With `storing`, the cluster becomes one permanently, also without a `peer`. */
  admit(request: AdmissionRequest, options?: AbortOptions): Promise<void>
  /** Does nothing if the peer is not a member. @throws {LastPeerError} */
  remove(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /** Begins or ends the draining of a member: its pins move to other peers, and it gets no new ones. */
  drain(peer: PeerIdString, draining: boolean, options?: AbortOptions): Promise<void>
  /** The consensus status of each server, sorted by ID; `error` is set if one does not answer. */
  status(options?: AbortOptions): AsyncIterable<RaftPeer>
  /** Hands leadership to `to`, or without it to the voter that can take over soonest. @returns the new leader */
  transfer(to: PeerIdString | undefined, options?: AbortOptions): Promise<PeerIdString>
}

/** The consensus state of this server, with details that other peers are not told. */
export interface OwnRaftState extends RaftPeer {
  /** The term of the last entry of the log. */
  readonly lastTerm: number
  /** The index of the entry that has set the voters and learners. */
  readonly configIndex: number
}

// --- pins -------------------------------------------------------------------------------------------------------------------

/** Reads the pinset as this node knows it. */
export interface PinsetReader {
  get(cid: CidString): Promise<Pin | undefined>
  /** In the order of the CIDs' bytes, from a consistent view. */
  list(options?: AbortOptions): AsyncIterable<Pin>
  count(): number
}

/** A pin as it is stored (`state/pin-codec.ts`). */
export interface PinRecord {
  /** The hex of the CID's bytes. Lists are sorted by it. */
  readonly id: string
  readonly record: Uint8Array
}

/** For the tracker, which reads long lists without decoding each pin. */
export interface PinRecordReader extends PinsetReader {
  /** The same as `list`, many pins at a time. */
  pages(options?: PageOptions): AsyncIterable<readonly PinRecord[]>
}

export interface PageOptions extends AbortOptions {
  /** Only what follows this ID. */
  readonly after?: string | undefined
}

/** The whole pinset at one moment. Its user must close it. */
export interface PinsetView {
  /** The log index of the last change in it. */
  readonly index: number
  pages(options?: PageOptions): AsyncIterable<readonly PinRecord[]>
  close(): Promise<void>
}

/** The pinset as the log has made it on a server. Peers compare theirs by the log index. */
export interface ReplicatedPinset {
  view(): Promise<PinsetView>
  /** Whether this node has made all changes up to `index`. Waits for a moment if it has not. */
  reaches(index: number, options?: AbortOptions): Promise<boolean>
}

/** Who needs a CID (`state/claims.ts`). After the colon is the hash of the ID of a series, the name of a datacenter, or the CID of a sharded root. */
export type Holder = 'operators' | 'upload' | `${'series' | 'mirror' | 'root'}:${string}`

export interface Claim {
  readonly holder: Holder
  /** The pin as it would be if this were the only claim. */
  readonly pin: Pin
}

export type PinsetChange =
  /** `before`: the pin of the same CID that it replaces. `claims`: on a server, unless only the operators have one. */
  | { readonly type: 'pin'; readonly pin: Pin; readonly before?: Pin; readonly claims?: readonly Claim[] }
  | { readonly type: 'unpin'; readonly cid: CidString; readonly pin: Pin }
  /** Changes are missing before this point, because the state was replaced or too much time has passed: compare everything. */
  | { readonly type: 'restored' }

/** @param index - of the log entry that made the change; several changes may share one */
export type PinsetListener = (change: PinsetChange, index: number) => void

export type ReadConsistency = 'default' | 'linearizable' | 'local'

/** Makes a pin the root or a shard of content that is spread over several peers (`pins/upload/sharded-uploads.ts`). */
export interface PinPart {
  readonly type: 'meta-pin' | 'shard-pin'
  /** The last shard of a root, or the previous one of a shard. */
  readonly reference?: CidString | undefined
}

export interface PinsetRequest extends PinRequest {
  readonly part?: PinPart | undefined
}

export interface ClaimOptions extends AbortOptions {
  /** Whose claims the call changes. A client can only name `upload`. @default the operators */
  readonly holder?: Holder
}

/** Reads and changes the pinset of the cluster. `pins/requests/local-pins.ts` is the one of a server. */
export interface Pins extends PinsetReader {
  /** Validates, allocates and commits. Resolves with the pin once this node can read it. @throws {BadRequestError} beyond `pinLimits` */
  pin(cid: CidString, options: PinOptions, call?: AbortOptions): Promise<Pin>
  /**
   * Does the same for many pins, in a few commits.
   *
   * @returns why each request was refused, in their order; undefined for each that is pinned
   * @throws {ConsensusUnavailableError} when a commit fails; some of the requests may be pinned then
   */
  pinMany(requests: readonly PinsetRequest[], call?: ClaimOptions): Promise<readonly (Error | undefined)[]>
  /** Finds pins by name and metadata. `statuses` is ignored, because only the trackers know them. */
  search(query: PinSearch, call?: AbortOptions): Promise<PinPage>
  /** Validates and allocates a pin of content that is not there yet. Commits nothing; the CID is empty. */
  plan(options: PinOptions, call?: AbortOptions): Promise<Pin>
  /** Who needs a CID. */
  claims(cid: CidString, call?: AbortOptions): Promise<PinClaims>
  /** Ends the claim of `holder`, or else all. @returns the pin as it was. @throws {PinNotFoundError} @throws {ApiError} `pin-protected` */
  unpin(cid: CidString, call?: RemovalOptions & ClaimOptions): Promise<Pin>
  /** Protects a pin against removal, or removes the protection. @returns the pin. @throws {PinNotFoundError} */
  protect(cid: CidString, isProtected: boolean, call?: AbortOptions): Promise<Pin>
  /**
   * Makes sure that the following reads are up to date.
   *
   * @returns true if they may be stale, because there is no quorum
   * @throws {ConsensusUnavailableError} when `linearizable` was asked for and there is no quorum
   */
  refresh(consistency: ReadConsistency, call?: AbortOptions): Promise<boolean>
  /** Resolves once `follow` has told of every change that was committed before the call. @throws {ConsensusUnavailableError} if there is no quorum */
  allFollowed(call?: AbortOptions): Promise<void>
  /**
   * Calls `listener` with every change of the pinset, in order, from now on or after the log index `after`.
   *
   * @returns stops the calls
   */
  follow(listener: PinsetListener, after?: number): () => void
}

// --- trash ------------------------------------------------------------------------------------------------------------------

export interface RemovalOptions extends AbortOptions {
  /** Who removes the pin, for the trash. Never a secret. */
  readonly by?: string | undefined
}

export type TrashEntry = RemovedPin
/** What the trash records besides the pin. */
export type Removal = Omit<RemovedPin, 'pin'>

/** The peers keep this much of the content of a removed pin, until this time. */
export interface Kept {
  readonly untilMs: number
  readonly mode: PinMode
}

/** Reads the pin of a CID together with what must be kept of it, so that a removal between two reads cannot be missed. */
export type KeptLookUp = (
  cid: CidString,
  call?: AbortOptions
) => Promise<{ readonly pin: Pin | undefined; readonly kept: Kept | undefined }>

/** The removed pins, many at a time. Each method throws the {@link ApiError} `not-ready` while a server runs a release without the trash. */
export interface TrashApi {
  /** In the order of the CIDs' bytes, unless the selection names CIDs. */
  list(selection: TrashSelection, call?: PageOptions): AsyncIterable<readonly TrashEntry[]>
  /** Yields each result once it is committed. Each CID that the selection names has one. */
  restore(selection: TrashSelection, call?: AbortOptions): AsyncIterable<readonly TrashOutcome[]>
  /** Deletes entries, and lets the peers release their content. */
  purge(selection: TrashSelection, call?: AbortOptions): AsyncIterable<readonly TrashEntry[]>
}

/** `pins/trash/local-trash.ts` is the one of a server. */
export interface Trash extends TrashApi {
  readonly lookUp: KeptLookUp
}

// --- tracker ----------------------------------------------------------------------------------------------------------------

/** A pin in the list of one peer, with the status of the copy there. */
export interface ListedCopy extends PinRecord {
  /** The same object for many copies, because most differ only in the time. */
  readonly copy: Omit<PinInfoShort, 'timestampMs'>
  readonly timestampMs: number
}

/** The names of a peer and its IPFS node, which are part of the status of each copy. */
export type CopyLabel = Pick<PinInfo, 'peername' | 'ipfsPeerId' | 'ipfsPeerAddresses'>

/** A copy without the record of its pin, for readers that have the pinset. Copies that are to be removed have it, because their pin may be gone. */
export type UnsettledCopy = Omit<ListedCopy, 'record'> & Partial<Pick<ListedCopy, 'record'>>

/** A part of the list of one peer. */
export interface CopyPage {
  /** Sorted by ID. */
  readonly copies: readonly UnsettledCopy[]
  /** On the first page of a list without the settled copies: the names that these have. */
  readonly others?: CopyLabel | undefined
}

export interface StatusOptions extends AbortOptions {
  /** A caller waits for the copy. So it is made before others, and the answer comes when it is made, or after a second. */
  readonly isAwaited?: boolean | undefined
}

export interface CopyStatus extends PinInfo {
  /** The blocks that the running attempt has so far. Only for a copy that is awaited. Earlier releases do not send it. */
  readonly blockCount?: number | undefined
}

/** Makes this peer's IPFS node match the pinset (`tracker/`). */
export interface PinTracker extends Startable {
  /** Processes a change of the pinset, in the background. The work continues after a restart. */
  onChange(change: PinsetChange): void
  /** This peer's copy of one pin; `unpinned` if the pinset does not have it. */
  status(cid: CidString, options?: StatusOptions): Promise<CopyStatus>
  /** All copies, or those with one of these statuses. Includes pins that are being removed. */
  statusAll(filter: ReadonlySet<TrackerStatus> | undefined, options?: AbortOptions): AsyncIterable<PinInfo>
  /** The same, many at a time, for long lists. */
  statusPages(
    filter: ReadonlySet<TrackerStatus> | undefined,
    options?: PageOptions
  ): AsyncIterable<readonly ListedCopy[]>
  /**
   * The copies with work to do, or with a problem. All other pins of the pinset are settled: their status follows from the pin (`settledStatus`).
   * A page may end with a settled copy.
   */
  unsettledPages(options?: PageOptions): AsyncIterable<readonly UnsettledCopy[]>
  /** Part of the status of each copy on this peer. */
  label(): CopyLabel
  /**
   * How many copies are in which state, from counters. A copy that the IPFS node has lost counts as `pinned` until the next comparison with the
   * node. Before the first comparison with a run of the node, and while the node is away, its copies count as `cluster_error`.
   * States that are no copies (`remote`, `unpinned`, `sharded`) are not counted.
   */
  count(): StatusCounts
  /** Retries a failed or missing pin at once, and returns the new status. @throws {PinNotFoundError} */
  recover(cid: CidString, options?: AbortOptions): Promise<PinInfo>
  recoverAll(options?: AbortOptions): AsyncIterable<PinInfo>
}

// --- monitor and allocation -------------------------------------------------------------------------------------------------

/** A value that a peer reports about itself. Other peers use it until it expires, by their own clock from its arrival. */
export interface Metric {
  readonly name: string
  readonly peer: PeerIdString
  readonly value: string
  readonly weight: number
  readonly partitionable: boolean
  readonly valid: boolean
  readonly receivedAtMs: number
  readonly expireAtMs: number
}

/** Measures a value of this peer (`monitor/informers/`). */
export interface Informer {
  readonly name: string
  readonly ttlMs: number
  measure(options?: AbortOptions): Promise<readonly Omit<Metric, 'peer' | 'receivedAtMs' | 'expireAtMs'>[]>
}

/** The latest metric of each peer and name (`monitor/`). */
export interface PeerMonitor {
  /** Unexpired and valid, of members only, sorted by peer. */
  latest(name: string): readonly Metric[]
  names(): readonly string[]
  /** The metric of one peer, if it is valid and has not expired. */
  current(name: string, peer: PeerIdString): Metric | undefined
  /** The metric of one peer, if it has not expired. It may be invalid. */
  unexpired(name: string, peer: PeerIdString): Metric | undefined
  /** The last known value of a peer, expired or not. */
  lastOf(name: string, peer: PeerIdString): Metric | undefined
}

// --- datacenters ------------------------------------------------------------------------------------------------------------

/** The datacenters that know each other (`datacenters/`). Work in this one never waits for another. */
export interface Datacenters {
  /** The name of this one. */
  readonly local: string
  /** Those that it knows: this one, then the others by their distance, then by name. Names of which no server answers are among them. */
  list(options?: AbortOptions): Promise<readonly DatacenterInfo[]>
  /**
   * The API of another datacenter: its pins, their status, its peers. One of its servers answers, and changes what the policy there allows.
   * Every method may reject with an {@link ApiError}: `unknown-datacenter`, `datacenter-unreachable`, `forbidden`.
   */
  client(name: string): QuorateClient
  /** The servers of all datacenters, this one included. None on a client. */
  members(): readonly GroupMember[]
  /** Asks each other server of all datacenters. @throws {ApiError} if this node is not in the wide-area pool */
  reachability(options?: AbortOptions): Promise<readonly ServerReach[]>
  /** Joins this datacenter with those of the servers at these addresses. @throws {ApiError} on a client */
  join(addresses: readonly string[], options?: AbortOptions): Promise<JoinOutcome>
  /** Why the addresses of `retry_join` do not answer, while no other datacenter is known. Missing on a client. */
  joinErrors?(): JoinOutcome['errors']
}

// --- this node --------------------------------------------------------------------------------------------------------------

/** This node and the nodes around it. Answers also while the node has no cluster yet (`agent/node/local-agent.ts`). */
export interface Agent {
  readonly datacenters: Datacenters
  info(): AgentInfo
  /** Servers and clients, also those that left or failed. */
  members(): readonly GroupMember[]
  /** The same with the members that only store, which take no part in gossip. */
  allMembers(): readonly GroupMember[]
  /** @param addresses - host names, IP addresses or multiaddresses */
  join(addresses: readonly string[], options?: AbortOptions): Promise<JoinOutcome>
  /** Lets one new machine join the cluster without its secret. @param validMs - how long the invitation is valid */
  invite(validMs: number, storing: StoringCopies | undefined, call?: AbortOptions): Promise<Invitation>
  /** Lets a peer join that has the secret already. See `Servers.admit`. */
  admit(request: AdmissionRequest, call?: AbortOptions): Promise<void>
  /** Leaves the cluster permanently, and stops this process. @throws {LastPeerError} */
  leave(options?: AbortOptions): Promise<void>
  /** Declares that a failed node has left permanently. A server loses its vote. @param options - `prune` also removes it from the list of members */
  forceLeave(name: string, options: { readonly prune: boolean }, call?: AbortOptions): Promise<void>
  /** The log of this process from now on. */
  log(level: LogQuery['level'], options: AbortOptions): AsyncIterable<LogLine>
  /** Reads the configuration again, and uses what can change while the process runs. */
  reload(options?: AbortOptions): Promise<ReloadOutcome>
}

// --- access -----------------------------------------------------------------------------------------------------------------

export interface StoredToken extends AccessToken {
  /** SHA-256 of the whole token. */
  readonly hash: Uint8Array
}

/** The access tokens of the cluster (`access/cluster-tokens.ts`). Reads answer from memory. */
export interface AccessTokens {
  get(id: string): StoredToken | undefined
  /** The oldest first. */
  list(): readonly AccessToken[]
  create(request: AccessTokenRequest, options?: AbortOptions): Promise<CreatedAccessToken>
  revoke(id: string, options?: AbortOptions): Promise<void>
}

// --- events -----------------------------------------------------------------------------------------------------------------

/** An event as it is sent to a caller. */
export interface SentEvent {
  readonly type: EventType
  /** The JSON of a `ClusterEvent`. */
  readonly data: string
  /** Whoever has seen the event can continue after this log index. */
  readonly index: number | undefined
}

/** What happens in the cluster (`events/`). */
export interface ClusterEvents {
  /**
   * Yields the events as they come, some at a time, and nothing now and then while there are none. A slow reader gets `restored` instead of those that
   * it has missed.
   *
   * @throws {ApiError} `too-many-streams`
   */
  follow(query: EventsQuery, signal: AbortSignal): AsyncIterable<readonly SentEvent[]>
}

// --- backups ----------------------------------------------------------------------------------------------------------------

/** The pinset at one index of the log. Its user must dispose of it. */
export interface PinsetRecords extends PinsetHead, AsyncDisposable {
  /** As `state/pin-codec.ts` stores them, many at a time. They can be read once. */
  records(): AsyncIterable<readonly Uint8Array[]>
}

/** What a backup reads and restores of the replicated state (`pins/backup/local-state.ts`). Reads have all changes that were committed before. */
export interface BackupState {
  pinset(signal: AbortSignal): Promise<PinsetRecords>
  pins(cids: readonly CidString[], signal: AbortSignal): Promise<readonly (Pin | undefined)[]>
  /** Allocates and commits the pins that are missing. @returns for each the pin that the cluster has, or why it was refused */
  restorePins(pins: readonly Pin[], signal: AbortSignal): Promise<readonly ({ pin: Pin; isNew: boolean } | Error)[]>
  tokens(signal: AbortSignal): Promise<readonly StoredToken[]>
  restoreToken(token: StoredToken, signal: AbortSignal): Promise<'restored' | 'present' | 'revoked'>
  /** JSON for each list of versions and each follow. */
  series(signal: AbortSignal): AsyncIterable<string>
  /** Lists its restored pins again. @param isPartial - only some pins were restored. @returns a sentence for each thing that was left out */
  restoreSeries(json: string, isPartial: boolean, signal: AbortSignal): Promise<readonly string[]>
}

/** What clients have registered on this node, in the JSON of Consul (`discovery/catalog/saved-services.ts`). */
export interface SavedServices {
  save(): { readonly services: readonly unknown[]; readonly checks: readonly unknown[] }
  /** Registers those whose IDs are unknown here. @returns why each of the others was left out */
  restore(saved: ReturnType<SavedServices['save']>): Promise<readonly string[]>
}

/** Reads and restores the whole cluster (`api/backup/`). The first three methods are those of `BackupSource` in `@quorate/backup`. */
export interface BackupApi extends Pick<BackupState, 'series' | 'restoreSeries'> {
  /** `lines` are those of `state export`, without line feeds. */
  pinset(signal: AbortSignal): Promise<PinsetHead & AsyncDisposable & { lines(): AsyncIterable<readonly string[]> }>
  /** Answers each CID once, in any order. Asks only members, and stores nothing. @throws {ApiError} `too-many-streams` */
  blocks(cids: readonly CID[], signal: AbortSignal): AsyncIterable<{ cid: CID; bytes: Uint8Array | undefined }>
  extra(kind: BackupExtra, signal: AbortSignal): Promise<unknown>
  /** For each CID, whether it is pinned and a peer has all of its content. */
  stored(cids: readonly CidString[], signal: AbortSignal): Promise<readonly boolean[]>
  /** Resolves when the pins have their copies. The bytes of the blocks may be moved to another thread. @throws {ApiError} `too-many-streams` */
  restore(
    read: () => Promise<{ lines: readonly string[]; blocks: AsyncIterable<{ cid: CID; bytes: Uint8Array }> }>,
    query: RestoreQuery,
    signal: AbortSignal
  ): Promise<readonly RestoredPin[]>
  /** @returns a sentence for each thing that was left out, or that needs attention */
  restoreExtra(kind: BackupExtra, value: unknown, signal: AbortSignal): Promise<readonly string[]>
}

// --- the peer ---------------------------------------------------------------------------------------------------------------

/** What the members say about themselves, and what follows from it. */
export interface HealthReport {
  /** What needs attention now, the newest first. */
  readonly alerts: readonly Alert[]
  /** The names of all metrics. */
  readonly names: readonly string[]
  /** The latest value of each member. */
  readonly metrics: readonly PeerMetric[]
}

/** The health of the cluster as this peer sees it (`monitor/health.ts`). */
export interface ClusterHealth {
  /** @param metric - its values are in the report */
  report(metric: string | undefined, options?: AbortOptions): Promise<HealthReport>
  /** Traffic of this peer in the cluster network. */
  bandwidth(): BandwidthByProtocol
  graph(options?: AbortOptions): Promise<ConnectGraph>
  /** Which ports of the others each node reaches, and its stalled pins. @param options - `local`: ask no other node */
  checks?: ((options: { readonly local: boolean }, call?: AbortOptions) => Promise<readonly NodeCheck[]>) | undefined
}

/** What the endpoints call (`api/cluster-peer.ts`). */
export interface ClusterPeer {
  readonly id: PeerIdString
  readonly version: string
  readonly pins: PinsApi
  readonly sizes: SizesApi
  readonly trash: TrashApi
  readonly names: OwnNames
  readonly versions: VersionsApi
  readonly follows: Follows
  readonly peers: PeersApi
  readonly content: ContentApi
  readonly backup: BackupApi
  readonly health: ClusterHealth
  /** The background work of this peer and of its embedded IPFS node. */
  workers(options?: AbortOptions): Promise<readonly WorkerStatus[]>
}

export interface ResolveOptions extends AbortOptions {
  /** Looks the name up again, and fails instead of using an old answer. @default false */
  readonly isFresh?: boolean
}

/** A name stands for `/ipfs/<root>/<segments>`. */
export interface ResolvedName {
  readonly root: CidString
  readonly segments: readonly string[]
  /** The sequence number of each IPNS record on the way, by key. */
  readonly sequences?: ReadonlyMap<PeerIdString, bigint>
  /** How much longer the answer may be cached. */
  readonly ttlMs: number
}

/** An IPNS record that was verified. */
export interface NameRecord {
  readonly bytes: Uint8Array
  readonly value: string
  readonly sequence: bigint
  /** As the record states it. It may reach beyond `expiresAtMs`. */
  readonly ttlMs: number
  readonly expiresAtMs: number
}

/**
 * The names below `/ipns/` (`names/resolve/`). Calls reject with an `ApiError`: `bad-request` for an invalid name, `content-not-found` if it has no
 * record, `ipfs-timeout` if the lookup failed, and `rate-limited` if too many names are being looked up.
 */
export interface Names {
  /** Follows a key or a domain, also through other names. */
  resolve(name: string, options?: ResolveOptions): Promise<ResolvedName>
  /** The newest record of a key. */
  record(key: string, options?: ResolveOptions): Promise<NameRecord>
  /** Verifies a record, and keeps it in memory until it expires. A node that is not private also publishes it. */
  put(key: string, bytes: Uint8Array, options?: AbortOptions): Promise<void>
}

/** The IPFS node of a member, as `/routing/v1` tells it to anybody. */
export interface PublicNode {
  readonly member: PeerIdString
  /** Whether the member is this peer. */
  readonly isOwn: boolean
  readonly id: PeerIdString
  readonly addresses: readonly MultiaddrString[]
}

/** The pinset and the status of its copies (`api/pins.ts`). */
export interface PinsApi {
  /** Validates, allocates and commits. Returns the pin. */
  pin(cid: CidString, options: PinOptions, call?: AbortOptions): Promise<Pin>
  /** Pins many CIDs while their lines arrive. Yields the answers in the order of the lines. */
  pinMany(lines: AsyncIterable<readonly PinLine[]>, call?: AbortOptions): AsyncIterable<readonly PinAnswer[]>
  pinPath(path: string, options: PinOptions, call?: AbortOptions): Promise<Pin>
  unpin(cid: CidString, call?: RemovalOptions): Promise<Pin>
  unpinPath(path: string, call?: RemovalOptions): Promise<Pin>
  protect(cid: CidString, isProtected: boolean, call?: AbortOptions): Promise<Pin>
  allocation(cid: CidString, consistency: ReadConsistency, call?: AbortOptions): Promise<{ pin: Pin; stale: boolean }>
  allocations(consistency: ReadConsistency, call?: AbortOptions): AsyncIterable<Pin>
  claims(cid: CidString, call?: AbortOptions): Promise<PinClaims>
  searchPins(query: PinSearch, call?: AbortOptions): Promise<PinPage>
  status(cid: CidString, options: { local: boolean }, call?: AbortOptions): Promise<GlobalPinInfo>
  /** Yields many at a time, because a list can be long. */
  statusAll(
    options: { local: boolean; filter: ReadonlySet<TrackerStatus> | undefined },
    call?: AbortOptions
  ): AsyncIterable<readonly GlobalPinInfo[]>
  /** How many copies are in which state. A peer that does not answer has an error instead. */
  statusCount(options: { local: boolean }, call?: AbortOptions): Promise<GlobalStatusCount>
  recover(cid: CidString, options: { local: boolean }, call?: AbortOptions): Promise<GlobalPinInfo>
  recoverAll(options: { local: boolean }, call?: AbortOptions): AsyncIterable<GlobalPinInfo>
}

/** What takes the space (`api/sizes.ts`). A member that only stores throws the {@link ApiError} `forbidden`. */
export interface SizesApi {
  /** Yields many at a time, in the order of the pinset or of `cids`. */
  list(query: SizesQuery, call?: AbortOptions): AsyncIterable<readonly SizedPin[]>
  largest(limit: number, call?: AbortOptions): Promise<LargestPins>
}

/** The members (`api/peers.ts`). */
export interface PeersApi {
  info(options?: AbortOptions): Promise<PeerInfo>
  list(options?: AbortOptions): AsyncIterable<PeerInfo>
  add(peer: PeerIdString, options?: AbortOptions): Promise<PeerInfo>
  /** Moves the pins of the peer to others first. */
  remove(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /** Moves the pins of a peer to others, and tells how many are left until there are none. Continues when the caller goes away. */
  drain(peer: PeerIdString, options?: AbortOptions): AsyncIterable<DrainProgress>
  /** Lets a peer that was drained hold pins again. */
  undrain(peer: PeerIdString, options?: AbortOptions): Promise<void>
  /** Moves pins from full disks to emptier ones, until the caller goes away. Another call continues. */
  rebalance(options?: AbortOptions): AsyncIterable<RebalanceProgress>
  raft(options?: AbortOptions): AsyncIterable<RaftPeer>
  transfer(to: PeerIdString | undefined, options?: AbortOptions): Promise<PeerIdString>
}

/** Uploads, downloads and the repositories of the IPFS nodes (`api/content.ts`). */
export interface AddCall extends AbortOptions {
  /** Called with the size of each block of an upload that is not sharded. */
  readonly onBlock?: (bytes: number) => void
  /** Pins the root in another way. The upload must have exactly one. */
  readonly pinRoot?: (root: CidString, options: PinOptions) => Promise<Pin>
}

export interface ContentApi {
  /** Imports files and pins them. Yields each entry, the root last. */
  add(files: AsyncIterable<AddEntry>, options: AddOptions, call?: AddCall): AsyncIterable<AddedOutput>
  /** @param options - `collectUnknown`: see `RepoGcOptions`. It needs `local` */
  repoGc(
    options: { local: boolean; collectUnknown?: boolean | undefined },
    call?: AbortOptions
  ): AsyncIterable<RepoGcResult>
  /** The sizes of all repositories together. Peers that do not answer do not count. */
  repoStat(call?: AbortOptions): Promise<RepoStat>
  /** The bytes of a UnixFS file, from this peer's IPFS node. */
  cat(path: string, call?: AbortOptions & { readonly allowance?: Allowance }): AsyncIterable<Uint8Array>
}

/** A line of a bulk request: what to pin, or why it cannot be read. */
export interface PinLine {
  readonly line: number
  readonly request: PinRequest | Error
}

/** A part of the result of garbage collection on one peer. Its parts follow each other, and only the last can have an error. */
export interface RepoGcResult {
  readonly peer: PeerIdString
  readonly peername: string
  readonly keys: readonly CidString[]
  readonly error: string
}
