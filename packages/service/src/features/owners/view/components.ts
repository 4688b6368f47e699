/** What the parts of an owner's view need from the peer. */

import type { Semaphore } from '@quorate/base'
import type { IpfsConnector } from '@quorate/ipfs'
import type { DenyListSource } from '@quorate/ipfs/dag'
import type { ClusterPeer, Members, Pins } from '@quorate/ports'
import type { Copies } from '../../../content/upload/copies.ts'
import type { AskCopies } from '../../../pins/status/chosen-copies.ts'
import type { Rooms } from '../room.ts'

export interface OwnerViewComponents {
  /** As the operators see it. */
  readonly peer: ClusterPeer
  readonly pins: Pick<Pins, 'refresh' | 'claims'>
  readonly members: Members
  readonly askCopies: AskCopies
  /** For the bulk requests of all owners, so that those of the operators do not wait for them. */
  readonly batchSlots: Semaphore
  /** It refuses denied blocks. */
  readonly connector: IpfsConnector
  readonly denyList?: DenyListSource | undefined
  readonly copies: Copies
  readonly rooms: Rooms
  /** @throws {ApiError} `read-only` if this peer must not change the cluster */
  readonly refuseFollower: () => void
}
