/** The interface of an IPFS node. */

import type { AbortOptions, BackgroundWorker, Startable, WorkerStatus } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { DenyList, NamedPath } from './deny/deny-list.ts'
import type { NetworkFeatures } from './network-features.ts'
import type { CidString, IpfsId, MultiaddrString, PeerIdString, PinMode, PinRoot } from './types.ts'

export interface PinProgress {
  /** Blocks and bytes fetched so far. */
  readonly blocks: number
  readonly bytes: number
  /** Those of `blocks` that were on the disk already, and were not read. Undefined if the node does not tell. */
  readonly unreadBlocks?: number
  /** The providers that a public embedded node has found, and what became of each, in words. */
  readonly providerReport?: string
  /** The embedded node is rebuilding its index, and waits whether it finds a block on its disk. */
  readonly isWaiting?: boolean
}

export interface IpfsPinOptions extends AbortOptions {
  readonly mode: PinMode
  /** Peers that should have the content. The node connects to at most 10 of them first, and ignores errors. */
  readonly origins?: readonly MultiaddrString[]
  /** A remote node stores the content, so a private node must not reveal the CID by asking strangers for it. */
  readonly isAtRemote?: boolean | undefined
  /** When the pin was made, in milliseconds since the Unix epoch. While the embedded node rebuilds its index, it fetches nothing for an older pin. */
  readonly pinnedAtMs?: number | undefined
  /** A pin that the new one shares most blocks with. */
  readonly updateFrom?: CidString | undefined
  /** Called on progress. A pin has no time limit of its own, so the caller cancels one without progress. */
  readonly onProgress?: (progress: PinProgress) => void
}

export interface IpfsBlock {
  readonly cid: CidString
  readonly bytes: Uint8Array
  /** The bytes of the same CID, one in each character. They are quicker to read than its text. */
  readonly packedCid?: string
  /** True if this process computed the CID from these bytes. They are not hashed again. */
  readonly isHashed?: boolean
  /** True if the connector may move the bytes to another thread, or free them. They are empty afterwards. */
  readonly isTransferable?: boolean
}

/** Trusted nodes to which blocks are copied while they are stored. This saves time. The pin fetches blocks that do not arrive. */
export interface BlockCopies {
  /** Their IDs in the IPFS network. */
  readonly nodes: readonly PeerIdString[]
  /** Number of nodes to wait for, as long as they make progress. */
  readonly count: number
}

export interface PutBlocksOptions extends AbortOptions {
  /** Kubo's connector copies nothing. */
  readonly copyTo?: BlockCopies
}

/** The blocks of one DAG, which are fetched without a pin. */
export interface DagFetch {
  getBlock(cid: CidString, options?: AbortOptions): Promise<Uint8Array>
  /** Call this when all blocks were fetched. They are then safe from `repoGc` until `release`. */
  keep(options?: AbortOptions): Promise<void>
  release(): void
}

/** What an IPFS node has told the DHT of the public network. */
export interface AnnounceStatus {
  /** Blocks that were announced since the start, each time counted. */
  readonly announced: number
  /** Blocks that no peer took. */
  readonly failed: number
  /** Part of the key space that the sweep has gone through, 0 to 1. */
  readonly sweepProgress: number
  /** How long the last complete sweep took; 0 before. */
  readonly lastSweepMs: number
  /** The part of its own records that the node found in the DHT at its last check, 0 to 1. Missing before the first. */
  readonly foundRatio?: number
}

/**
 * Whether the public network can find the content of a node. `reached`: it announces a public address, and a stranger has connected from the internet.
 * `announced`: none has. `closed`: strangers have tried in vain. `refusing`: it has lately had no room for a stranger. `local`: it announces only addresses
 * in the allowed networks. `silent`: the configuration turns announcing off.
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

/** What a node has observed of its records in the DHT. */
export interface AnnounceHealth {
  /** `confirmed`: servers of the DHT hold the records, or there is nothing to announce. `pending`: that is not known yet. */
  readonly state: 'confirmed' | 'pending' | 'failing'
  /** Short. Empty if confirmed. */
  readonly detail: string
}

