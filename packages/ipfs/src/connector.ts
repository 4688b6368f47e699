/**
 * Defines `IpfsConnector`, the interface through which a peer uses its IPFS node, and the types of its arguments and
 * results.
 */

import type { AbortOptions, BackgroundWorker, Startable, WorkerStatus } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { DenyList, NamedPath } from './deny/deny-list.ts'
import type { NetworkFeatures } from './network-features.ts'
import type { CidString, IpfsId, MultiaddrString, PeerIdString, PinMode, PinRoot } from './types.ts'

export interface PinProgress {
  /** Blocks and bytes fetched so far. */
  readonly blocks: number
  readonly bytes: number
  /**
   * How many of `blocks` were already on disk and did not have to be read. It is above 0 if a branch was skipped.
   * Undefined if the node does not report this.
   */
  readonly unreadBlocks?: number
  /**
   * A human-readable list of the providers that the node has found, with the outcome for each. Only an embedded node on
   * the public network reports this.
   */
  readonly providerReport?: string
  /**
   * True while the embedded node is rebuilding its index, and the pin is waiting to see whether the rebuild finds a
   * block on disk.
   */
  readonly isWaiting?: boolean
}

export interface IpfsPinOptions extends AbortOptions {
  readonly mode: PinMode
  /**
   * Addresses of nodes that are expected to have the content. The node first connects to at most 10 of them, and
   * ignores connection errors.
   */
  readonly origins?: readonly MultiaddrString[]
  /**
   * True if a remote IPFS node stores the content. A private node must then not reveal the CID by asking unknown nodes
   * for it.
   */
  readonly isAtRemote?: boolean | undefined
  /**
   * When the pin was created, in milliseconds since the Unix epoch. While the embedded node rebuilds its index, it
   * fetches nothing for pins that are older than the rebuild.
   */
  readonly pinnedAtMs?: number | undefined
  /** An existing pin that shares most of its blocks with the new pin. */
  readonly updateFrom?: CidString | undefined
  /**
   * A name for the series of versions that this pin belongs to. The node then walks only what differs from the last
   * version that it has fetched. Like `updateFrom`, this is a hint: a wrong value only costs time.
   */
  readonly lineage?: string | undefined
  /**
   * Blocks of the DAG that the caller has at hand. The embedded node verifies and stores them before it fetches any.
   */
  readonly blocks?: readonly IpfsBlock[] | undefined
  /**
   * Only for the embedded node: makes the DAG complete and durable, but writes no pin. The caller must keep later
   * garbage collections from deleting it.
   */
  readonly isOnlyCopy?: boolean | undefined
  /**
   * Called when the pin makes progress. Pinning has no timeout of its own, so the caller must cancel a pin that has
   * stalled.
   */
  readonly onProgress?: (progress: PinProgress) => void
}

export interface IpfsBlock {
  readonly cid: CidString
  readonly bytes: Uint8Array
  /** The same CID in binary form, as a string with one byte per character. It is faster to decode than `cid`. */
  readonly packedCid?: string
  /** True if this process computed the CID from these bytes, so they do not have to be hashed again. */
  readonly isHashed?: boolean
  /** True if the connector may transfer the bytes to another thread or free them. `bytes` is empty afterwards. */
  readonly isTransferable?: boolean
}

/**
 * Trusted nodes to which the blocks of an upload are sent while they are being stored. This is only an optimisation:
 * pinning later fetches any blocks that did not arrive.
 */
export interface BlockCopies {
  /** The peer IDs of these IPFS nodes. */
  readonly nodes: readonly PeerIdString[]
  /** How many of these nodes the upload waits for, as long as they keep making progress. */
  readonly count: number
}

/** An upload is *small* if its blocks stay within these limits. They can then be passed to `pin` as `blocks`. */
export const SMALL_UPLOAD = { blocks: 32, bytes: 128 * 1024 } as const

