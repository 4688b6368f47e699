/**
 * Reports the progress while a peer is drained. The leader moves the pins (`repair.ts`), and the peer removes its copies once the other peers have
 * theirs. This file only counts what remains, so it can be interrupted and repeated. Called by `api/peers.ts`.
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { AbortOptions } from '@quorate/base'
import type { DrainProgress, GlobalPinInfo, PeerIdString, TrackerStatus } from '@quorate/client/api'
import type { Members, PinsetReader } from '../../ports.ts'
import { holdersIn } from '../upload/copies.ts'

const INTERVAL_MS = 500
/** The pause is this many times as long as the count before it, so that counting many pins takes at most a tenth of the time. */
const PAUSE_PER_COUNT = 9
/** If nothing has changed for this time, the other peers may be unable to hold the remaining pins. */
const STUCK_AFTER_MS = 10_000

/** A peer with one of these has the content. */
const HELD: ReadonlySet<TrackerStatus | undefined> = new Set(['pinned', 'unpin_queued', 'unpinning', 'unpin_error'])
/** A peer with one of these does not get the content soon. */
const FAILED: ReadonlySet<TrackerStatus | undefined> = new Set(['pin_error', 'cluster_error'])

export interface DrainComponents {
  readonly members: Members
  readonly pins: Pick<PinsetReader, 'list'>
  /** The number of copies that the peer still has to remove, because of any change that was committed before. */
  readonly keptCopies: (options: AbortOptions) => Promise<number>
  /** All pins with their copies at all peers. */
  readonly statuses: (options: AbortOptions) => AsyncIterable<readonly GlobalPinInfo[]>
}

/** Ends when no other peer needs the copies of this one, or can take them. In the second case `stuck` counts those without another copy. */
export async function* watchDrain(
  { members, pins, keptCopies, statuses }: DrainComponents,
  peer: PeerIdString,
  options: AbortOptions
): AsyncGenerator<DrainProgress> {
  let fewest = Number.POSITIVE_INFINITY
  let fewestAtMs = performance.now()
  for (;;) {
    const beganMs = performance.now()
    let allocated = 0
    let everywhere = 0
    for await (const { allocations } of pins.list(options)) {
      if (allocations.includes(peer)) allocated++
      if (allocations.length === 0) everywhere++
    }
    const kept = await keptCopies(options)
    const left = allocated + kept
    if (left < fewest) {
      fewest = left
      fewestAtMs = performance.now()
    }
    const stopped = performance.now() - fewestAtMs >= STUCK_AFTER_MS
    let needed = { copying: 0, failed: 0 }
    // Nothing moves the pins that every peer holds, but the others may still be copying them from this one.
    if (stopped || (left === 0 && everywhere > 0)) {
      // A member that is drained too may leave before the others have copied its pins.
      // The word of a storing member does not replace the copy of a full one.
      const isStoring = members.list().some(({ id, storing }) => id === peer && storing !== undefined)
      const others = holdersIn(members).filter(
        ({ id, draining, storing }) => id !== peer && !draining && (isStoring || storing === undefined)
      )
      needed = await countNeeded(statuses(options), peer, new Set(others.map(({ id }) => id)))
    }
    const { copying, failed } = needed
    const ended = copying === 0 && (stopped || left + failed === 0)
    const countedMs = performance.now() - beganMs
    yield { allocated, kept: Math.max(kept, copying + failed), stuck: ended ? failed : 0 }
    if (ended) return
    await delay(Math.max(INTERVAL_MS, PAUSE_PER_COUNT * countedMs), undefined, options)
  }
}

/** Counts the copies of a peer that `others` still need: those that they are copying, and those that none of them has or can get. */
async function countNeeded(
  pages: AsyncIterable<readonly GlobalPinInfo[]>,
  peer: PeerIdString,
  others: ReadonlySet<PeerIdString>
): Promise<{ copying: number; failed: number }> {
  let copying = 0
  let failed = 0
  for await (const page of pages) {
    for (const { allocations, peerMap } of page) {
      const own = peerMap[peer]?.status
      const holders = allocations.length === 0 ? [...others] : allocations.filter((id) => others.has(id))
      // A peer that is down may have the only copy.
      if (!HELD.has(own) && !(own === 'cluster_error' && holders.length === 0)) continue
      const statuses = holders.map((id) => peerMap[id]?.status)
      // A peer that does not list the pin has not read the change yet.
      const isCopying = statuses.some((status) => status !== 'pinned' && !FAILED.has(status))
      const isMoved = own !== 'pinned'
      if (statuses.includes('pinned') && !(isMoved && isCopying)) continue
      if (isCopying) copying++
      else failed++
    }
  }
  return { copying, failed }
}
