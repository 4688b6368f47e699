/**
 * Lists pins by date for the dashboard. The pinset has no index of dates, so each page reads all pins that match the
 * search, and keeps only those that come next in the order.
 */

import { threadTurns } from '@quorate/base'
import type { Pin, PinPage, PinSearch } from '@quorate/client/api'
import type { PinsApi } from '@quorate/ports'
import { approximateBytes } from '../../state/pins/recent-list.ts'

/** Approximate maximum size of the pins in one page, so that many concurrent requests need little memory. */
const PAGE_BYTES = 256 * 1024

export interface DateSearch extends PinSearch {
  readonly isNewestFirst: boolean
  /** The date of the pin `after`, which is the last pin of the previous page. */
  readonly afterMs: number
}

type Position = Pick<Pin, 'cid' | 'timestampMs'>

/** Returns one page of the matching pins, ordered by date. Pins with the same date are ordered by CID. */
export async function pinsByDate(
  pins: Pick<PinsApi, 'searchPins'>,
  { isNewestFirst, afterMs, ...search }: DateSearch,
  signal: AbortSignal
): Promise<PinPage> {
  const compare = (a: Position, b: Position): number =>
    (isNewestFirst ? -1 : 1) * (a.timestampMs - b.timestampMs) || Number(a.cid > b.cid) - Number(a.cid < b.cid)
  const start = search.after === undefined ? undefined : { cid: search.after, timestampMs: afterMs }
  let kept: readonly Pin[] = []
  /** The last pin that fits on the page. It is set once a later pin had to be dropped. */
  let end: Pin | undefined
  const isOnPage = (pin: Pin): boolean =>
    (start === undefined || compare(pin, start) > 0) && (end === undefined || compare(pin, end) < 0)
  for await (const page of threadTurns.pace(allPages(pins, search, signal))) {
    const found = page.filter(isOnPage)
    if (found.length === 0) continue
    const sorted = [...kept, ...found].sort(compare)
    let [count, bytes] = [0, 0]
    while (count < Math.min(sorted.length, search.limit) && bytes < PAGE_BYTES)
      bytes += approximateBytes(sorted[count++]!)
    kept = sorted.slice(0, count)
    if (count < sorted.length) end = kept.at(-1)
  }
  return { pins: kept, next: end?.cid }
}

async function* allPages(
  pins: Pick<PinsApi, 'searchPins'>,
  search: PinSearch,
  signal: AbortSignal
): AsyncGenerator<readonly Pin[]> {
  let after: PinSearch['after']
  do {
    signal.throwIfAborted()
    const page = await pins.searchPins({ ...search, limit: 1000, after }, { signal })
    yield page.pins
    after = page.next
  } while (after !== undefined)
}