export const sizeOfBlocks = (blocks: readonly Pick<IpfsBlock, 'bytes'>[]): number =>
  blocks.reduce((sum, { bytes }) => sum + bytes.length, 0)

export interface PutBlocksOptions extends AbortOptions {
  /** Other nodes that should receive the blocks too. The Kubo connector ignores this option. */
  readonly copyTo?: BlockCopies
  /**
   * What the embedded node does with a block for which it has no room. With `pass-on`, it only sends the block to the
   * nodes in `copyTo`, and fails if none of them takes it. With `reserve`, this node and those nodes store the block
   * beyond their limits, which is only meant for the few blocks that are needed to remove content.
   *
   * @default the call fails with `no-space`
   */
  readonly whenFull?: 'pass-on' | 'reserve' | undefined
}

/** What a table of reference counts says about a pinned DAG, and about some nodes that may be in it. */
export interface LinkCounts {
  /** The number of distinct blocks of the DAG, including inlined ones, and their total size. */
  readonly blocks: number
  readonly bytes: number
  /**
   * For each node: the DAG's links to it, the links to its block under any codec, and the size of that block. The root
   * has one link. All three are 0 for a block that is not in the DAG.
   */
  readonly nodes: readonly (readonly [links: number, blockLinks: number, bytes: number])[]
}

/** Fetches the blocks of one DAG without pinning it. */
export interface DagFetch {
  getBlock(cid: CidString, options?: AbortOptions): Promise<Uint8Array>
  /**
   * Protects the fetched blocks from `repoGc` until `release` is called. Call it after all blocks have been fetched.
   */
  keep(options?: AbortOptions): Promise<void>
  release(): void
}

/** Statistics about the blocks that an IPFS node has announced in the DHT of the public network. */
export interface AnnounceStatus {
  /** Number of block announcements since the start. A block is counted again each time it is announced. */
  readonly announced: number
  /** Number of blocks whose announcement no DHT peer accepted. */
  readonly failed: number
  /**
   * Progress of the current sweep, from 0 to 1. A sweep goes through the DHT's key space and announces the node's
   * blocks.
   */
  readonly sweepProgress: number
  /** Duration of the last complete sweep, or 0 if no sweep has completed yet. */
  readonly lastSweepMs: number
  /**
   * The fraction of its own provider records that the node found in the DHT at its last check, from 0 to 1. Undefined
   * before the first check.
   */
  readonly foundRatio?: number
}

/**
 * Whether the public network can find and reach the content of a node.
 *
 * - `reached`: the node announces a public address, and an unknown node has connected from the internet.
 * - `announced`: the node announces a public address, but no unknown node has connected yet.
 * - `closed`: other nodes have tried to connect and failed.
 * - `refusing`: the node has recently refused an unknown node because of its connection limits.
 * - `local`: the node only announces addresses in the allowed networks.
 * - `silent`: the configuration turns announcing off.
 * - `no-address`: the node has no address to announce.
 * - `no-dht`: the node knows no peer of the DHT.
 */
export type PublicReachState =
  | 'reached'
  | 'announced'
  | 'closed'
  | 'refusing'
  | 'local'
  | 'silent'
  | 'no-address'
  | 'no-dht'

/** Whether the provider records of a node have reached the DHT, as far as the node can observe. */
export interface AnnounceHealth {
  /**
   * `confirmed` means that DHT servers store the records, or that there is nothing to announce. `pending` means that
   * this is not known yet.
   */
  readonly state: 'confirmed' | 'pending' | 'failing'
  /** A short explanation of the state. Empty if the state is `confirmed`. */
  readonly detail: string
}

