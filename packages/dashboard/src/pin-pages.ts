/** Reads the list of pins page by page, in the order of the peer. */

import { signal as signalOf } from '@preact/signals'
import {
  type GlobalPinInfo,
  type Pin,
  type PinInfoShort,
  PinNotFoundError,
  parseCid,
  type SizeGap,
  type TrackerStatus
} from '@quorate/client'
import { client } from './api.ts'

/** The filters of the page by their name in its address. */
export const pinFilters: Readonly<
  Record<string, { readonly label: string; readonly statuses: readonly TrackerStatus[] }>
> = {
  '': { label: 'All', statuses: [] },
  pending: { label: 'Pending', statuses: ['pinning', 'pin_queued'] },
  // A copy that has failed is being pinned while the peer tries again.
  failed: { label: 'Failed', statuses: ['pin_error', 'unexpectedly_unpinned', 'pinning'] },
  removing: { label: 'Removing', statuses: ['unpinning', 'unpin_queued', 'unpin_error'] },
  largest: { label: 'Largest', statuses: [] }
}

const LARGEST_PINS = 100

/** Why the list of the largest pins may lack some. */
export const sizeGaps = signalOf<readonly SizeGap[]>([])

/** Yields the pins that match, a page at a time. `search` is a part of the name, or a CID. */
export async function* readPins(
  { search, filter }: { readonly search: string; readonly filter: string },
  signal: AbortSignal
): AsyncGenerator<readonly Pin[]> {
  const cid = cidOf(search)
  if (cid !== undefined) {
    const found = await client.allocation(cid, { signal }).catch((error: unknown) => {
      if (error instanceof PinNotFoundError) return undefined
      throw error
    })
    yield found === undefined ? [] : [found.pin]
    return
  }
  if (filter === 'largest') {
    const { pins, reported, gaps } = await client.sizes.largest(LARGEST_PINS, { signal })
    sizeGaps.value = gaps
    const part = search.toLowerCase()
    yield [...pins, ...reported].map(({ pin }) => pin).filter(({ name }) => name.toLowerCase().includes(part))
    return
  }
  const statuses = pinFilters[filter]?.statuses ?? []
  const query = { name: search, statuses: statuses.length === 0 ? undefined : new Set(statuses) }
  let after: string | undefined
  do {
    const { pins, next } = await client.searchPins({ ...query, after }, { signal })
    const found = filter === 'failed' ? await withErrors(pins, signal) : pins
    // A page may be empty although others follow.
    if (found.length > 0 || next === undefined) yield found
    after = next
  } while (after !== undefined)
}

async function withErrors(pins: readonly Pin[], signal: AbortSignal): Promise<readonly Pin[]> {
  const statuses = await readStatuses(
    pins.map(({ cid }) => cid),
    signal
  )
  return pins.filter(({ cid }) => failuresOf(statuses.get(cid)).length > 0)
}

export type Copy = PinInfoShort & { readonly peer: string }

/** The copies of a pin, also those that are still missing, without the peers that need none. */
export const copiesOf = (pin: GlobalPinInfo | undefined): readonly Copy[] =>
  Object.entries(pin?.peerMap ?? {})
    .map(([peer, copy]) => ({ ...copy, peer }))
    .filter(({ status }) => !['remote', 'unpinned', 'sharded'].includes(status))

/** The copies that failed. Nothing is known about those of a peer that does not answer. */
export const failuresOf = (pin: GlobalPinInfo | undefined): readonly Copy[] =>
  copiesOf(pin).filter(({ status, error }) => error !== '' && status !== 'cluster_error')

/** A request line has a limit. */
export const CIDS_PER_REQUEST = 40

/** Reads the copies of some pins. */
export async function readStatuses(
  cids: readonly string[],
  signal: AbortSignal
): Promise<ReadonlyMap<string, GlobalPinInfo>> {
  const found = new Map<string, GlobalPinInfo>()
  for (let at = 0; at < cids.length; at += CIDS_PER_REQUEST) {
    const some = cids.slice(at, at + CIDS_PER_REQUEST)
    for await (const pin of client.statusAll({ cids: some, signal })) found.set(pin.cid, pin)
  }
  return found
}

function cidOf(text: string): string | undefined {
  try {
    return parseCid(text)
  } catch {
    return undefined
  }
}