/** What a public node has observed of the public network. */
export interface PublicStatus {
  readonly state: PublicReachState
  /** The addresses that it announces, without its ID. */
  readonly addresses: readonly MultiaddrString[]
  /** Its outer address, if other nodes have failed to connect to it. */
  readonly closedAddress?: MultiaddrString
  /** The configured DNS names that it does not announce, because strangers cannot use them. */
  readonly privateNames: readonly string[]
  /** An address of each bootstrap node whose last dial has failed. */
  readonly silentBootstrapNodes: readonly MultiaddrString[]
  /** The routers whose last request got no answer, each with the reason. */
  readonly silentRouters: readonly string[]
  /** Undefined if the node announces nothing. */
  readonly announcing?: AnnounceHealth
}

/** What a node has found when it read its copy of a pin. */
export interface PinCheck {
  /** The node has the pin, and each of its blocks was read and matches its hash. */
  readonly isWhole: boolean
  /** Why the copy is not whole. Empty if it is. */
  readonly detail: string
}

export interface RepoGcOptions extends AbortOptions {
  /** The word of an operator, without which the embedded node collects nothing while it has blocks of unknown origin. Kubo never waits for it. */
  readonly collectUnknown?: boolean | undefined
}

/** What has become of a block that was to be removed. A `kept` block is needed by a pin, or is being uploaded or read. */
/** Content that should be deleted soon, without a collection of all garbage. */
export interface Discard {
  readonly roots: readonly PinRoot[]
  /** Further blocks, by their multihashes. */
  readonly blocks: readonly Uint8Array[]
  /** Their blocks stay, although they are not pinned. */
  readonly spared: readonly PinRoot[]
}

export interface BlockRemoval {
  readonly state: 'removed' | 'absent' | 'kept'
  /** A pin that needs the block. */
  readonly via?: CidString | undefined
}

export interface WipeOptions extends AbortOptions {
  /** False if the list may lack blocks. The remains of all deleted blocks are then destroyed. */
  readonly isComplete: boolean
}

/** What has become of the listed blocks that the node had. */
export interface WipeResult {
  readonly wiped: number
  /** A pin needs them. */
  readonly pinned: number
  /** Only an upload, a read or a running pin has them at the moment, so the caller must wipe again. */
  readonly busy: number
  /** The first 1,000 of the pinned and of the busy ones, with the codec `raw`. `via` is a pin that needs the block, and is missing for a busy one. */
  readonly kept: readonly { readonly cid: CidString; readonly via?: CidString | undefined }[]
}

/** Looks for one block in many DAGs, and remembers the subtrees that it has seen. It fetches nothing. */
export interface BlockSearch extends AsyncDisposable {
  /** Those of the roots that are the block, or lead to it through stored blocks. One call at a time. It has no time limit of its own. */
  among(roots: readonly PinRoot[], options?: AbortOptions): Promise<readonly CidString[]>
}

export interface RepoStat {
  readonly repoSizeBytes: number
  readonly storageMaxBytes: number
}

export interface MeasuredPin extends PinRoot {
  /** The sum over the distinct blocks of the pin. */
  readonly bytes: number
}

export interface LargestQuery {
  readonly limit: number
  /** The last pin of the previous answer. */
  readonly after?: MeasuredPin | undefined
}

/** The sizes that a node has noted. They may include pins that it does not have any more. */
export interface PinSizes {
  /** In bytes; undefined for a pin that is not measured. */
  get(pins: readonly PinRoot[], options?: AbortOptions): Promise<readonly (number | undefined)[]>
  /** The largest first. Reads all sizes. `isComplete`: no pin waits to be measured. */
  largest(
    query: LargestQuery,
    options?: AbortOptions
  ): Promise<{ readonly pins: readonly MeasuredPin[]; readonly isComplete: boolean }>
}

/** Lists the pins that the embedder of a node has made, always in the same order. @param after - the CID that was seen last */
export type HeldPins = (after: CidString | undefined, signal: AbortSignal) => AsyncIterable<readonly PinRoot[]>

