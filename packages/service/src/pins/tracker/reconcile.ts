/**
 * Compares the pinset with the pins of the IPFS node and with the CIDs that this peer has pinned for the cluster, and
 * queues the pins and unpins that are missing. `comparisons.ts` decides when it runs, and whether it compares all pins
 * or only a slice of them.
 *
 * Pins that were made directly on the IPFS node are never removed. Pins that were made for the cluster are removed when
 * they are no longer in the pinset, even if this peer missed the change.
 */

import { defaultPinOptions, type Pin } from '@quorate/client/api'
import { lineageOf } from '../../state/pins/marks.ts'
import { cidFromBytes, decodePin, readPinHead } from '../../state/pins/pin-codec.ts'
import { concerns, decideOnCompare, hasOtherPrivacy } from './decide.ts'
import type { LastVersions } from './last-versions.ts'
import type { IpfsPins } from './listing.ts'
import { mergePages } from './merge.ts'
import type { Entry, Update } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { selfOf } from './parts.ts'
import type { Runner } from './runner.ts'

export interface ReconcileComponents
  extends TrackerParts<'peerId' | 'pinset' | 'listings' | 'store' | 'clock' | 'connector'> {
  /**
   * True if the IPFS node has lost its index since the last comparison. A missing pin then does not mean that its
   * content was lost.
   */
  readonly hasLostIndex: boolean
  readonly runner: Pick<Runner, 'changed'>
  readonly versions: Pick<LastVersions, 'found'>
}

/** A part of the pins, in the order of their IDs. */
export interface Slice {
  /** The slice begins after this ID, or at the first pin if it is undefined. */
  readonly after: string | undefined
  /** The slice ends with the page in which it exceeds this number of held CIDs. */
  readonly heldCount: number
}

interface Reconciled {
  /** The number of operations that the comparison has queued. */
  queued: number
  /** How many of these operations replace a pin that the IPFS node has lost. */
  lost: number
  /** The number of public pins that the node has not made public yet, apart from those that have failed. */
  unpublished: number
  /** The ID at which a slice has ended. Undefined if the comparison has reached the end of the pinset. */
  last: string | undefined
}

/**
 * Runs one comparison, of a slice or else of all pins.
 *
 * @throws {IpfsUnavailableError | IpfsRequestError} if the IPFS node cannot list its pins
 */
export async function reconcile(
  components: ReconcileComponents,
  signal: AbortSignal,
  slice?: Slice
): Promise<Reconciled> {
  const { peerId, pinset, listings, store } = components
  const peer = Buffer.from(peerId)
  const after = slice?.after
  using ipfs = await (slice === undefined ? listings.open(signal) : listings.openPartial(signal))
  const result: Reconciled = { queued: 0, lost: 0, unpublished: 0, last: undefined }
  let heldLeft = slice?.heldCount ?? Number.POSITIVE_INFINITY
  for await (const page of mergePages([pinset.pages({ signal, after }), store.held(signal, after)])) {
    // There is nothing to compare for a pin that this peer neither holds nor should hold.
    const rows = page
      .filter(([stored, held]) => held !== undefined || readPinHead(stored!.record, peer).isHeld)
      .map(([stored, held]) => ({ id: (stored ?? held)!.id, pin: stored && decodePin(stored.record).pin }))
    if (rows.length === 0) continue
    const queued = await settle(components, ipfs, rows, result, signal)
    result.queued += queued.length
    result.lost += queued.filter(({ after }) => after.operation?.phase === 'error').length
    heldLeft -= page.filter(([, held]) => held !== undefined).length
    if (heldLeft < 0) return { ...result, last: rows.at(-1)!.id }
  }
  return result
}

/** Compares one page of pins, and returns the updates that have queued an operation. */
async function settle(
  components: ReconcileComponents,
  ipfs: IpfsPins,
  rows: readonly { id: string; pin: Pin | undefined }[],
  counts: Pick<Reconciled, 'unpublished'>,
  signal: AbortSignal
): Promise<readonly Update[]> {
  const { pinset, store, runner, clock, connector, hasLostIndex } = components
  const self = selfOf(components)
  const asked = rows.map(({ id, pin }) => {
    const { cid, mode } = pin ?? placeholderPin(id)
    return { id, cid, mode }
  })
  await ipfs.prepare?.(asked)
  const versions: Pin[] = []
  const queued = await store.exclusive(async () => {
    const entries = await store.entries(rows.map((row) => row.id))
    // Query the node only now, with the store locked and the entries read. Each pin then either still has its operation
    // in `entries`, or is already pinned on the node. If the node were queried earlier, a pin that completed in between
    // would show up in neither place, and would appear lost.
    const cids = asked.map(({ cid }) => cid)
    const [states, arePublic] = await Promise.all([
      ipfs.states(asked),
      connector.embedded?.privacy?.arePublic(cids, { signal })
    ])
    const updates: Update[] = []
    for (const [position, { id, pin: listed }] of rows.entries()) {
      const before = entries[position]
      if (before === undefined) continue
      if (listed && states[position] === 'recursive' && lineageOf(listed) !== undefined) versions.push(listed)
      const placeholder = (): Pin => placeholderPin(id)
      const [state, isPublic] = [states[position] ?? 'unknown', arePublic?.[position]]
      const isWithheld = isPublic === false && listed && concerns(listed, self) && hasOtherPrivacy(listed, state, false)
      if (isWithheld && before.operation?.phase !== 'error') counts.unpublished++
      const decide = (pin: Pin | undefined): Entry =>
        decideOnCompare(before, pin, state, self, clock.now(), placeholder, hasLostIndex, isPublic)
      if (decide(listed) === before) continue
      // The pin from the list may be out of date, so decide again with the current pin.
      const after = decide(await pinset.get(listed?.cid ?? placeholder().cid))
      if (after !== before) updates.push({ id, before, after })
    }
    await store.write(updates)
    for (const update of updates) runner.changed(update)
    return updates.filter(({ before, after }) => after.operation !== undefined && after.operation !== before.operation)
  })
  // Recording a version takes the store's lock, so it must wait until here.
  for (const pin of versions) await components.versions.found(pin, { signal })
  return queued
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
