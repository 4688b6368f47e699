/** The dependencies that all parts of an owner's view share. */

import type { FairSlots } from '@quorate/base'
import type { IpfsConnector } from '@quorate/ipfs'
import type { ClusterPeer } from '@quorate/ports'
import type { AskCopies } from '../../../pins/copies/chosen-copies.ts'
import type { PeerParts } from '../../feature.ts'
import type { BaseCountsOf } from '../base-counts.ts'
import type { Rooms } from '../room.ts'

export interface OwnerViewComponents
  extends Pick<PeerParts, 'pins' | 'members' | 'denyList' | 'copies' | 'refuseIfReadOnly'> {
  /** The unrestricted operations of the peer, as the operators use them. */
  readonly peer: ClusterPeer
  readonly askCopies: AskCopies
  /**
   * Limits the concurrent bulk requests of all owners. The operators have separate slots, so their requests never wait
   * for those of owners.
   */
  readonly batchSlots: FairSlots
  /** The IPFS node, wrapped so that it refuses denied blocks. */
  readonly connector: IpfsConnector
  readonly rooms: Rooms
  readonly baseCountsOf: BaseCountsOf
}