export interface PinMeasuring extends BackgroundWorker {
  /** Call this when the embedder may have got pins that the node had already. */
  rescan(): void
}

/** The program that embeds the IPFS node. It knows which pins the node should have. */
export interface Embedder {
  /**
   * Compares the wanted pins with those of the node, before the node deletes blocks.
   *
   * @param lacking - tells for each pin whether the node may have blocks of it without having the pin
   * @returns those of them whose blocks must stay, a page at a time
   * @throws if the wanted pins are not known
   */
  missingPins(
    lacking: (pins: readonly PinRoot[]) => Promise<readonly boolean[]>,
    signal: AbortSignal
  ): AsyncIterable<readonly PinRoot[]>
  /** The node may have lost pins. */
  onPinsLost(): void
}

/**
 * An IPFS node (`embedded/`, `kubo/`); both pass the conformance suite in `test/connector-suite.ts`. A pin is durable
 * when `pin` resolves. Every call rejects with `IpfsRequestError` when the node refuses, and with `IpfsUnavailableError` when it does not answer.
 */
export interface IpfsConnector extends Startable {
  /** Defined for the embedded node. */
  readonly embedded?: EmbeddedFeatures | undefined
  /** Defined for a Kubo daemon. */
  readonly kubo?: KuboFeatures | undefined
  readonly sizes?: PinSizes | undefined
  id(options?: AbortOptions): Promise<IpfsId>
  /**
   * Fetches missing blocks until the signal aborts. Resolves at once if the content is already pinned in this mode. A node that others use too keeps a
   * recursive pin although a direct one is asked for.
   */
  pin(cid: CidString, options: IpfsPinOptions): Promise<void>
  /** Resolves also if it was not pinned. Blocks stay until `repoGc`. */
  unpin(cid: CidString, options?: AbortOptions): Promise<void>
  /** Every root that is pinned, recursive and direct. */
  pinLs(options?: AbortOptions): AsyncIterable<{ cid: CidString; mode: PinMode }>
  /** How this root is pinned; undefined if it is not, or only as a part of another. */
  pinLsCid(cid: CidString, options?: AbortOptions): Promise<PinMode | undefined>
  /**
   * Reads and hashes every block of a pin, and fetches none. It has no time limit of its own. The embedded node drops the damaged blocks and counts
   * the pin as absent, so that `pin` repairs it. Kubo keeps both until its operator runs `ipfs repo verify --heal`.
   */
  verifyPin?(pin: PinRoot, options?: AbortOptions): Promise<PinCheck>
  /** `/ipfs/<cid>/a/b` or `/ipns/…` to the CID at its end. */
  resolve(path: string, options?: AbortOptions): Promise<CidString>
  /** Stores blocks, unpinned but safe from `repoGc` until the returned `release` is called. On the embedded node they replace damaged copies. */
  putBlocks(blocks: AsyncIterable<IpfsBlock>, options?: PutBlocksOptions): Promise<{ release(): void }>
  /** Makes a running `pin` look again for blocks that `putBlocks` has stored. Not needed if it notices them by itself. */
  wakePin?(cid: CidString): void
  /**
   * Returns a block, from the network if necessary.
   *
   * @param options - `isLocal`: only if this node has it. `along`: the path that the block is read for. It matters only to a connector that refuses denied blocks
   */
  getBlock(
    cid: CidString,
    options?: AbortOptions & { readonly isLocal?: boolean; readonly along?: NamedPath }
  ): Promise<Uint8Array>
  /**
   * Fetches blocks as a pin does, but the caller asks for each one.
   *
   * @param origins - a stranger has named them, so the node connects only to addresses that any stranger may name
   */
  openFetch?(root: PinRoot, origins: readonly MultiaddrString[], options?: AbortOptions): Promise<DagFetch>
  /** The bytes of a UnixFS file. */
  cat(cid: CidString, options?: AbortOptions): AsyncIterable<Uint8Array>
  /** Deletes all blocks that no pin needs, and yields their CIDs. */
  repoGc(options?: RepoGcOptions): AsyncIterable<{ cid: CidString }>
  repoStat(options?: AbortOptions): Promise<RepoStat>
  /**
   * Looks an IPNS name up in the DHT and at the routers. A private node finds nothing.
   *
   * @param name - its key, as a peer ID or as a CID
   * @returns marshalled records, of which the caller selects the newest valid one
   */
  getNameRecords?(name: string, options?: AbortOptions): Promise<readonly Uint8Array[]>
  /** Publishes a marshalled IPNS record. Rejects if it is invalid, or if no peer of the DHT and no router takes it. */
  putNameRecord?(name: string, record: Uint8Array, options?: AbortOptions): Promise<void>
  /** IDs of the nodes it is connected to. */
  swarmPeers(options?: AbortOptions): Promise<readonly PeerIdString[]>
  /** Stays connected to these nodes. Retries in the background until the next call. */
  connectSwarm(addresses: readonly MultiaddrString[], options?: SwarmOptions): Promise<void>
}

