/**
 * Pure functions that decide whether this peer should pin or unpin a CID. `inbox.ts` calls them for every change of
 * the pinset, and `reconcile.ts` for every comparison of the pinset with the IPFS node. Repeating a comparison with the
 * same input changes nothing.
 *
 * Each decision returns the CID's new `Entry`, which consists of the pending operation and the flag `held`. `held` is
 * true if this peer has pinned the CID for the cluster, or has started to.
 */

import type { PeerIdString, Pin, PinMode } from '@quorate/client/api'
import { isPrivate, isWithheld } from '@quorate/client/api'
import type { Member, PinsetChange } from '@quorate/ports'
import { queuedOperation } from './operation.ts'
import type { Entry } from './operation-store.ts'

/**
 * How the IPFS node has pinned a CID. `absent` means that the node has no recursive or direct pin of this CID, and
 * `unknown` that the node was not asked.
 */
export type IpfsPinState = PinMode | 'absent' | 'unknown'

const LOST = 'the IPFS node has lost this pin, or blocks of it. If no other node has the content, add it again'

export const settledStatuses = ['pinned', 'remote', 'sharded'] as const

/** A member. A mere ID stands for a member that may hold private content. */
export type Peer = PeerIdString | Pick<Member, 'id' | 'skipsPrivate'>

export const skipsPrivate = (peer: Peer): boolean => typeof peer !== 'string' && peer.skipsPrivate === true

/** True if a peer should hold the content of a pin. */
export function concerns(pin: Pin, peer: Peer): boolean {
  if (pin.type === 'meta-pin') return false
  if (pin.allocations.length === 0) return !(skipsPrivate(peer) && isPrivate(pin))
  return pin.allocations.includes(typeof peer === 'string' ? peer : peer.id)
}

/** Returns the status that a peer shows for a pin when it has no work left to do for that pin. */
export function settledStatus(pin: Pin, peer: Peer): (typeof settledStatuses)[number] {
  if (pin.type === 'meta-pin') return 'sharded'
  return concerns(pin, peer) ? 'pinned' : 'remote'
}

/**
 * True if the IPFS node's pin (`state`) satisfies the mode that `pin` requires. A recursive pin also satisfies a direct
 * pin.
 */
export function covers(state: IpfsPinState, pin: Pick<Pin, 'mode'>): boolean {
  return state === 'recursive' || state === pin.mode
}

/** True if the IPFS node has the pin, and must only make it public or private. */
export const hasOtherPrivacy = (pin: Pin, state: IpfsPinState, isPublic: boolean | undefined): boolean =>
  state === pin.mode && isPublic === isWithheld(pin)

/** A pinset change that adds, updates or removes a single pin. */
export type PinChange = Exclude<PinsetChange, { type: 'restored' }>

/** Combines two successive changes of the same CID into one change with the same effect. */
export function mergeChanges(first: PinChange | undefined, second: PinChange): PinChange {
  if (first === undefined || second.type === 'unpin') return second
  // A pin that was public in between needs an operation, because the gateway may have made its blocks public meanwhile.
  const before = first.type === 'pin' && isWithheld(first.pin) === isWithheld(second.pin) ? first.before : undefined
  return { type: 'pin', pin: second.pin, ...(before && { before }) }
}

/** Returns the new entry of a CID after its pin was added, changed or removed. */
export function decideOnChange(entry: Entry, change: PinChange, peer: Peer, nowMs: number): Entry {
  if (change.type === 'pin' && concerns(change.pin, peer)) {
    const { pin, before } = change
    // Protecting a pin, or moving one of its copies between two other peers, changes the pin but not its timestamp. If
    // this peer's copy is already complete, queue nothing for such a change. A queued operation would make the copy
    // appear incomplete.
    const isSameRequest =
      before?.timestampMs === pin.timestampMs && before.mode === pin.mode && isWithheld(before) === isWithheld(pin)
    if (isSameRequest && concerns(before, peer) && entry.held && entry.operation === undefined) return entry
    // Queue the pin even if it was pinned before, because the IPFS node may have lost it. If the node still has the
    // pin, the operation completes immediately.
    return { operation: queuedOperation('pin', pin, nowMs, entry.operation), held: true }
  }
  // Unpin only CIDs that this peer has pinned for the cluster, which the entry normally shows. The entry may be missing
  // because the tracker's database was lost. So also unpin the CID if a pin that was allocated to this peer has just
  // been removed.
  const ours = entry.held || entry.operation !== undefined || (change.type === 'unpin' && concerns(change.pin, peer))
  return ours ? { operation: queuedOperation('unpin', change.pin, nowMs, entry.operation), held: true } : entry
}

/**
 * Returns the new entry of a CID after the pinset was compared with the IPFS node.
 *
 * `ipfs` says how the node has pinned the CID. It is ignored while an operation is pending, because it may be out of
 * date. If the pending operation is no longer necessary, running it does no harm.
 *
 * @param placeholder - creates a stand-in pin for an unpin operation whose original pin is no longer known
 * @param hasLostIndex - true if the node has lost its index, so that its pins are missing although it probably still
 *   has their content
 * @param isPublic - whether the node's pin is public. Undefined for Kubo
 */
export function decideOnCompare(
  entry: Entry,
  pin: Pin | undefined,
  ipfs: IpfsPinState,
  peer: Peer,
  nowMs: number,
  placeholder: () => Pin,
  hasLostIndex = false,
  isPublic?: boolean
): Entry {
  const { operation, held } = entry
  if (pin !== undefined && concerns(pin, peer)) {
    if (operation?.kind === 'pin') return entry
    if (operation === undefined && ipfs === 'unknown') return entry
    if (operation === undefined && covers(ipfs, pin) && !hasOtherPrivacy(pin, ipfs, isPublic))
      return held ? entry : { operation: undefined, held: true }
    if (operation === undefined && held && ipfs === 'absent' && !hasLostIndex) {
      // The IPFS node has lost a pin that it had. Queue the pin again, but mark the operation as failed, so that the
      // status, the alerts and `doctor` show the loss until it is repaired.
      return { operation: { ...queuedOperation('pin', pin, nowMs), phase: 'error', error: LOST }, held }
    }
    // The tracker has missed this pin. Use the pin's creation time as the due time, which gives the pin the place in
    // the queue that it would have had. If the current time were used, thousands of missed pins would count as the
    // newest, and would be tried before a pin that a user has just made.
    const dueAtMs = Math.min(nowMs, pin.timestampMs)
    return { operation: { ...queuedOperation('pin', pin, nowMs), dueAtMs }, held: true }
  }
  if (operation?.kind === 'unpin') return entry
  // This peer should not store the CID. If `held` is false, this peer never pinned the CID for the cluster, so a pin on
  // the node was made by someone else and must stay. If `held` is true, queue an unpin even if the node reports no pin,
  // because the node may still be keeping some of the blocks.
  if (operation === undefined && (!held || ipfs === 'unknown')) return entry
  return { operation: queuedOperation('unpin', pin ?? operation?.pin ?? placeholder(), nowMs), held: true }
}