/** What a node on the public network knows about its own reachability and its connections to that network. */
export interface PublicStatus {
  readonly state: PublicReachState
  /** The addresses that the node announces, without its peer ID. */
  readonly addresses: readonly MultiaddrString[]
  /** The node's external address, if other nodes have failed to connect to it. */
  readonly closedAddress?: MultiaddrString
  /** The configured DNS names that the node does not announce, because nodes on the internet cannot use them. */
  readonly privateNames: readonly string[]
  /** One address for each bootstrap node that could not be reached at the last attempt. */
  readonly silentBootstrapNodes: readonly MultiaddrString[]
  /** The routers that did not respond to the last request, each with the reason. */
  readonly silentRouters: readonly string[]
  /** Undefined if the node announces nothing. */
  readonly announcing?: AnnounceHealth
}

/** The result of verifying a node's copy of a pin. */
export interface PinCheck {
  /** True if the node has the pin, and every block was read and matches its hash. */
  readonly isWhole: boolean
  /** The reason why verification failed. Empty if `isWhole` is true. */
  readonly detail: string
}

export interface RepoGcOptions extends AbortOptions {
  /**
   * The operator's confirmation that garbage collection may delete blocks of unknown origin. Without it, the embedded
   * node collects nothing while it has such blocks. Kubo needs no confirmation.
   */
  readonly collectUnknown?: boolean | undefined
}

/** Specific content to delete promptly, without running a full garbage collection. */
export interface Discard {
  readonly roots: readonly PinRoot[]
  /** Additional blocks to delete, given by their multihashes. */
  readonly blocks: readonly Uint8Array[]
  /** Roots whose blocks must be kept although they are not pinned. */
  readonly spared: readonly PinRoot[]
}

/**
 * The outcome for one block of `removeBlocks`. A block is `kept` if a pin needs it, or if it is being uploaded or read.
 */
export interface BlockRemoval {
  readonly state: 'removed' | 'absent' | 'kept'
  /** The root of a pin that needs the block, if there is one. */
  readonly via?: CidString | undefined
}

export interface WipeOptions extends AbortOptions {
  /**
   * False if the list of blocks may be incomplete. The wipe then removes the leftover bytes of all deleted blocks, not
   * only of the listed ones.
   */
  readonly isComplete: boolean
}

/** The outcome of a wipe, for those listed blocks that the node had. */
export interface WipeResult {
  readonly wiped: number
  /** Number of blocks that were kept because a pin needs them. */
  readonly pinned: number
  /**
   * Number of blocks that were kept only because an upload, a read or an unfinished pin is using them. The caller must
   * repeat the wipe later.
   */
  readonly busy: number
  /**
   * The first 1,000 pinned blocks and the first 1,000 busy blocks, as CIDs with the codec `raw`. `via` is the root of a
   * pin that needs the block, and is undefined for a busy block.
   */
  readonly kept: readonly { readonly cid: CidString; readonly via?: CidString | undefined }[]
}

/**
 * A block, or the other forms of some files (`search/plain-form.ts`). For the latter, `among` returns up to 1,000 of
 * those forms instead of the roots.
 */
export type SearchTarget = CidString | { readonly formsOf: readonly CidString[] }

/**
 * Searches many DAGs for one block. It only reads stored blocks, and remembers the subtrees that it has already walked.
 */
export interface BlockSearch extends AsyncDisposable {
  /**
   * Returns the roots that are the block itself or that reach it through stored blocks. Calls must not overlap. There
   * is no built-in timeout.
   */
  among(roots: readonly PinRoot[], options?: AbortOptions): Promise<readonly CidString[]>
}

export interface RepoStat {
  readonly repoSizeBytes: number
  readonly storageMaxBytes: number
}

export interface MeasuredPin extends PinRoot {
  /** The total size of the pin's distinct blocks. */
  readonly bytes: number
}

export interface LargestQuery {
  readonly limit: number
  /** For paging: the last pin of the previous response. */
  readonly after?: MeasuredPin | undefined
}

