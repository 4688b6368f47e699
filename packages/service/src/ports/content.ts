/** Uploads, downloads and the IPFS nodes that hold the content. */

import type { AbortOptions } from '@quorate/base'
import type {
  AddedOutput,
  AddOptions,
  CidString,
  MultiaddrString,
  PeerIdString,
  Pin,
  PinOptions
} from '@quorate/client/api'
import type { AddEntry, ImportOutput, RepoStat } from '@quorate/ipfs'
import type { Allowance } from '@quorate/ipfs/dag'

/** The IPFS node of a member, as `/routing/v1` tells it to anybody. */
export interface PublicNode {
  readonly member: PeerIdString
  /** Whether the member is this peer. */
  readonly isOwn: boolean
  readonly id: PeerIdString
  readonly addresses: readonly MultiaddrString[]
}

export interface AddCall extends AbortOptions {
  /** Called with the size of each block of an upload that is not sharded. */
  readonly onBlock?: (bytes: number) => void
  /** Pins the root in another way. The upload must have exactly one. */
  readonly pinRoot?: (root: CidString, options: PinOptions) => Promise<Pin>
}

/** Uploads, downloads and the repositories of the IPFS nodes (`api/content.ts`). */
export interface ContentApi {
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
  cat(path: string, call?: AbortOptions & { readonly allowance?: Allowance }): AsyncIterable<Uint8Array>
}

/** A part of the result of garbage collection on one peer. Its parts follow each other, and only the last can have an error. */
export interface RepoGcResult {
  readonly peer: PeerIdString
  readonly peername: string
  readonly keys: readonly CidString[]
  readonly error: string
}
