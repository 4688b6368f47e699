/** Determines which members should hold a pin, and the minimum number of copies that it needs. */

import type { PeerIdString, Pin } from '@quorate/client/api'
import type { Member, Members } from '@quorate/ports'
import { isEverywhere } from './requests/pin-request.ts'

/** Returns the members that can hold pins. A client can be configured to hold none. */
export const holdersIn = (members: Members): readonly Member[] => members.list().filter(({ holdsPins }) => holdsPins)

export const holderIds = (members: Members): readonly PeerIdString[] => holdersIn(members).map(({ id }) => id)

/** Whether the peer is a storing member. */
export const onlyStores = (members: Members, peer: PeerIdString): boolean =>
  members.list().some(({ id, storing }) => id === peer && storing !== undefined)

/**
 * Returns the peers that should hold a pin. A pin without allocations is held by all members, even if its own
 * replication factors are lower, because another claim on the CID may require all of them.
 */
export function holdersOf(pin: Pin, members: readonly PeerIdString[]): readonly PeerIdString[] {
  const isOnAll = isEverywhere(pin) || (pin.allocations.length === 0 && pin.type !== 'meta-pin')
  return isOnAll ? members : pin.allocations
}

/**
 * Returns the minimum number of copies that a pin needs, which is normally its `replication_factor_min`. For a pin that
 * every peer holds, it is a majority of the members whose copies count towards the minimum.
 */
export function leastCopies(pin: Pin, members: Members): number {
  if (!isEverywhere(pin)) return pin.replicationFactorMin
  return Math.floor(holdersIn(members).filter(({ storing }) => storing !== 'uncounted').length / 2) + 1
}

/**
 * Returns a function that gives the holders whose copies count towards a pin's minimum. If there are `fullMembers`
 * among them, one of those must confirm its copy, because a storing member could report a copy that it does not have.
 */
export function countedHolders(members: Members) {
  const storing = new Map(members.list().map((member) => [member.id, member.storing]))
  const all = holderIds(members)
  return (pin: Pin) => {
    const holders = holdersOf(pin, all).filter((peer) => storing.get(peer) !== 'uncounted')
    return { holders, fullMembers: holders.filter((peer) => storing.get(peer) === undefined) }
  }
}