/** The pin sizes that a node has recorded. They may include pins that the node no longer has. */
export interface PinSizes {
  /** Returns the size of each pin in bytes, or undefined for a pin that has not been measured. */
  get(pins: readonly PinRoot[], options?: AbortOptions): Promise<readonly (number | undefined)[]>
  /**
   * Returns the largest pins in descending order of size. Each call scans all recorded sizes. `isComplete` is true if
   * no pin is waiting to be measured.
   */
  largest(
    query: LargestQuery,
    options?: AbortOptions
  ): Promise<{ readonly pins: readonly MeasuredPin[]; readonly isComplete: boolean }>
}

/**
 * Lists the pins that the embedder has created on the node, page by page and always in the same order.
 *
 * @param after - the list resumes after this CID
 */
export type HeldPins = (after: CidString | undefined, signal: AbortSignal) => AsyncIterable<readonly PinRoot[]>

/** The background worker that measures the sizes of a Kubo daemon's pins. */
export interface PinMeasuring extends BackgroundWorker {
  /** Looks for unmeasured pins again. Call it when the embedder may have taken over pins that the node already had. */
  rescan(): void
}

/** The program that embeds the IPFS node. It knows which pins the node should have. */
export interface Embedder {
  /**
   * Compares the pins that the node should have with the pins that it has. The node calls this before it deletes
   * blocks.
   *
   * @param lacking - returns, for each pin, whether the node may store some of its blocks without having the pin
   * @returns the pins for which `lacking` is true and whose blocks must be kept, page by page
   * @throws if the embedder does not know which pins the node should have
   */
  missingPins(
    lacking: (pins: readonly PinRoot[]) => Promise<readonly boolean[]>,
    signal: AbortSignal
  ): AsyncIterable<readonly PinRoot[]>
  /** Called when the node may have lost pins. */
  onPinsLost(): void
}

/**
 * The interface of an IPFS node. It has two implementations, `embedded/` and `kubo/`, and both pass the conformance
 * suite in `test/connector-suite.ts`. A pin is durable when `pin` resolves. Every call rejects with `IpfsRequestError`
 * if the node refuses the request, and with `IpfsUnavailableError` if the node does not respond.
 */
