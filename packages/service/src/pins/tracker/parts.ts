/** What the tracker shares with its components. Each component picks the parts that it needs. */

import type { Logger } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { KeptLookUp, PinRecordReader } from '@quorate/ports'
import type { TrackerClock } from '../../node/clock.ts'
import type { Peer } from './decide.ts'
import type { Listings } from './listing.ts'
import type { OperationStore, Update } from './operation-store.ts'

interface Parts {
  readonly peerId: PeerIdString
  /** Returns this peer as a member. @default it may hold private content */
  readonly member?: (() => Peer) | undefined
  readonly pinset: PinRecordReader
  readonly connector: IpfsConnector
  readonly listings: Listings
  readonly store: OperationStore
  readonly lookUp: KeptLookUp
  /** Writes updates to the store, and starts their operations. Must be called inside `OperationStore.exclusive`. */
  readonly write: (updates: readonly Update[]) => Promise<void>
  /** Like `write`, but the operations start only when the caller pokes the runner. */
  readonly record: (updates: readonly Update[]) => Promise<void>
  readonly clock: TrackerClock
  readonly logger: Logger
  readonly stopping: AbortSignal
}

export type TrackerParts<Name extends keyof Parts> = Pick<Parts, Name | 'member'>

/** Returns this peer, as `concerns` takes it. */
export const selfOf = ({ peerId, member }: TrackerParts<'peerId'>): Peer => member?.() ?? peerId
