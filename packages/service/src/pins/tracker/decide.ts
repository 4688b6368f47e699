/**
 * Decides whether this peer should pin or unpin a CID. Pure functions: `tracker.ts` calls them for every change of the pinset, and
 * `reconcile.ts` for every comparison with the IPFS node. Repeating a comparison with the same input changes nothing.
 */

import type { PeerIdString, Pin, PinMode } from '@quorate/client/api'
import type { PinsetChange } from '@quorate/ports'
import { queuedOperation } from './operation.ts'
import type { Entry } from './operation-store.ts'

/** How the IPFS node has pinned a CID: `absent` if it has no pin of its own, `unknown` if the node was not asked. */
export type IpfsPinState = PinMode | 'absent' | 'unknown'

const LOST = 'the IPFS node has lost this pin, or blocks of it. If no other node has the content, add it again'

export const settledStatuses = ['pinned', 'remote', 'sharded'] as const

/** True if this peer should hold the content of a pin. */
export function concerns(pin: Pin, peerId: PeerIdString): boolean {
  return pin.type !== 'meta-pin' && (pin.allocations.length === 0 || pin.allocations.includes(peerId))
}

/** The status of a copy at a peer that has nothing left to do for the pin. */
export function settledStatus(pin: Pin, peerId: PeerIdString): (typeof settledStatuses)[number] {
  if (pin.type === 'meta-pin') return 'sharded'
  return concerns(pin, peerId) ? 'pinned' : 'remote'
}

/** True if the IPFS node has the required pin. A recursive pin also satisfies a direct one. */
export function covers(state: IpfsPinState, pin: Pick<Pin, 'mode'>): boolean {
  return state === 'recursive' || state === pin.mode
}

/** The change of one pin. */
export type PinChange = Exclude<PinsetChange, { type: 'restored' }>

/** Returns one change with the effect of two successive changes of the same CID. */
export function mergeChanges(first: PinChange | undefined, second: PinChange): PinChange {
  if (first === undefined || second.type === 'unpin') return second
  const before = first.type === 'pin' ? first.before : undefined
  return { type: 'pin', pin: second.pin, ...(before && { before }) }
}

/** Returns the new entry of a CID after its pin was added, changed or removed. */
export function decideOnChange(entry: Entry, change: PinChange, peerId: PeerIdString, nowMs: number): Entry {
  if (change.type === 'pin' && concerns(change.pin, peerId)) {
    const { pin, before } = change
    // A pin keeps its timestamp when it is moved between other peers or protected. The copy here must not look incomplete then.
    const isSameRequest = before?.timestampMs === pin.timestampMs && before.mode === pin.mode
    if (isSameRequest && concerns(before, peerId) && entry.held && entry.operation === undefined) return entry
    // Queued even if it was pinned before, because the IPFS node may have lost the pin. If not, the operation ends at once.
    return { operation: queuedOperation('pin', pin, nowMs, entry.operation), held: true }
  }
  // Unpins only CIDs that this peer has pinned for the cluster. The removed pin counts too, in case the tracker's data was lost.
  const ours = entry.held || entry.operation !== undefined || (change.type === 'unpin' && concerns(change.pin, peerId))
  return ours ? { operation: queuedOperation('unpin', change.pin, nowMs, entry.operation), held: true } : entry
}

/**
 * Returns the new entry of a CID after the pinset was compared with the IPFS node. The list of the node's pins may be outdated, so it is not
 * used while an operation is pending: the operation itself detects that nothing is left to do.
 * @param placeholder creates a pin for an unpin whose original pin is no longer known
 * @param hasLostIndex the node lacks its pins, but probably not their content
 */
export function decideOnCompare(
  entry: Entry,
  pin: Pin | undefined,
  ipfs: IpfsPinState,
  peerId: PeerIdString,
  nowMs: number,
  placeholder: () => Pin,
  hasLostIndex = false
): Entry {
  const { operation, held } = entry
  if (pin !== undefined && concerns(pin, peerId)) {
    if (operation?.kind === 'pin') return entry
    if (operation === undefined && ipfs === 'unknown') return entry
    if (operation === undefined && covers(ipfs, pin)) return held ? entry : { operation: undefined, held: true }
    if (operation === undefined && held && ipfs === 'absent' && !hasLostIndex) {
      // As an error, so that the status, the alerts and `doctor` show the loss until it is repaired.
      return { operation: { ...queuedOperation('pin', pin, nowMs), phase: 'error', error: LOST }, held }
    }
    // Its turn is where it would be if it had not been missed. Thousands of missed pins must not come before what a user has just pinned.
    const dueAtMs = Math.min(nowMs, pin.timestampMs)
    return { operation: { ...queuedOperation('pin', pin, nowMs), dueAtMs }, held: true }
  }
  if (operation?.kind === 'unpin') return entry
  // If it is not held, any pin on the node was made outside the cluster. An absent pin is unpinned too, because the node may keep the rest of its blocks.
  if (operation === undefined && (!held || ipfs === 'unknown')) return entry
  return { operation: queuedOperation('unpin', pin ?? operation?.pin ?? placeholder(), nowMs), held: true }
}