export interface IpfsConnector extends Startable {
  /** Features of the embedded node. Undefined for a Kubo daemon. */
  readonly embedded?: EmbeddedFeatures | undefined
  /** Features of a Kubo daemon. Undefined for the embedded node. */
  readonly kubo?: KuboFeatures | undefined
  readonly sizes?: PinSizes | undefined
  id(options?: AbortOptions): Promise<IpfsId>
  /**
   * Pins content, and keeps trying to fetch its missing blocks until the signal aborts. Resolves at once if the content
   * is already pinned in this mode. If the node is shared with other users, a request for a direct pin does not replace
   * an existing recursive pin.
   */
  pin(cid: CidString, options: IpfsPinOptions): Promise<void>
  /** Removes a pin. It also succeeds if the CID was not pinned. The blocks remain until `repoGc` runs. */
  unpin(cid: CidString, options?: AbortOptions): Promise<void>
  /** Lists the roots of all pins, both recursive and direct. */
  pinLs(options?: AbortOptions): AsyncIterable<{ cid: CidString; mode: PinMode }>
  /** Returns the mode in which a CID is pinned. Undefined if it is not pinned, or is only part of another pin's DAG. */
  pinLsCid(cid: CidString, options?: AbortOptions): Promise<PinMode | undefined>
  /**
   * Verifies a pin by reading and hashing every block. It fetches nothing, and has no built-in timeout. The embedded
   * node drops damaged blocks and then reports the pin as absent, so that `pin` repairs it. Kubo keeps the damaged
   * blocks and the pin until its operator runs `ipfs repo verify --heal`.
   */
  verifyPin?(pin: PinRoot, options?: AbortOptions): Promise<PinCheck>
  /** Resolves a path such as `/ipfs/<cid>/a/b` or `/ipns/…` to the CID that it points to. */
  resolve(path: string, options?: AbortOptions): Promise<CidString>
  /**
   * Stores blocks without pinning them. They are protected from `repoGc` until the returned `release` is called. On the
   * embedded node, they replace damaged copies of the same blocks.
   */
  putBlocks(blocks: AsyncIterable<IpfsBlock>, options?: PutBlocksOptions): Promise<{ release(): void }>
  /**
   * Makes a running `pin` check again for blocks that `putBlocks` has stored. A connector whose pins notice such blocks
   * by themselves omits this method.
   */
  wakePin?(cid: CidString): void
  /**
   * Returns a block, and fetches it from the network if necessary.
   *
   * @param options - With `isLocal`, the block is only returned if this node has it. `along` is the path for which the
   *   block is read, and only matters to a connector that refuses denied blocks.
   */
  getBlock(
    cid: CidString,
    options?: AbortOptions & { readonly isLocal?: boolean; readonly along?: NamedPath }
  ): Promise<Uint8Array>
  /**
   * Begins to fetch a DAG in the same way as a pin does, except that the caller requests each block.
   *
   * @param origins - addresses of nodes that may have the content. They come from an untrusted party, so the node
   *   applies the same restrictions as to any address from an unknown node.
   */
  openFetch?(root: PinRoot, origins: readonly MultiaddrString[], options?: AbortOptions): Promise<DagFetch>
  /** Streams the content of a UnixFS file. */
  cat(cid: CidString, options?: AbortOptions): AsyncIterable<Uint8Array>
  /** Deletes all blocks that no pin needs, and yields their CIDs. */
  repoGc(options?: RepoGcOptions): AsyncIterable<{ cid: CidString }>
  repoStat(options?: AbortOptions): Promise<RepoStat>
  /**
   * Looks up an IPNS name in the DHT and at the routers. A private node finds nothing.
   *
   * @param name - the key of the name, as a peer ID or as a CID
   * @returns the marshalled records that were found. The caller must select the newest valid record.
   */
  getNameRecords?(name: string, options?: AbortOptions): Promise<readonly Uint8Array[]>
  /**
   * Publishes a marshalled IPNS record. Rejects if the record is invalid, or if no DHT peer and no router accepts it.
   */
  putNameRecord?(name: string, record: Uint8Array, options?: AbortOptions): Promise<void>
  /** Returns the peer IDs of the IPFS nodes to which this node is connected. */
  swarmPeers(options?: AbortOptions): Promise<readonly PeerIdString[]>
  /**
   * Keeps this node connected to the given nodes. Failed connections are retried in the background until the next call
   * replaces the list.
   */
  connectSwarm(addresses: readonly MultiaddrString[], options?: SwarmOptions): Promise<void>
}

