/**
 * The objects of the HTTP API as the code uses them: camelCase, times in milliseconds since the Unix epoch, and `undefined` for missing values. The
 * `*-codec.ts` files convert them to the JSON of IPFS Cluster 1.1 and back. CIDs, peer IDs and multiaddrs are strings in canonical form: a CIDv0 in
 * base58btc, a CIDv1 in base32, and a peer ID in base58btc.
 */

export type CidString = string
export type PeerIdString = string
export type MultiaddrString = string

export type PinMode = 'recursive' | 'direct'

/** `pin` is ordinary content. The others belong to sharded DAGs. */
export type PinType = 'pin' | 'meta-pin' | 'clusterdag-pin' | 'shard-pin'

export interface PinOptions {
  /** -1 means every peer. In a request, 0 means the default of the peer. */
  readonly replicationFactorMin: number
  readonly replicationFactorMax: number
  readonly name: string
  readonly mode: PinMode
  readonly shardSizeBytes: number
  /** Peers to prefer when the pin is allocated. Not stored. */
  readonly userAllocations: readonly PeerIdString[]
  /** Undefined if the pin does not expire. Stored with a precision of seconds. */
  readonly expireAtMs: number | undefined
  readonly metadata: Readonly<Record<string, string>>
  readonly pinUpdate: CidString | undefined
  readonly origins: readonly MultiaddrString[]
  /** The pin cannot be removed until it is unprotected. Pinning the CID again without this option keeps the protection. */
  readonly protected?: boolean | undefined
}

export interface Pin extends PinOptions {
  readonly cid: CidString
  readonly type: PinType
  /** Empty means every peer. */
  readonly allocations: readonly PeerIdString[]
  /** -1 for recursive, 0 for direct. */
  readonly maxDepth: number
  readonly reference: CidString | undefined
  /** When the pin was submitted. */
  readonly timestampMs: number
}

/** The names of IPFS Cluster. Some, such as `pin_error`, only apply to the copy of a single peer. */
export type TrackerStatus =
  | 'undefined'
  | 'cluster_error'
  | 'pin_error'
  | 'unpin_error'
  | 'pinned'
  | 'pinning'
  | 'unpinning'
  | 'unpinned'
  | 'remote'
  | 'pin_queued'
  | 'unpin_queued'
  | 'sharded'
  | 'unexpectedly_unpinned'

/** Selects pins by all of these properties. */
export interface PinSearch {
  /** A part of the name, in upper or lower case. Empty for every name. */
  readonly name: string
  /** The beginning of the name. Empty for every name. */
  readonly prefix: string
  /** Entries that the pin must have. An empty value stands for any value. */
  readonly metadata: Readonly<Record<string, string>>
  /** The pin must have a copy with one of these statuses. Undefined: all pins. */
  readonly statuses: ReadonlySet<TrackerStatus> | undefined
  /** The number of pins in the answer, at most. */
  readonly limit: number
  /** Continue after this pin. */
  readonly after: CidString | undefined
}

export interface PinPage {
  /** In the order of the CIDs. There may be fewer than `limit`, also none, although more follow. */
  readonly pins: readonly Pin[]
  /** The `after` of the next page. Undefined if this is the last one. */
  readonly next: CidString | undefined
}

/** One line of `POST /pins`, which pins many CIDs. */
export interface PinRequest {
  readonly cid: CidString
  readonly options: PinOptions
  /**
   * The options that the line states. If the CID is pinned already, the pin keeps all others, and `metadata` is added to that of the pin.
   * Undefined: `options` replace all options of the pin.
   */
  readonly stated?: readonly PinOptionName[] | undefined
}

/** The options that a line of `POST /pins` can state. */
export type PinOptionName = Exclude<keyof PinOptions, 'pinUpdate'>

/** The answer to one line of `POST /pins`. */
export interface PinAnswer {
  /** The number of the line in the request, from 1 on. */
  readonly line: number
  /** Empty if the line contains no CID. */
  readonly cid: CidString
  /** The reason if the pin was refused. Otherwise empty. */
  readonly error: string
}

/** A value of a filter: a status, or the name of several statuses. */
export type TrackerStatusFilter = TrackerStatus | 'error' | 'queued'

/** The copy of a pin on one peer, as part of a `GlobalPinInfo`. */
export interface PinInfoShort {
  readonly peername: string
  readonly ipfsPeerId: PeerIdString | undefined
  readonly ipfsPeerAddresses: readonly MultiaddrString[]
  readonly status: TrackerStatus
  readonly timestampMs: number
  /** The cause of the problem. Empty if there is none. */
  readonly error: string
  /** What happens next, when, and what the user can do, as a text for users. Empty for `pinned`. */
  readonly next: string
  readonly attemptCount: number
  readonly priorityPin: boolean
  /** Set if the peer only stores. The cluster cannot check what it says of its copy. */
  readonly storing?: StoringCopies | undefined
}

