/**
 * Defines `IpfsConnector`, the interface through which a peer uses its IPFS node. The types of most arguments and
 * results are in `connector/`.
 */

import type { AbortOptions, Startable } from '@quorate/base'
import type { BlockStream, PutBlocksOptions } from './connector/blocks.ts'
import type { EmbeddedFeatures } from './connector/embedded-features.ts'
import type { PinPrivacy, StoredReadOptions } from './connector/privacy.ts'
import type { BlockSearch, RepoGcOptions, SearchTarget } from './connector/removal.ts'
import type { HeldPins, PinMeasuring, PinSizes } from './connector/sizes.ts'
import type { NamedPath } from './deny/deny-list.ts'
import type { CidString, IpfsId, MultiaddrString, PeerIdString, PinMode, PinRoot } from './types.ts'

export * from './connector/blocks.ts'
export type * from './connector/embedded-features.ts'
export * from './connector/leases.ts'
export * from './connector/privacy.ts'
export type * from './connector/public-status.ts'
export type * from './connector/removal.ts'
export type * from './connector/sizes.ts'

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
  /**
   * Why the fetch of an earlier version of the same lineage has failed, while this pin was waiting for it. The pin of
   * that version may have been cancelled, so nobody else learns of the failure. This pin continues.
   */
  readonly earlierFailure?: string
}

export interface IpfsPinOptions extends AbortOptions, PinPrivacy {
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
   * Called when the pin makes progress. Pinning has no timeout of its own, so the caller must cancel a pin that has
   * stalled.
   */
  readonly onProgress?: (progress: PinProgress) => void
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

/** The result of verifying a node's copy of a pin. */
export interface PinCheck {
  /** True if every block was read and matches its hash, and the node has the pin unless `isVersion` was set. */
  readonly isWhole: boolean
  /** The reason why verification failed. Empty if `isWhole` is true. */
  readonly detail: string
  /** Set if a version lacks blocks and its pin has ended, so that a collection may have deleted them. */
  readonly isReplaced?: true
}

/** The content that `verifyPin` checks. */
export interface CheckedRoot extends PinRoot {
  /**
   * Marks one version of a DAG that changes. Its pin may end during the check, so the caller must make sure that the
   * node has pinned a version afterwards.
   */
  readonly isVersion?: boolean | undefined
  /** A version whose check has ended with `isReplaced`. The leaves that were intact then are not read again. */
  readonly continues?: CidString | undefined
}

/** Garbage collection starts when the repository reaches this fraction of its size limit. Kubo has the same default. */
export const COLLECT_AT = 0.9

export interface RepoStat {
  readonly repoSizeBytes: number
  readonly storageMaxBytes: number
  /** Set if another program has filled the disk: this much must be freed before the limit allows a new block. */
  readonly deficitBytes?: number
  /** Set while uploads with `whenFull: 'relay'` are open: at most this much of the repository belongs to them. */
  readonly relayedBytes?: number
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
  verifyPin?(pin: CheckedRoot, options?: AbortOptions): Promise<PinCheck>
  /** Resolves a path such as `/ipfs/<cid>/a/b` or `/ipns/…` to the CID that it points to. */
  resolve(path: string, options?: AbortOptions): Promise<CidString>
  /**
   * Stores blocks without pinning them. They are protected from `repoGc` until the returned `release` is called. On the
   * embedded node, they replace damaged copies of the same blocks.
   */
  putBlocks(blocks: BlockStream, options?: PutBlocksOptions): Promise<{ release(): void }>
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
    options?: StoredReadOptions & { readonly isLocal?: boolean; readonly along?: NamedPath }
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
  /**
   * The trusted nodes and readers that get only public blocks, whether they ask for them or an upload is pushed.
   *
   * @default none
   */
  readonly onlyPublic?: readonly PeerIdString[]
  /** True if the list of addresses includes every trusted node. */
  readonly isComplete: boolean
}