/** What only the embedded node can do. */
export interface EmbeddedFeatures {
  readonly network?: NetworkFeatures
  /** Reads the whole index. */
  countBlocks?(options?: AbortOptions): Promise<number>
  /** The state of each disk in the list. */
  disks?(options?: AbortOptions): Promise<readonly DiskStatus[]>
  /** Replaces the list of disks. @throws {IpfsRequestError} if it lacks a disk that has content. Nothing is changed then */
  setDisks?(disks: readonly DiskInit[], options?: AbortOptions): Promise<void>
  /** Replaces the list of denied content. It holds for all later calls, and after a restart of the node. */
  setDenyList?(list: DenyList): void
  /** Whether a block is on this disk, without reading it. False in every case of doubt. */
  hasStored?(cid: CID, options?: AbortOptions): Promise<boolean>
  /** A quicker `getBlock` for a block that is intact on this disk. In every other case it resolves to undefined, and `getBlock` has the answer. */
  readStored(cid: CID, options?: AbortOptions): Promise<Uint8Array | undefined>
  /**
   * Yields those of the blocks that a connected source has, each with its position in `cids`. They are neither verified nor stored.
   *
   * @throws {IpfsRequestError} if the node is not connected, or is not an embedded one
   */
  readFrom?(
    node: PeerIdString,
    cids: readonly CID[],
    options?: AbortOptions
  ): AsyncIterable<{ at: number; bytes: Uint8Array }>
  /**
   * Deletes those of the blocks that a collection would delete, and answers for each. It reads all pins, as a collection does.
   *
   * @throws {IpfsRequestError} whenever `repoGc` would refuse
   */
  removeBlocks?(cids: readonly CidString[], options?: AbortOptions): Promise<readonly BlockRemoval[]>
  /**
   * Deletes those blocks of some content that a collection would delete, and frees their space. It reads all pins, and has no time limit of its own.
   *
   * @returns the positions of the roots that stay only because an upload or a running pin has them
   * @throws {IpfsRequestError} whenever `repoGc` would refuse
   */
  discard?(content: Discard, options?: AbortOptions): Promise<readonly number[]>
  /** Makes `discard` leave content alone that was stored without a pin. This lasts until the process ends, for the newest 50,000 roots. */
  spare?(root: PinRoot): void
  /**
   * Deletes those of the blocks that a collection would delete, and rewrites each pack with remains of a listed block. When it resolves, that is durable.
   * It reads all pins, and has no time limit of its own.
   *
   * @param blocks - their multihashes, a page at a time. They may be millions
   * @throws {IpfsRequestError} whenever `repoGc` would refuse, and if a disk is missing or a pack cannot be rewritten. A repetition completes the work
   */
  wipe?(blocks: AsyncIterable<readonly Uint8Array[]>, options: WipeOptions): Promise<WipeResult>
  /** Searches in the thread of the node, without reading leaves. `among` throws while the index is in doubt. */
  openSearch?(block: CidString): Promise<BlockSearch>
  /** All blocks of this node, each with the codec `raw`. */
  listBlocks?(options?: AbortOptions): AsyncIterable<{ cid: CidString }>
  /** Whether the current run of the node has lost its index. It then lacks pins whose content it finds again. */
  hasLostIndex?(options?: AbortOptions): Promise<boolean>
  /** `pinLsCid` for many roots. */
  pinLsMany(cids: readonly CidString[], options?: AbortOptions): Promise<readonly (PinMode | undefined)[]>
  /** Those of the roots whose first block this node or one of its sources has. */
  findNear(cids: readonly CidString[], options?: AbortOptions): Promise<readonly CidString[]>
  /** Whether this node is private, lacks the block, and knows that no node to which it is connected can supply it. */
  isOutOfReach?(cid: CidString, options?: AbortOptions): Promise<boolean>
  /**
   * Identifies the current run of the node, in which no pin disappears unless this connector removes it. A loss of blocks begins a new run.
   * Undefined while the node is not running.
   */
  run(): object | undefined
  /** The node collects no garbage before this is called. */
  setEmbedder(embedder: Embedder): void
  /** As of a few seconds ago. Undefined if the node announces nothing. */
  announceStatus(): AnnounceStatus | undefined
  /** Undefined for a private node. */
  publicStatus?(options?: AbortOptions): Promise<PublicStatus | undefined>
  /** The background work of the node. If the node does not answer, the states are `unknown`. */
  workers(options?: AbortOptions): Promise<readonly WorkerStatus[]>
}

