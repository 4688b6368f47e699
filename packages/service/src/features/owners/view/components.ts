/** What the parts of an owner's view need from the peer. */

import type { Semaphore } from '@quorate/base'
import type { IpfsConnector } from '@quorate/ipfs'
import type { ClusterPeer } from '@quorate/ports'
import type { AskCopies } from '../../../pins/status/chosen-copies.ts'
import type { PeerParts } from '../../feature.ts'
import type { Rooms } from '../room.ts'

export interface OwnerViewComponents
  extends Pick<PeerParts, 'pins' | 'members' | 'denyList' | 'copies' | 'refuseFollower'> {
  /** As the operators see it. */
  readonly peer: ClusterPeer
  readonly askCopies: AskCopies
  /** For the bulk requests of all owners, so that those of the operators do not wait for them. */
  readonly batchSlots: Semaphore
  /** It refuses denied blocks. */
  readonly connector: IpfsConnector
  readonly rooms: Rooms
}
