/**
 * A *lease* lets a holder confirm its copy of a write before the write is committed. The node syncs the blocks, a pin
 * and the lease together. It keeps the content until its embedder ends the lease (decision 0100).
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, PeerIdString } from '../types.ts'
import type { IpfsBlock } from './blocks.ts'

/** The most blocks that travel with one request for leases. Further blocks must be sent ahead with `putBlocks`. */
export const LEASE_BATCH = { blocks: 256, bytes: 512 * 1024 } as const

export interface Lease {
  readonly cid: CidString
  /** The write cannot commit once the cluster has passed this fence. The node only stores the number. */
  readonly fence: number
  /** For a version of a tree, its lineage (see `IpfsPinOptions`) and when it was made. Otherwise '' and 0. */
  readonly lineage: string
  readonly timestampMs: number
}

export interface StoredLease extends Lease {
  /** Changes when the same CID is leased again. */
  readonly serial: number
  /** What `Embedder.onLease` returned when the lease made the pin. Empty if the node had the pin already. */
  readonly pinnedFor: string
  /** False if the pin has been removed or has lost a block. */
  readonly isPinned: boolean
  /** Whether that pin is public. */
  readonly isPublic: boolean
}

export interface LeaseRequest {
  /** The roots of one write. */
  readonly leases: readonly Lease[]
  readonly blocks: readonly IpfsBlock[]
  /** The IPFS nodes of the holders. The empty string stands for this node. */
  readonly nodes: readonly PeerIdString[]
  /** How many of them must answer. */
  readonly count: number
  /** True if the roots are a version of a public tree. A root without a lineage is always public. */
  readonly isPublic?: boolean | undefined
}

export interface Leased {
  /** The nodes on which all roots are complete and synced. */
  readonly nodes: readonly PeerIdString[]
  /** The size of the distinct blocks of each root. */
  readonly sizes: readonly number[]
}

export interface LeaseFeatures {
  /**
   * Stores the blocks on this node, and asks the holders for leases. Slower holders continue after the call has ended.
   *
   * @returns undefined if too few holders have granted them within a few seconds
   */
  request(request: LeaseRequest, options?: AbortOptions): Promise<Leased | undefined>
  /** Lists the leases of this node, or only those on the given CIDs. */
  list(cids?: readonly CidString[], options?: AbortOptions): Promise<readonly StoredLease[]>
  /** Ends leases that have not been renewed since they were listed. With `unpins`, it removes the pin too. */
  end(leases: readonly LeaseEnd[], options?: AbortOptions): Promise<void>
}

export type LeaseEnd = Pick<StoredLease, 'cid' | 'serial'> & { readonly unpins: boolean }