/** What only a Kubo daemon needs, because it takes long to list its pins, and does not know their sizes. */
export interface KuboFeatures {
  /** Whether the daemon confirms all these pins, each in exactly its mode. */
  hasAllPins(pins: readonly PinRoot[], options?: AbortOptions): Promise<boolean>
  /** It reads every block whose codec may have links. @param folder - for temporary files */
  openSearch?(block: CidString, folder: string): BlockSearch
  /** Returns the worker that measures these pins and all later ones, for `sizes`. @param folder - for its results */
  measurePins?(folder: string, pins: HeldPins): PinMeasuring
}

export interface SwarmOptions extends AbortOptions {
  /** Only the embedded node uses them. @default all addresses are those of trusted nodes */
  readonly roles?: SwarmRoles | undefined
}

/**
 * What other IPFS nodes are to this one, by their IDs. The nodes at the addresses of `connectSwarm` are its *sources*: it asks them for blocks.
 * A source is *trusted* unless it is remote. A trusted node may read blocks, send uploads and use this node as a relay.
 */
export interface SwarmRoles {
  /** Trusted nodes that pass on requests between trusted nodes that cannot reach each other. */
  readonly relays: readonly PeerIdString[]
  /** Sources that are not trusted. They may read only if they are readers too. */
  readonly remotes: readonly PeerIdString[]
  /** Nodes that may read blocks without being trusted. They need not be among the addresses. */
  readonly readers: readonly PeerIdString[]
  /** The readers that get denied blocks too, as trusted nodes do. @default none */
  readonly unfilteredReaders?: readonly PeerIdString[]
  /** Whether every trusted node is among the addresses. */
  readonly isComplete: boolean
}

/** A folder in which the embedded node stores blocks. It is used only if it has the file `quorate-disk`, which is empty on a new disk. */
export interface DiskInit {
  readonly folder: string
  /** 0: only the file system limits it. */
  readonly capacityBytes: number
  /** Move its content to the other disks. @default false */
  readonly drain?: boolean
}

export interface DiskStatus {
  readonly folder: string
  /** A disk that is `drained` or `missing` can be removed from the list. */
  readonly state: 'active' | 'draining' | 'drained' | 'missing'
  readonly packs: number
  readonly usedBytes: number
  /** The configured capacity, or less if the file system has less space. */
  readonly capacityBytes: number
  /** What is wrong with the disk. Empty if nothing is. */
  readonly detail: string
}
