/**
 * Compares the pinset, the pins of the IPFS node and the CIDs that this peer holds for the cluster, and queues the missing pins and unpins.
 * `tracker.ts` calls this at the start, every `pin_recover_interval`, after a snapshot has replaced the state, and when the IPFS node is
 * available again.
 *
 * Pins that were made on the node without the cluster are never removed. Pins that were made for the cluster are removed when they are no
 * longer in the pinset, even if this peer missed the change.
 */

import { defaultPinOptions, type PeerIdString, type Pin } from '@quorate/client/api'
import type { PinRecordReader } from '@quorate/ports'
import { cidFromBytes, decodePin } from '../../state/pin-codec.ts'
import { decideOnCompare } from './decide.ts'
import type { IpfsPins, Listings } from './listing.ts'
import { mergePages } from './merge.ts'
import type { Entry, OperationStore, Update } from './operation-store.ts'

export interface ReconcileComponents {
  readonly peerId: PeerIdString
  readonly pinset: PinRecordReader
  readonly listings: Listings
  readonly store: OperationStore
  /** The node has lost its index since the last comparison, so a pin that it lacks is no loss of content. */
  readonly hasLostIndex?: boolean
  readonly now: () => number
  /** Called for each change, before any other write. */
  readonly onUpdate: (update: Update) => void
}

/** Returns the number of queued operations. @throws {IpfsUnavailableError | IpfsRequestError} if the node cannot list its pins */
export async function reconcile(components: ReconcileComponents, signal: AbortSignal): Promise<number> {
  const { pinset, listings, store } = components
  const ipfs = await listings.open(signal)
  try {
    let queued = 0
    for await (const page of mergePages([pinset.pages({ signal }), store.held(signal)])) {
      const rows = page.map(([stored, held]) => ({
        id: (stored ?? held)!.id,
        pin: stored && decodePin(stored.record).pin
      }))
      queued += await settle(components, ipfs, rows)
    }
    return queued
  } finally {
    ipfs.close()
  }
}

async function settle(
  components: ReconcileComponents,
  ipfs: IpfsPins,
  rows: readonly { id: string; pin: Pin | undefined }[]
): Promise<number> {
  const { peerId, pinset, store, now } = components
  return await store.exclusive(async () => {
    const entries = await store.entries(rows.map((row) => row.id))
    // Within `exclusive`: an operation that ends now is still in its entry, and one that has ended is known to the node.
    const states = await ipfs.states(rows.map(({ id, pin }) => ({ id, ...(pin ?? placeholderPin(id)) })))
    const updates: Update[] = []
    for (const [position, { id, pin: listed }] of rows.entries()) {
      const before = entries[position]
      if (before === undefined) continue
      const placeholder = (): Pin => placeholderPin(id)
      const decide = (pin: Pin | undefined): Entry =>
        decideOnCompare(before, pin, states[position] ?? 'unknown', peerId, now(), placeholder, components.hasLostIndex)
      if (decide(listed) === before) continue
      // The listed pin may be outdated, so the decision is repeated with the current one.
      const after = decide(await pinset.get(listed?.cid ?? placeholder().cid))
      if (after !== before) updates.push({ id, before, after })
    }
    await store.write(updates)
    for (const update of updates) components.onUpdate(update)
    return updates.filter(({ before, after }) => after.operation !== undefined && after.operation !== before.operation)
      .length
  })
}

/** A pin of which only the CID is known. */
export function placeholderPin(id: string): Pin {
  return {
    cid: cidFromBytes(Buffer.from(id, 'hex')),
    type: 'pin',
    ...defaultPinOptions,
    replicationFactorMin: -1,
    replicationFactorMax: -1,
    allocations: [],
    maxDepth: -1,
    reference: undefined,
    timestampMs: 0
  }
}
