/** The interface of an IPFS node. */

import type { AbortOptions, Startable, WorkerStatus } from '@quorate/base'
import type { CidString, IpfsId, MultiaddrString, PeerIdString, Pin, PinMode } from '@quorate/client/api'

export interface PinProgress {
  /** Blocks and bytes fetched so far. */
  readonly blocks: number
  readonly bytes: number
}

export interface IpfsPinOptions extends AbortOptions {
  readonly mode: PinMode
  /** Peers that should have the content. The node connects to at most 10 of them first, and ignores errors. */
  readonly origins?: readonly MultiaddrString[]
  /** Another datacenter stores the content, so a private node must not reveal the CID by asking strangers for it. */
  readonly isMirrored?: boolean | undefined
  /** A pin that the new one shares most blocks with. */
  readonly updateFrom?: CidString | undefined
  /** Called on progress. The tracker cancels a pin without progress for `pin_timeout`. */
  readonly onProgress?: (progress: PinProgress) => void
}

export interface IpfsBlock {
  readonly cid: CidString
  readonly bytes: Uint8Array
  /** True if this process computed the CID from these bytes. They are not hashed again. */
  readonly isHashed?: boolean
  /** True if the connector may move the bytes to another thread. They are empty in this one afterwards. */
  readonly isTransferable?: boolean
}

/** IPFS nodes of other members to which blocks are copied while they are stored. This saves time. The pin fetches blocks that do not arrive. */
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
}

export interface RepoStat {
  readonly repoSizeBytes: number
  readonly storageMaxBytes: number
}

export type PinRoot = Pick<Pin, 'cid' | 'mode'>

/** Knows which pins an IPFS node should have (`pins/placement/wanted-pins.ts`). */
export interface PinOwner {
  /**
   * Compares the wanted pins with those of the node, before the node deletes blocks.
   *
   * @param lacking - tells for each pin whether the node may have blocks of it without having the pin
   * @returns those of them whose blocks must stay
   * @throws if the wanted pins are not known
   */
  missingPins(
    lacking: (pins: readonly PinRoot[]) => Promise<readonly boolean[]>,
    signal: AbortSignal
  ): Promise<readonly PinRoot[]>
  /** The node may have lost pins. */
  onPinsLost(): void
}

/**
 * An IPFS node (`ipfs/embedded`, `ipfs/kubo`); both pass the conformance suite in `test/ipfs/connector-suite.ts`. A pin is durable
 * when `pin` resolves. Every call rejects with `IpfsRequestError` when the node refuses, and with `IpfsUnavailableError` when it does not answer.
 */
export interface IpfsConnector extends Startable {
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
  /** `pinLsCid` for many roots. Missing if the node can only be asked for one root or for all. */
  pinLsMany?(cids: readonly CidString[], options?: AbortOptions): Promise<readonly (PinMode | undefined)[]>
  /** For a node without `pinLsMany`: whether it confirms all these pins, each in exactly its mode. */
  hasAllPins?(pins: readonly Pick<Pin, 'cid' | 'mode'>[], options?: AbortOptions): Promise<boolean>
  /** Those of the roots whose first block this node or the node of a connected member has. Missing if it cannot be found out quickly. */
  findNear?(cids: readonly CidString[], options?: AbortOptions): Promise<readonly CidString[]>
  /**
   * Identifies the current run of the node, in which no pin disappears unless this connector removes it. A loss of blocks begins a new run. Undefined while the node is not running.
   * Missing if others can remove its pins.
   */
  run?(): object | undefined
  /** A node with this method collects no garbage before it is called. */
  setOwner?(owner: PinOwner): void
  /** `/ipfs/<cid>/a/b` or `/ipns/…` to the CID at its end. */
  resolve(path: string, options?: AbortOptions): Promise<CidString>
  /** Stores blocks, unpinned but safe from `repoGc` until the returned `release` is called. */
  putBlocks(blocks: AsyncIterable<IpfsBlock>, options?: PutBlocksOptions): Promise<{ release(): void }>
  /** Returns a block, from the network if necessary. @param options - `isLocal`: only if this node has it */
  getBlock(cid: CidString, options?: AbortOptions & { readonly isLocal?: boolean }): Promise<Uint8Array>
  /** The bytes of a UnixFS file. */
  cat(cid: CidString, options?: AbortOptions): AsyncIterable<Uint8Array>
  /** Deletes all blocks that no pin needs, and yields their CIDs. */
  repoGc(options?: AbortOptions): AsyncIterable<{ cid: CidString }>
  repoStat(options?: AbortOptions): Promise<RepoStat>
  /** As of a few seconds ago. Undefined if it announces nothing. Kubo keeps its own account. */
  announceStatus?(): AnnounceStatus | undefined
  /** The background work of the node. Missing for Kubo, which does not report it. */
  workers?(options?: AbortOptions): Promise<readonly WorkerStatus[]>
  /** IDs of the nodes it is connected to. */
  swarmPeers(options?: AbortOptions): Promise<readonly PeerIdString[]>
  /** Connects to the IPFS nodes of the other members. Retries in the background until the next call. */
  connectSwarm(addresses: readonly MultiaddrString[], options?: SwarmOptions): Promise<void>
}

export interface SwarmOptions extends AbortOptions {
  /** Only the embedded node uses them. @default all addresses are those of members */
  readonly roles?: SwarmRoles | undefined
}

/** What the IPFS nodes are to this cluster, by their IDs. */
export interface SwarmRoles {
  /** The nodes of the servers. They pass on requests between members that cannot reach each other. */
  readonly servers: readonly PeerIdString[]
  /** The nodes among the addresses that belong to other datacenters. */
  readonly far: readonly PeerIdString[]
  /** The nodes of the datacenters that may read here. They need not be among the addresses. */
  readonly readers: readonly PeerIdString[]
  /** Whether the node of every member is among the addresses. */
  readonly isComplete: boolean
}

/** One part of an upload. `content` must be read to its end before the next entry is asked for. */
export interface AddEntry {
  /** Path inside the upload, cleaned, without a leading `/`. */
  readonly path: string
  readonly type: 'file' | 'directory' | 'symlink'
  readonly content: AsyncIterable<Uint8Array>
}
