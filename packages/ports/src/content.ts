/** Interfaces for uploads, downloads and the IPFS nodes that store the content. */

import type { AbortOptions } from '@quorate/base'
import type {
  AddedOutput,
  AddOptions,
  CidString,
  MultiaddrString,
  PeerIdString,
  Pin,
  PinOptions,
  Shortfall
} from '@quorate/client/api'
import type { AddEntry, BlockStream, ImportOutput, IpfsBlock, PinRoot, RepoStat } from '@quorate/ipfs'
import type { Allowance } from '@quorate/ipfs/dag'
import type { OwnedUpload } from './owners.ts'
import type { WarnOptions } from './pins.ts'

/** What the gateway's `/routing/v1` API publishes about a member's IPFS node. */
export interface PublicNode {
  readonly member: PeerIdString
  /** Whether this IPFS node belongs to the local peer. */
  readonly isOwn: boolean
  readonly id: PeerIdString
  readonly addresses: readonly MultiaddrString[]
}

/** The blocks that a new version of some content has in addition to its previous version, the *base*. */
export interface ContentDifference {
  readonly base: CidString | undefined
  /** The root of the new version. It is known once `read` has ended. */
  readonly root: CidString
  /** Yields the new blocks. It fails unless they and the base together contain the whole new version. */
  read(): BlockStream
  /** Reads a block of the base from another member, without storing it. */
  readonly elsewhere: NonNullable<CatCall['elsewhere']>
  /** The parts that were sent ahead. They are known once `read` has begun. */
  readonly parts: readonly CidString[]
  /** How many versions the name will keep. 0 leaves its setting unchanged. */
  readonly keep: number
  /** This much may arrive beyond an owner's quota. */
  readonly replacedBytes: number
}

/** An upload whose blocks the sender has built. As with a CAR file, nothing says that they form a complete DAG. */
export interface EncodedUpload {
  /** The name for the option `autoName`. */
  readonly name: string
  /** It is known once `read` has ended. */
  readonly root: CidString
  /** Yields the blocks, none of which is denied. It is called once the holders have been chosen. */
  read(holders: readonly PeerIdString[]): BlockStream
}

export interface AddCall extends WarnOptions {
  /** If this is given, its blocks are stored, and the files of the upload are not read. */
  readonly encoded?: EncodedUpload
  /** Like `encoded`, for a new version of some content. */
  readonly difference?: ContentDifference
  /** Called with the size of each uploaded block. It is not called for a sharded upload. */
  readonly onBlock?: (bytes: number) => void
  /**
   * Replaces the default way of pinning the upload's root. The upload must then have exactly one root. `bytes` is the
   * measured size of the upload, and is given only for an owner's upload.
   */
  readonly pinRoot?: (root: CidString, options: PinOptions, bytes?: number) => Promise<Pin>
  /** Whether an existing pin keeps its name even if the upload has one, because a visitor has chosen that name. */
  readonly keepsName?: boolean
  /** Takes control of an owner's upload. The owner's view of the peer sets it. */
  readonly handler?: UploadHandler
}

export interface UploadPinOptions extends PinOptions {
  /** If this is set, a root keeps the name that its pin already has, and otherwise gets the name returned. */
  readonly defaultName?: ((root: CidString) => string) | undefined
}

/**
 * Hooks for an owner's upload. They accept or refuse each block, and claim the result for the owner instead of for the
 * operators.
 */
export interface UploadHandler {
  /** Maximum number of copies of the upload. 0 means no limit. */
  readonly maxCopies: number
  /** Called and awaited before each block is stored. If it rejects, the upload fails. */
  admit(block: IpfsBlock): Promise<void>
  /**
   * Claims the roots of the finished upload. It is called even if the upload has the option `noPin`.
   *
   * @param options - the pin options, in which `userAllocations` lists the peers that received the blocks
   * @param mend - to be called for a claimed root that turns out to be sharded
   */
  keep(roots: readonly CidString[], options: UploadPinOptions, mend?: Mend): Promise<Shortfall | undefined>
}

/** Replaces the lost shards of a sharded root, using the blocks of the running upload. */
export type Mend = (root: CidString) => Promise<void>

