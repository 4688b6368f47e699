/**
 * Compares the pinset with the pins of the IPFS node and with the CIDs that this peer has pinned for the cluster, and
 * queues the pins and unpins that are missing. `comparisons.ts` runs it at startup, every `pin_recover_interval`, after
 * a snapshot has replaced the state, and when the IPFS node becomes available again.
 *
 * Pins that were made directly on the IPFS node are never removed. Pins that were made for the cluster are removed when
 * they are no longer in the pinset, even if this peer missed the change.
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
  /**
   * True if the IPFS node has lost its index since the last comparison. A missing pin then does not mean that its
   * content was lost.
   */
  readonly hasLostIndex?: boolean
  readonly now: () => number
  /** Called for each update right after it is written, while the store is still locked. */
  readonly onUpdate: (update: Update) => void
}

/**
 * Runs one comparison, and returns the number of operations that it queued.
 *
 * @throws {IpfsUnavailableError | IpfsRequestError} if the IPFS node cannot list its pins
 */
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
    // Query the node only now, with the store locked and the entries read. Each pin then either still has its operation
    // in `entries`, or is already pinned on the node. If the node were queried earlier, a pin that completed in between
    // would show up in neither place, and would appear lost.
    const states = await ipfs.states(rows.map(({ id, pin }) => ({ id, ...(pin ?? placeholderPin(id)) })))
    const updates: Update[] = []
    for (const [position, { id, pin: listed }] of rows.entries()) {
      const before = entries[position]
      if (before === undefined) continue
      const placeholder = (): Pin => placeholderPin(id)
      const decide = (pin: Pin | undefined): Entry =>
        decideOnCompare(before, pin, states[position] ?? 'unknown', peerId, now(), placeholder, components.hasLostIndex)
      if (decide(listed) === before) continue
      // The pin from the list may be out of date, so decide again with the current pin.
      const after = decide(await pinset.get(listed?.cid ?? placeholder().cid))
      if (after !== before) updates.push({ id, before, after })
    }
    await store.write(updates)
    for (const update of updates) components.onUpdate(update)
    return updates.filter(({ before, after }) => after.operation !== undefined && after.operation !== before.operation)
      .length
  })
}

/** Creates a stand-in `Pin` with default options, for a CID whose real pin is unknown. */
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
