/** The parts of a peer, as the endpoints see them. */

import type { AbortOptions, WorkerStatus } from '@quorate/base'
import type { Verdict } from '@quorate/client'
import type { CidString, ClusterIdentity, MirrorDecision, PeerIdString } from '@quorate/client/api'
import type { BackupApi } from './backups.ts'
import type { BlockReader } from './block-reader.ts'
import type { ContentApi } from './content.ts'
import type { PeersApi } from './members.ts'
import type { ClusterHealth } from './monitor.ts'
import type { OwnNames } from './names.ts'
import type { OwnerClaims, OwnersApi } from './owners.ts'
import type { PinsApi, SizesApi } from './pins.ts'
import type { DenialsApi, TakedownApi } from './takedown.ts'
import type { TrashApi } from './trash.ts'
import type { Follows, VersionsApi } from './versions.ts'

export interface MirrorsApi {
  /** What the mirrors of other datacenters recognize this cluster by. @throws if no majority confirms it */
  identity(options?: AbortOptions): Promise<ClusterIdentity>
  /** Decides about the orphaned copies of the datacenter `from`. @throws {BadRequestError} if there are none */
  decide(from: string, decision: MirrorDecision, options?: AbortOptions): Promise<void>
}

/** What the endpoints call (`api/operations/cluster-peer.ts`). */
export interface ClusterPeer {
  readonly id: PeerIdString
  readonly version: string
  readonly pins: PinsApi
  readonly sizes: SizesApi
  readonly trash: TrashApi
  readonly names: OwnNames
  readonly versions: VersionsApi
  readonly follows: Follows
  readonly peers: PeersApi
  readonly content: ContentApi
  readonly blocks: BlockReader
  readonly backup: BackupApi
  readonly health: ClusterHealth
  readonly owners: OwnersApi
  readonly ownerClaims: OwnerClaims
  readonly denials: DenialsApi
  readonly takedown: TakedownApi
  readonly mirrors: MirrorsApi
  /** Whether a pin, or each of its shards, has its minimum number of copies. For an owner, that is the number it has asked for. */
  readonly copiesOf: (cid: CidString, options: AbortOptions) => Promise<Verdict>
  /** The same peer as one owner sees it (`features/owners/view/owner-view.ts`). Whatever an owner may not do throws the `ApiError` `forbidden`. */
  ofOwner(owner: string): ClusterPeer
  /** The background work of this peer and of its embedded IPFS node. */
  workers(options?: AbortOptions): Promise<readonly WorkerStatus[]>
}