export interface MeasureCall extends AbortOptions {
  /** Addresses from which the content may be fetched. They are treated as untrusted, because an owner supplies them. */
  readonly origins?: readonly MultiaddrString[]
  /** The measurement fails if no block arrives for this long. @default 30000 */
  readonly stallMs?: number
  /**
   * Counts the bytes fetched so far. Pass the same object to every attempt for one DAG, so that blocks left over from
   * earlier attempts are counted only once.
   */
  readonly progress?: { bytes: number }
  /** The owner's existing pin that this DAG replaces. */
  readonly replaces?: CidString | undefined
  /**
   * The previous version of a DAG that replaces nothing. It only saves work, and is not used unless the owner has
   * pinned it.
   */
  readonly base?: CidString | undefined
}

/**
 * Stores and fetches content within the quota of one owner. A call rejects with `over-quota` as soon as the content
 * exceeds the quota.
 */
export interface OwnedContent {
  /**
   * Stores a block and claims it for the owner. With `isPinned`, the whole DAG below the block is pinned. Otherwise
   * only the block itself is kept, for one hour.
   */
  putBlock(block: IpfsBlock, isPinned: boolean, call: AbortOptions & { readonly isPublic: boolean }): Promise<void>
  /**
   * Opens an upload whose blocks the caller stores and claims itself.
   *
   * @param replacedBytes - this much may arrive beyond the quota, because it may replace content that the owner has
   */
  upload(replacedBytes: number, call?: AbortOptions & { readonly isPart?: boolean }): Promise<OwnedUpload>
  /**
   * Fetches a DAG and measures its size. It then calls `claim`, which must commit a claim with that size. `sharedBytes`
   * is the part of the size that the DAG shares with the pin that it replaces.
   *
   * @returns an object whose `value` is the result of `claim`. This peer keeps the fetched blocks until the object is
   *   disposed of, which should happen once a holder has them
   */
  measure<T>(
    root: PinRoot,
    claim: (bytes: number, sharedBytes: number) => Promise<T>,
    call?: MeasureCall
  ): Promise<Disposable & { readonly value: T }>
  /**
   * Like `IpfsConnector.resolve`, but charges the owner's quota for the directory blocks that this peer has to fetch.
   */
  resolve(path: string, call?: AbortOptions): Promise<CidString>
  /**
   * Waits for a limited time for the copies of the owner's pin. Resolves if at least one holder has a copy, if the
   * owner has no such pin, or if the cluster stops keeping the content.
   */
  awaitCopy(cid: CidString, call?: AbortOptions): Promise<void>
}

export interface CatCall extends AbortOptions {
  readonly allowance?: Allowance
  /**
   * Supplies the blocks that this peer's IPFS node lacks. If it is set, the node does not fetch or store any block
   * itself.
   */
  readonly elsewhere?: (cid: CidString, signal: AbortSignal) => Promise<Uint8Array | undefined>
}

/**
 * Uploads and downloads content, and manages the repositories of the IPFS nodes. Implemented in
 * `service/src/content/operations.ts`.
 */
export interface ContentApi {
  /** Operations within an owner's quota. Set only in an owner's view of the peer. */
  readonly owned?: OwnedContent
  /** Imports files and pins them. Yields a result for each entry, with the root last. */
  add(
    files: AsyncIterable<AddEntry>,
    options: AddOptions,
    call?: AddCall
  ): AsyncIterable<AddedOutput & Pick<ImportOutput, 'place'>>
  /**
   * Runs garbage collection on all peers, or with `local` only on this peer.
   *
   * @param options - `collectUnknown` also allows deleting blocks of unknown origin (see `RepoGcOptions`). It requires
   *   `local`
   */
  repoGc(
    options: { local: boolean; collectUnknown?: boolean | undefined },
    call?: AbortOptions
  ): AsyncIterable<RepoGcResult>
  /** Returns the total size of the repositories of all peers. Peers that do not respond are left out. */
  repoStat(call?: AbortOptions): Promise<RepoStat>
  /** Reads the content of a UnixFS file through this peer's IPFS node. */
  cat(path: string, call?: CatCall): AsyncIterable<Uint8Array>
}

/**
 * One part of the result of garbage collection on one peer. The parts from a peer are yielded consecutively, and only
 * the last of them can have an error.
 */
export interface RepoGcResult {
  readonly peer: PeerIdString
  readonly peername: string
  readonly keys: readonly CidString[]
  readonly error: string
}
