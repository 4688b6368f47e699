/** Says which members should hold a pin, and how many copies it needs at least. */

import type { PeerIdString, Pin } from '@quorate/client/api'
import type { Member, Members } from '@quorate/ports'
import { isEverywhere } from './requests/pin-request.ts'

/** The members that hold pins. A client may hold none. */
export const holdersIn = (members: Members): readonly Member[] => members.list().filter(({ holdsPins }) => holdsPins)

export const holderIds = (members: Members): readonly PeerIdString[] => holdersIn(members).map(({ id }) => id)

/** Whether the peer is a member that only stores. */
export const onlyStores = (members: Members, peer: PeerIdString): boolean =>
  members.list().some(({ id, storing }) => id === peer && storing !== undefined)

/** The peers that should hold a pin. One without allocations is on every peer, also if it asks for fewer copies: another claim may need them all. */
export function holdersOf(pin: Pin, members: readonly PeerIdString[]): readonly PeerIdString[] {
  const isOnAll = isEverywhere(pin) || (pin.allocations.length === 0 && pin.type !== 'meta-pin')
  return isOnAll ? members : pin.allocations
}

/** The minimum number of copies: `replication_factor_min`, or a majority of the members whose copies count if every peer holds the pin. */
export function leastCopies(pin: Pin, members: Members): number {
  if (!isEverywhere(pin)) return pin.replicationFactorMin
  return Math.floor(holdersIn(members).filter(({ storing }) => storing !== 'uncounted').length / 2) + 1
}
