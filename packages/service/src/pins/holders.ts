/** Determines which members should hold a pin, and the minimum number of copies that it needs. */

import {
  BadRequestError,
  isPrivate,
  type NoPrivate,
  NotEnoughAllocationsError,
  type PeerIdString,
  type Pin
} from '@quorate/client/api'
import type { Member, Members } from '@quorate/ports'
import { isEverywhere } from './requests/pin-request.ts'
import type { Peer } from './tracker/decide.ts'

/** Returns the members that can hold pins. A client can be configured to hold none. */
export const holdersIn = (members: Members): readonly Member[] => members.list().filter(({ holdsPins }) => holdsPins)

export const holderIds = (members: Members): readonly PeerIdString[] => holdersIn(members).map(({ id }) => id)

/** Returns a member as `concerns` takes it. */
export const memberIn = (members: Members, peer: PeerIdString): Peer =>
  members.list().find(({ id }) => id === peer) ?? peer

const barredByList = new WeakMap<readonly Member[], ReadonlyMap<PeerIdString, NoPrivate>>()

/** Returns the members that get no private content, each with the reason. */
export const barredIn = (members: Members): ReadonlyMap<PeerIdString, NoPrivate> =>
  barredByList.getOrInsertComputed(
    members.list(),
    (list) => new Map(list.flatMap(({ id, noPrivate }) => (noPrivate === undefined ? [] : [[id, noPrivate]])))
  )

/** Whether a member must not even learn the CIDs of private pins. A full member with Kubo keeps them from its Kubo. */
export const hidesPrivate = ({ noPrivate, storing }: Member): boolean =>
  noPrivate !== undefined && (noPrivate !== 'kubo' || storing !== undefined)

/** Whether such a member is told of a pin. It must know the private pins that are still allocated to it. */
export const maySee = (pin: Pin, peer: PeerIdString): boolean => !isPrivate(pin) || pin.allocations.includes(peer)

/** Completes the sentence "It gets no private content, because". */
export const WHY_NO_PRIVATE: Readonly<Record<NoPrivate, string>> = {
  kubo: 'it uses Kubo, which gives every block to strangers',
  storing: 'it is a storing member, and no admin has run `peers allow-private` for it',
  'old-release': 'it runs a release that gives every block to strangers'
}

export const PRIVATE_REMEDY =
  'Add a peer with the embedded IPFS node, or make the content public: a pin with --public, and a tree with `files public on`, which an admin can run'

/** @throws {NotEnoughAllocationsError} if no full member may hold private content */
export function requirePrivateHolder(members: Members): void {
  if (holdersIn(members).some(({ noPrivate, storing }) => noPrivate === undefined && storing === undefined)) return
  throw new NotEnoughAllocationsError(
    `no member can keep content private, as Kubo gives every block to strangers. ${PRIVATE_REMEDY}`
  )
}

/** The refusal of a peer that would have to store private blocks in its Kubo. */
export const notInKubo = (remedy: string): BadRequestError =>
  new BadRequestError(
    `this peer stores no private content, because ${WHY_NO_PRIVATE.kubo}. Send the request to a peer with the embedded IPFS node, or ${remedy}`
  )

/** Whether the peer is a storing member. */
export const onlyStores = (members: Members, peer: PeerIdString): boolean =>
  members.list().some(({ id, storing }) => id === peer && storing !== undefined)

/**
 * Returns the peers that should hold a pin. A pin without allocations is held by all members, even if its own
 * replication factors are lower, because another claim on the CID may require all of them. If it is private,
 * that means the members that may have it.
 */
export function holdersOf(pin: Pin, members: Members): readonly PeerIdString[] {
  const isOnAll = isEverywhere(pin) || (pin.allocations.length === 0 && pin.type !== 'meta-pin')
  return isOnAll ? holdersOfAll(pin, members).map(({ id }) => id) : pin.allocations
}

const holdersOfAll = (pin: Pin, members: Members): readonly Member[] =>
  holdersIn(members).filter(({ skipsPrivate }) => skipsPrivate !== true || !isPrivate(pin))

/**
 * Returns the minimum number of copies that a pin needs, which is normally its `replication_factor_min`. For a pin that
 * every peer holds, it is a majority of the members whose copies count towards the minimum.
 */
export function leastCopies(pin: Pin, members: Members): number {
  if (!isEverywhere(pin)) return pin.replicationFactorMin
  return Math.floor(holdersOfAll(pin, members).filter(({ storing }) => storing !== 'uncounted').length / 2) + 1
}

/**
 * Returns a function that gives the holders whose copies count towards a pin's minimum. If there are `fullMembers`
 * among them, one of those must confirm its copy, because a storing member could report a copy that it does not have.
 */
export function countedHolders(members: Members) {
  const storing = new Map(members.list().map((member) => [member.id, member.storing]))
  return (pin: Pin) => {
    const holders = holdersOf(pin, members).filter((peer) => storing.get(peer) !== 'uncounted')
    return { holders, fullMembers: holders.filter((peer) => storing.get(peer) === undefined) }
  }
}