/** The copy of a pin on one peer, together with the CID and name of the pin. */
export interface PinInfo extends PinInfoShort {
  readonly cid: CidString
  readonly name: string
  readonly peer: PeerIdString
  readonly allocations: readonly PeerIdString[]
  readonly origins: readonly MultiaddrString[]
  readonly createdMs: number
  readonly metadata: Readonly<Record<string, string>>
}

export interface GlobalPinInfo {
  readonly cid: CidString
  readonly name: string
  readonly allocations: readonly PeerIdString[]
  readonly origins: readonly MultiaddrString[]
  readonly createdMs: number
  readonly metadata: Readonly<Record<string, string>>
  readonly peerMap: Readonly<Record<PeerIdString, PinInfoShort>>
}

/** The number of copies in each state. States without copies may be missing. */
export type StatusCounts = Readonly<Partial<Record<TrackerStatus, number>>>

export interface PeerStatusCount {
  readonly peername: string
  readonly copies: StatusCounts
  /** Why the copies of this peer are unknown. Otherwise empty. */
  readonly error: string
}

/** The number of copies in each state, over the whole cluster. */
export interface GlobalStatusCount {
  /** The number of pins in the pinset. */
  readonly pins: number
  /** The sum over all peers that answered. */
  readonly copies: StatusCounts
  readonly peerMap: Readonly<Record<PeerIdString, PeerStatusCount>>
}

export interface IpfsId {
  /** Undefined if the node did not answer. */
  readonly id: PeerIdString | undefined
  readonly addresses: readonly MultiaddrString[]
  readonly error: string
}

export interface PeerInfo {
  readonly id: PeerIdString
  readonly addresses: readonly MultiaddrString[]
  /** The members to which this peer is connected, and the peer itself, sorted. */
  readonly clusterPeers: readonly PeerIdString[]
  readonly clusterPeersAddresses: readonly MultiaddrString[]
  readonly version: string
  readonly commit: string
  readonly rpcProtocolVersion: string
  /** Not empty if the peer did not answer. Then only `id` is known. */
  readonly error: string
  readonly ipfs: IpfsId
  readonly peername: string
}

export interface AddedOutput {
  readonly name: string
  /** Undefined for a progress report. */
  readonly cid: CidString | undefined
  readonly bytes: number
  readonly size: number
  readonly allocations: readonly PeerIdString[]
  /** Only on the root, if the upload has ended with fewer copies than it should have. The peers go on trying. */
  readonly shortfall?: Shortfall
}

/** The copies that added content lacks. */
export interface Shortfall {
  /** The copies that are confirmed to be on disk. */
  readonly copies: number
  /** The number of peers that should hold a copy. */
  readonly wanted: number
  /** One sentence for each peer that has no copy; for a few of them if there are many. */
  readonly causes: readonly string[]
}

/** The options of `/add`, including those of the pin. */
export interface AddOptions extends PinOptions {
  readonly layout: 'balanced' | 'trickle'
  /** `size-<bytes>` or `rabin-<min>-<avg>-<max>`. */
  readonly chunker: string
  /** The name of a multihash function. */
  readonly hash: string
  readonly format: 'unixfs' | 'car'
  readonly local: boolean
  readonly recursive: boolean
  readonly hidden: boolean
  readonly wrapWithDirectory: boolean
  readonly shard: boolean
  readonly progress: boolean
  readonly cidVersion: 0 | 1
  readonly rawLeaves: boolean
  readonly streamChannels: boolean
  readonly nocopy: boolean
  readonly noPin: boolean
  /** A set of options of IPIP-499. It gives other options their defaults, and decides the shape of large files and directories. @default 'unixfs-v0-2015' */
  readonly profile?: 'unixfs-v0-2015' | 'unixfs-v1-2025' | undefined
}

export interface VersionInfo {
  readonly version: string
}

/** A key that a garbage collection removed or failed to remove. */
export interface RepoGcKey {
  /** Undefined if the error does not concern a single key. */
  readonly key: CidString | undefined
  /** Why the key could not be removed. Otherwise empty. */
  readonly error: string
}

/** The result of the garbage collection of one peer. */
export interface RepoGc {
  readonly peer: PeerIdString
  readonly peername: string
  readonly keys: readonly RepoGcKey[]
  /** The number of further keys that were removed, beyond `maxKeys`. Absent if there are none. */
  readonly omittedKeys?: number
  /** Why the whole garbage collection failed. Otherwise empty. */
  readonly error: string
}

export interface GlobalRepoGc {
  readonly peerMap: Readonly<Record<PeerIdString, RepoGc>>
}

/** The required freshness when a single pin is read. `docs/reference/errors.md` explains what happens without a quorum. */
export type Consistency = 'default' | 'linearizable' | 'local'

/** Whether the copies of a member that only stores count towards the minimum of a pin. */
export type StoringCopies = 'counted' | 'uncounted'