/** Operations that only the embedded node supports. */
export interface EmbeddedFeatures {
  readonly network?: NetworkFeatures
  /** Counts the stored blocks. This reads the whole index. */
  countBlocks?(options?: AbortOptions): Promise<number>
  /** Returns the state of each configured disk. */
  disks?(options?: AbortOptions): Promise<readonly DiskStatus[]>
  /**
   * Replaces the list of disks.
   *
   * @throws {IpfsRequestError} if the new list omits a disk that still has content. Nothing is changed in that case.
   */
  setDisks?(disks: readonly DiskInit[], options?: AbortOptions): Promise<void>
  /**
   * Replaces the list of denied content. The new list applies to all later calls, and stays in effect if the node's
   * thread restarts.
   */
  setDenyList?(list: DenyList): void
  /**
   * Whether a block is stored on this node. The block is not read. Resolves to false if the answer cannot be
   * determined.
   */
  hasStored?(cid: CID, options?: AbortOptions): Promise<boolean>
  /**
   * Returns those of the blocks that are stored intact on this node, in the order of `cids`. Neighbouring blocks may
   * share a buffer. For a block that is undefined in the result, the caller should fall back to `getBlock`.
   */
  readStored(cids: readonly CID[], options?: AbortOptions): Promise<readonly (Uint8Array | undefined)[]>
  /**
   * Requests blocks from one connected source. Yields the blocks that the source has, each with its position in `cids`.
   * The blocks are neither verified nor stored.
   *
   * @throws {IpfsRequestError} if the source is not connected, or is not an embedded node
   */
  readFrom?(
    node: PeerIdString,
    cids: readonly CID[],
    options?: AbortOptions
  ): AsyncIterable<{ at: number; bytes: Uint8Array }>
  /**
   * Deletes the given blocks, except for any that garbage collection would keep, and returns the outcome for each
   * block. Like a collection, it walks all pins.
   *
   * @throws {IpfsRequestError} in the same cases in which `repoGc` refuses to run
   */
  removeBlocks?(cids: readonly CidString[], options?: AbortOptions): Promise<readonly BlockRemoval[]>
  /**
   * Deletes the blocks of specific content, except for any that garbage collection would keep, and frees their space.
   * It walks all pins, and has no built-in timeout.
   *
   * @returns the positions in `content.roots` of the roots that were kept only because an upload or an unfinished pin
   *   is using them, or for a pin that has ended during the call
   * @throws {IpfsRequestError} in the same cases in which `repoGc` refuses to run
   */
  discard?(content: Discard, options?: AbortOptions): Promise<readonly number[]>
  /**
   * Protects content that was stored without a pin from `discard`. The protection lasts until the process exits, and
   * covers the 50,000 most recent roots.
   */
  spare?(root: PinRoot): void
  /**
   * Deletes the given blocks, except for any that garbage collection would keep. It then rewrites every pack file that
   * still contains bytes of a deleted listed block. The result is durable when the promise resolves. It walks all pins,
   * and has no built-in timeout.
   *
   * @param blocks - the multihashes of the blocks, page by page. There may be millions.
   * @throws {IpfsRequestError} in the same cases in which `repoGc` refuses to run, and also if a disk is missing or a
   *   pack cannot be rewritten. Repeating the call completes the work.
   */
  wipe?(blocks: AsyncIterable<readonly Uint8Array[]>, options: WipeOptions): Promise<WipeResult>
  /**
   * Opens a search for the pins that contain a block. The search runs in the node's thread, and does not read leaves.
   * Its `among` throws while the node has not confirmed that its index agrees with the stored blocks.
   */
  openSearch?(block: SearchTarget): Promise<BlockSearch>
  /** Lists all blocks of this node, as CIDs with the codec `raw`. */
  listBlocks?(options?: AbortOptions): AsyncIterable<{ cid: CidString }>
  /**
   * Whether the node has had to rebuild a lost index since it started. If so, it has lost its list of pins, but finds
   * their content again on disk.
   */
  hasLostIndex?(options?: AbortOptions): Promise<boolean>
  /** Resolves to undefined unless `root` is pinned, and the node has a usable table of reference counts for it. */
  linkCounts?(root: CidString, nodes: readonly CidString[], options?: AbortOptions): Promise<LinkCounts | undefined>
  /** Like `pinLsCid`, for many CIDs in one call. */
  pinLsMany(cids: readonly CidString[], options?: AbortOptions): Promise<readonly (PinMode | undefined)[]>
  /**
   * Pins many small DAGs recursively, with the same guarantees as `pin`. It asks only the sources, asks them only once,
   * and returns within seconds. The outcome is undefined for a DAG that it has not pinned, for example because the DAG
   * is large or a block is missing. It is `fetched` if every block was fetched or read, and `pinned` otherwise.
   */
  pinSmall?(
    cids: readonly CidString[],
    options?: AbortOptions & Pick<IpfsPinOptions, 'blocks'>
  ): Promise<readonly ('fetched' | 'pinned' | undefined)[]>
  /** Returns the CIDs whose root block is stored on this node or on one of its sources. */
  findNear(cids: readonly CidString[], options?: AbortOptions): Promise<readonly CidString[]>
  /**
   * Whether a block is known to be unobtainable: this node is private, does not have the block, and knows that no
   * connected node can supply it.
   */
  isOutOfReach?(cid: CidString, options?: AbortOptions): Promise<boolean>
  /**
   * Returns a token that identifies the current run of the node. While the token stays the same, no pin disappears
   * unless this connector removes it. A restart or a loss of blocks changes the token. Undefined while the node is not
   * running.
   */
  run(): object | undefined
  /** Registers the embedder. The node collects no garbage until this has been called. */
  setEmbedder(embedder: Embedder): void
  /** Returns the announcement statistics, which may be a few seconds old. Undefined if the node announces nothing. */
  announceStatus(): AnnounceStatus | undefined
  /** Reports whether the public network can reach the node. Resolves to undefined for a private node. */
  publicStatus?(options?: AbortOptions): Promise<PublicStatus | undefined>
  /**
   * Returns the status of the node's background jobs. If the node does not respond, each job has the state `unknown`.
   */
  workers(options?: AbortOptions): Promise<readonly WorkerStatus[]>
}

