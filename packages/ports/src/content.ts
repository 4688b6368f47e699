/** Uploads, downloads and the IPFS nodes that hold the content. */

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
import type { AddEntry, ImportOutput, IpfsBlock, PinRoot, RepoStat } from '@quorate/ipfs'
import type { Allowance } from '@quorate/ipfs/dag'
import type { WarnOptions } from './pins.ts'

/** The IPFS node of a member, as `/routing/v1` tells it to anybody. */
export interface PublicNode {
  readonly member: PeerIdString
  /** Whether the member is this peer. */
  readonly isOwn: boolean
  readonly id: PeerIdString
  readonly addresses: readonly MultiaddrString[]
}

export interface AddCall extends WarnOptions {
  /** Called with the size of each block of an upload that is not sharded. */
  readonly onBlock?: (bytes: number) => void
  /** Pins the root in another way. The upload must have exactly one. `bytes`: its measured size, in the view of an owner. */
  readonly pinRoot?: (root: CidString, options: PinOptions, bytes?: number) => Promise<Pin>
  /** Set by the view of an owner. */
  readonly handler?: UploadHandler
}

/** Decides about the blocks of an upload, and pins it in place of the operators' claim. */
export interface UploadHandler {
  /** 0: no limit. */
  readonly maxCopies: number
  /** Is awaited before each block is stored. A rejection ends the upload. */
  admit(block: IpfsBlock): Promise<void>
  /** Is called also with `noPin`. @param options - their `userAllocations` are the peers that got the blocks */
  keep(roots: readonly CidString[], options: PinOptions): Promise<Shortfall | undefined>
}

export interface MeasureCall extends AbortOptions {
  /** They count as a stranger's addresses. */
  readonly origins?: readonly MultiaddrString[]
  /** How long no block may arrive. @default 30000 */
  readonly stallMs?: number
  /** Share it between the attempts for one DAG, so that the blocks which they leave count once. */
  readonly progress?: { bytes: number }
  /** The owner's pin that the DAG replaces. */
  readonly replaces?: CidString | undefined
}

/** Content within the quota of one owner. Calls reject with `over-quota` as soon as it does not fit. */
export interface OwnedContent {
  /** Stores a block, and claims it: with `isPinned` its whole DAG, otherwise the block alone, for an hour. */
  putBlock(block: IpfsBlock, isPinned: boolean, call?: AbortOptions): Promise<void>
  /**
   * Fetches and measures a DAG, and then calls `claim`, which commits a claim with that size. `sharedBytes` is the part of it that the replaced pin has too.
   *
   * @returns its result. This peer keeps the blocks until it is disposed of, which should be when a holder has them
   */
  measure<T>(
    root: PinRoot,
    claim: (bytes: number, sharedBytes: number) => Promise<T>,
    call?: MeasureCall
  ): Promise<Disposable & { readonly value: T }>
  /** Like `IpfsConnector.resolve`, but counts the folders that this peer has to fetch. */
  resolve(path: string, call?: AbortOptions): Promise<CidString>
  /** Waits a while for the copies of the owner's pin. Resolves if a holder has one, or if there is no such pin. */
  awaitCopy(cid: CidString, call?: AbortOptions): Promise<void>
}

export interface CatCall extends AbortOptions {
  readonly allowance?: Allowance
  /** Reads a block that this node lacks. With it, the node fetches and stores nothing. */
  readonly elsewhere?: (cid: CidString, signal: AbortSignal) => Promise<Uint8Array | undefined>
}

/** Uploads, downloads and the repositories of the IPFS nodes (`content/operations.ts`). */
export interface ContentApi {
  /** Defined in the view of an owner. */
  readonly owned?: OwnedContent
  /** Imports files and pins them. Yields each entry, the root last. */
  add(
    files: AsyncIterable<AddEntry>,
    options: AddOptions,
    call?: AddCall
  ): AsyncIterable<AddedOutput & Pick<ImportOutput, 'place'>>
  /** @param options - `collectUnknown`: see `RepoGcOptions`. It needs `local` */
  repoGc(
    options: { local: boolean; collectUnknown?: boolean | undefined },
    call?: AbortOptions
  ): AsyncIterable<RepoGcResult>
  /** The sizes of all repositories together. Peers that do not answer do not count. */
  repoStat(call?: AbortOptions): Promise<RepoStat>
  /** The bytes of a UnixFS file, from this peer's IPFS node. */
  cat(path: string, call?: CatCall): AsyncIterable<Uint8Array>
}

/** A part of the result of garbage collection on one peer. Its parts follow each other, and only the last can have an error. */
export interface RepoGcResult {
  readonly peer: PeerIdString
  readonly peername: string
  readonly keys: readonly CidString[]
  readonly error: string
}
