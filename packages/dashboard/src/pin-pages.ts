/** Reads the list of pins page by page. */

import { signal as signalOf } from '@preact/signals'
import {
  defaultPinSearch,
  type GlobalPinInfo,
  type Pin,
  type PinInfoShort,
  PinNotFoundError,
  type PinPage,
  type PinSearch,
  parseCid,
  pinSearchQuery,
  resemblesTreePin,
  routes,
  type SizeGap,
  shareOf,
  type TrackerStatus
} from '@quorate/client'
import { client } from './api.ts'

/** The filters of the pin list, keyed by their name in the dashboard's URL. */
export const pinFilters: Readonly<
  Record<string, { readonly label: string; readonly statuses: readonly TrackerStatus[] }>
> = {
  '': { label: 'Content', statuses: [] },
  pending: { label: 'Pending', statuses: ['pinning', 'pin_queued'] },
  // `pinning` is included because a failed copy has that status while the peer retries it.
  failed: { label: 'Failed', statuses: ['pin_error', 'unexpectedly_unpinned', 'pinning'] },
  removing: { label: 'Removing', statuses: ['unpinning', 'unpin_queued', 'unpin_error'] },
  largest: { label: 'Largest', statuses: [] },
  internal: { label: 'Internal', statuses: [] }
}

/** Whether a pin exists only to keep a tree, a share, or a piece of an upload. */
export const isInternal = (pin: Pin): boolean =>
  pin.type === 'shard-pin' || resemblesTreePin(pin) || 'car-part-of' in pin.metadata || shareOf(pin) !== undefined

const LARGEST_PINS = 100

/** The peers whose pins may be missing from the list of the largest pins, each with the reason. */
export const sizeGaps = signalOf<readonly SizeGap[]>([])

/** Yields the matching pins, one page at a time. `search` is either a CID or a part of a pin's name. */
export async function* readPins(
  { search, filter, order = '' }: { readonly search: string; readonly filter: string; readonly order?: string },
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
    const found = [...pins, ...reported].map(({ pin }) => pin).filter(({ name }) => name.toLowerCase().includes(part))
    const sign = order === 'newest' ? -1 : Number(order === 'oldest')
    yield found.sort((a, b) => sign * (a.timestampMs - b.timestampMs))
    return
  }
  const statuses = pinFilters[filter]?.statuses ?? []
  const query = { name: search, statuses: statuses.length === 0 ? undefined : new Set(statuses) }
  let after: string | undefined
  let afterMs = 0
  do {
    const { pins, next }: PinPage = await (order === ''
      ? client.searchPins({ ...query, after }, { signal })
      : searchByDate({ ...query, after }, order, afterMs, signal))
    afterMs = pins.at(-1)?.timestampMs ?? 0
    // The filters for problems show internal pins too.
    const listed = pins.filter((pin) => statuses.length > 0 || isInternal(pin) === (filter === 'internal'))
    const found = filter === 'failed' ? await withErrors(listed, signal) : listed
    // Skip an empty page if more pages follow.
    if (found.length > 0 || next === undefined) yield found
    after = next
  } while (after !== undefined)
}

/** Reads a page from the dashboard's own route, which sorts all matching pins. It reads them all for each page. */
function searchByDate(search: Partial<PinSearch>, order: string, afterMs: number, signal: AbortSignal) {
  const write = (query: PinSearch) =>
    new URLSearchParams([...pinSearchQuery.write(query), ['order', order], ['after-ms', String(afterMs)]])
  const route = { ...routes.search, path: '/ui/pins', query: { ...pinSearchQuery, write } }
  return client.call(route, { query: { ...defaultPinSearch, ...search, limit: 500 }, signal })
}

async function withErrors(pins: readonly Pin[], signal: AbortSignal): Promise<readonly Pin[]> {
  const statuses = await readStatuses(
    pins.map(({ cid }) => cid),
    signal
  )
  return pins.filter(({ cid }) => failuresOf(statuses.get(cid)).length > 0)
}

export type Copy = PinInfoShort & { readonly peer: string }

/** Returns the copies of a pin, including those that are not complete yet. Peers that need no copy are left out. */
export const copiesOf = (pin: GlobalPinInfo | undefined): readonly Copy[] =>
  Object.entries(pin?.peerMap ?? {})
    .map(([peer, copy]) => ({ ...copy, peer }))
    .filter(({ status }) => !['remote', 'unpinned', 'sharded'].includes(status))

/**
 * Returns the failed copies of a pin. A copy on a peer that does not respond is not included, because its status is
 * unknown.
 */
export const failuresOf = (pin: GlobalPinInfo | undefined): readonly Copy[] =>
  copiesOf(pin).filter(({ status, error }) => error !== '' && status !== 'cluster_error')

/** Maximum number of CIDs in one request. The CIDs are sent in the URL, whose length is limited. */
export const CIDS_PER_REQUEST = 40

/** Loads the status of the given pins' copies, keyed by CID. */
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