/**
 * Operations that are only needed for a Kubo daemon, because Kubo is slow to list its pins and does not know their
 * sizes.
 */
export interface KuboFeatures {
  /** Whether the daemon has every one of these pins, each in exactly the given mode. */
  hasAllPins(pins: readonly PinRoot[], options?: AbortOptions): Promise<boolean>
  /**
   * Opens a search for the pins that contain a block. The search reads every block whose codec allows links.
   *
   * @param folder - the folder for temporary files
   */
  openSearch?(block: SearchTarget, folder: string): BlockSearch
  /**
   * Returns a background worker that measures the listed pins and all later pins. `IpfsConnector.sizes` returns its
   * results.
   *
   * @param folder - the folder in which the sizes are stored
   */
  measurePins?(folder: string, pins: HeldPins): PinMeasuring
}

export interface SwarmOptions extends AbortOptions {
  /**
   * The roles of the other nodes. Only the embedded node uses them.
   *
   * @default every node in the list of addresses is trusted
   */
  readonly roles?: SwarmRoles | undefined
}

/**
 * The roles that other IPFS nodes have for this node, given by their peer IDs. The nodes at the addresses passed to
 * `connectSwarm` are this node's *sources*, which it asks for blocks. A source is *trusted* unless it is listed in
 * `remotes`. A trusted node may read blocks, send uploads, and use this node as a relay.
 */
export interface SwarmRoles {
  /** Trusted nodes that forward requests between trusted nodes that cannot reach each other. */
  readonly relays: readonly PeerIdString[]
  /** Sources that are not trusted. They may only read blocks if they are also listed in `readers`. */
  readonly remotes: readonly PeerIdString[]
  /** Nodes that may read blocks without being trusted. They do not have to be in the list of addresses. */
  readonly readers: readonly PeerIdString[]
  /**
   * The readers that may also read denied blocks, as trusted nodes may.
   *
   * @default none
   */
  readonly unfilteredReaders?: readonly PeerIdString[]
  /** True if the list of addresses includes every trusted node. */
  readonly isComplete: boolean
}

/**
 * A folder in which the embedded node stores blocks. The node only uses the folder if it contains the marker file
 * `quorate-disk`. For a new disk, the operator creates this file empty.
 */
export interface DiskInit {
  readonly folder: string
  /** Maximum number of bytes to store on this disk. With 0, only the file system limits it. */
  readonly capacityBytes: number
  /**
   * If true, the disk's content is moved to the other disks.
   *
   * @default false
   */
  readonly drain?: boolean
}

export interface DiskStatus {
  readonly folder: string
  /** A disk that is `drained` or `missing` can be removed from the configuration. */
  readonly state: 'active' | 'draining' | 'drained' | 'missing'
  readonly packs: number
  readonly usedBytes: number
  /** The configured capacity, or less if the file system has less space. */
  readonly capacityBytes: number
  /** Describes what is wrong with the disk. Empty if the disk is healthy. */
  readonly detail: string
}
