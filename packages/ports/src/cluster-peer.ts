/** `ClusterPeer`, the interface through which the HTTP endpoints use all the operations of a peer. */

import type { AbortOptions, WorkerStatus } from '@quorate/base'
import type { Verdict } from '@quorate/client'
import type { CidString, ClusterIdentity, MirrorDecision, PeerIdString } from '@quorate/client/api'
import type { BackupApi } from './backups.ts'
import type { BlockReader } from './block-reader.ts'
import type { ContentApi } from './content.ts'
import type { FilesApi, TreesApi } from './files.ts'
import type { PeersApi } from './members.ts'
import type { ClusterHealth } from './monitor.ts'
import type { OwnNames } from './names.ts'
import type { OwnerClaims, OwnersApi } from './owners.ts'
import type { PinsApi, SizesApi } from './pins.ts'
import type { PolicyApi } from './policy.ts'
import type { DenialsApi, TakedownApi } from './takedown.ts'
import type { AuditApi, TrashApi } from './trash.ts'
import type { Follows, VersionsApi } from './versions.ts'

/** Operations for mirroring, in which one datacenter copies the pins of another. */
export interface MirrorsApi {
  /**
   * Returns the identity by which other datacenters recognize this cluster when they mirror it.
   *
   * @throws if no majority of the servers confirms the identity
   */
  identity(options?: AbortOptions): Promise<ClusterIdentity>
  /**
   * Keeps or releases *orphaned copies*. These are pins that were mirrored from the datacenter `from`, and that it lost
   * when it was rebuilt.
   *
   * @throws {BadRequestError} if there are no orphaned copies
   */
  decide(from: string, decision: MirrorDecision, options?: AbortOptions): Promise<void>
}

/**
 * The operations of a peer that the HTTP endpoints call. Implemented in `service/src/api/operations/cluster-peer.ts`.
 */
export interface ClusterPeer {
  readonly id: PeerIdString
  readonly version: string
  readonly pins: PinsApi
  readonly sizes: SizesApi
  readonly trash: TrashApi
  readonly audit: AuditApi
  readonly names: OwnNames
  readonly versions: VersionsApi
  readonly follows: Follows
  readonly peers: PeersApi
  readonly content: ContentApi
  /** The operators' tree, or in an owner's view the tree of that owner. */
  readonly files: FilesApi
  readonly trees: TreesApi
  readonly blocks: BlockReader
  readonly backup: BackupApi
  readonly health: ClusterHealth
  readonly owners: OwnersApi
  readonly ownerClaims: OwnerClaims
  readonly denials: DenialsApi
  readonly takedown: TakedownApi
  readonly mirrors: MirrorsApi
  readonly policy: PolicyApi
  /**
   * Checks whether a pin has its minimum number of copies. For sharded content, every shard is checked. In an owner's
   * view, the minimum is the number that the owner requested.
   */
  readonly copiesOf: (cid: CidString, options: AbortOptions) => Promise<CopiesVerdict>
  /**
   * Returns a view of this peer that is restricted to one owner. Operations that owners may not use throw the
   * `ApiError` `forbidden`. Implemented in `service/src/features/owners/view/owner-view.ts`.
   */
  ofOwner(owner: string): ClusterPeer
  /** Returns the status of the background workers of this peer and of its embedded IPFS node. */
  workers(options?: AbortOptions): Promise<readonly WorkerStatus[]>
}

/** While copies are awaited, `attempts` is the lowest number of failed attempts among the holders that are at work. */
export type CopiesVerdict = Verdict & { readonly attempts?: number }
