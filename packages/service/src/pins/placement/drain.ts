/**
 * Reports the progress while a peer is drained. The leader moves the pins (`repair.ts`), and the peer removes its copies once the other peers have
 * theirs. This file counts what remains, and then lets `hand-over.ts` deal with the content that does not move. It can be interrupted and repeated.
 * Called by `api/operations/peers.ts`.
 */

import { type AbortOptions, pauseOrThrow, Wakeup } from '@quorate/base'
import type { CidString, DrainProgress, GlobalPinInfo, PeerIdString, Pin, TrackerStatus } from '@quorate/client/api'
import type { Members, PinsetReader } from '@quorate/ports'
import { holdersIn, onlyStores } from '../holders.ts'
import { type HandOver, HELD } from './hand-over.ts'

const INTERVAL_MS = 500
/** The pause is this many times as long as the count before it, so that counting many pins takes at most a tenth of the time. */
const PAUSE_PER_COUNT = 9
/** If nothing has changed for this time, the other peers may be unable to hold the remaining pins. */
const STUCK_AFTER_MS = 10_000

/** A peer with one of these does not get the content soon. */
const FAILED: ReadonlySet<TrackerStatus | undefined> = new Set(['pin_error', 'cluster_error'])

export interface DrainComponents {
  readonly members: Members
  readonly pins: Pick<PinsetReader, 'list'>
  /** The number of copies that the peer still has to remove, because of any change that was committed before. */
  readonly keptCopies: (options: AbortOptions) => Promise<number>
  /** All pins with their copies at all peers. */
  readonly statuses: (options: AbortOptions) => AsyncIterable<readonly GlobalPinInfo[]>
  readonly handOver?: Pick<HandOver, 'countRemoved' | 'confirmPins' | 'passRemoved'> | undefined
}

/** Ends when no other peer needs the copies of this one, or can take them. In the second case `stuck` counts those without another copy. */
export async function* watchDrain(
  { members, pins, keptCopies, statuses, handOver }: DrainComponents,
  peer: PeerIdString,
  options: AbortOptions
): AsyncGenerator<DrainProgress> {
  const removed = (await handOver?.countRemoved(options)) ?? 0
  let fewest = Number.POSITIVE_INFINITY
  let fewestAtMs = performance.now()
  for (;;) {
    const beganMs = performance.now()
    const { allocated, everywhere } = await countPins(pins.list(options), peer)
    const kept = await keptCopies(options)
    const left = allocated + kept
    if (left < fewest) {
      fewest = left
      fewestAtMs = performance.now()
    }
    const stopped = performance.now() - fewestAtMs >= STUCK_AFTER_MS
    let needed: Needed = { copying: 0, failed: 0, moved: new Set() }
    // Nothing moves the pins that every peer holds, but the others may still be copying them from this one.
    if (stopped || (left === 0 && everywhere > 0))
      needed = await countNeeded(statuses(options), peer, successorsOf(peer, members))
    const { copying, failed, moved } = needed
    const ended = copying === 0 && (stopped || left + failed === 0)
    const countedMs = performance.now() - beganMs
    const last = { allocated, kept: Math.max(kept, copying + failed), stuck: ended ? failed : 0 }
    if (ended && handOver !== undefined)
      return yield* finish(
        handOver,
        keptCopies,
        last,
        { moved, unchecked: allocated + everywhere + moved.size, removed },
        options
      )
    yield withRemoved(last, removed)
    if (ended) return
    await pauseOrThrow(Math.max(INTERVAL_MS, PAUSE_PER_COUNT * countedMs), options.signal)
  }
}

/** Counts the pins that are allocated to a peer, and those that every peer holds. */
async function countPins(
  pins: AsyncIterable<Pin>,
  peer: PeerIdString
): Promise<{ allocated: number; everywhere: number }> {
  let allocated = 0
  let everywhere = 0
  for await (const { allocations } of pins) {
    if (allocations.includes(peer)) allocated++
    if (allocations.length === 0) everywhere++
  }
  return { allocated, everywhere }
}

function successorsOf(peer: PeerIdString, members: Members): ReadonlySet<PeerIdString> {
  // A member that is drained too may leave before the others have copied its pins.
  // The word of a storing member does not replace the copy of a full one.
  const isStoring = onlyStores(members, peer)
  const others = holdersIn(members).filter(
    ({ id, draining, storing }) => id !== peer && !draining && (isStoring || storing === undefined)
  )
  return new Set(others.map(({ id }) => id))
}

const withRemoved = (progress: DrainProgress, removed: number): DrainProgress =>
  removed === 0 ? progress : { ...progress, kept: progress.kept + removed, removed }

/** Reports the progress of `handOver`. @param last - the result of the moves */
async function* finish(
  handOver: NonNullable<DrainComponents['handOver']>,
  keptCopies: DrainComponents['keptCopies'],
  last: DrainProgress,
  { moved, unchecked, removed }: { moved: ReadonlySet<CidString>; unchecked: number; removed: number },
  options: AbortOptions
): AsyncGenerator<DrainProgress> {
  const abandoned = new AbortController()
  const call = { signal: AbortSignal.any([abandoned.signal, ...(options.signal ? [options.signal] : [])]) }
  let [stuckPins, stuckRemoved, isDone] = [last.stuck, 0, false]
  let leftCopies = last.kept
  const done = new Wakeup()
  const work = async (): Promise<void> => {
    // Pins that are stuck already would be counted twice.
    if (last.stuck === 0) await handOver.confirmPins(moved, (isSafe) => (isSafe ? unchecked-- : stuckPins++), call)
    // This comes last, because a pin may be removed while it moves.
    await handOver.passRemoved((isSafe) => (isSafe ? removed-- : stuckRemoved++), call)
    // The peer may have removed a copy after it was counted. That pin is then not among the moved ones.
    if (leftCopies > 0 && last.stuck === 0) leftCopies = await keptCopies(call)
    if (moved.size === 0 || stuckPins > 0) return
    // The peer removes the copies that have waited for a check at its next attempt.
    for (let untilMs = performance.now() + STUCK_AFTER_MS; leftCopies > 0 && performance.now() < untilMs; ) {
      await pauseOrThrow(INTERVAL_MS, call.signal)
      const count = await keptCopies(call)
      if (count < leftCopies) untilMs = performance.now() + STUCK_AFTER_MS
      leftCopies = count
    }
  }
  const working = work().finally(() => {
    isDone = true
    done.wake()
  })
  working.catch(() => undefined)
  try {
    if (removed > 0) yield withRemoved({ ...last, stuck: 0 }, removed)
    while (!isDone) {
      await done.wait(INTERVAL_MS)
      const kept = Math.max(unchecked, removed > 0 ? 0 : 1)
      if (!isDone) yield withRemoved({ allocated: last.allocated, kept, stuck: 0 }, Math.max(0, removed))
    }
    await working
    const kept = Math.max(leftCopies, stuckPins)
    yield withRemoved({ allocated: last.allocated, kept, stuck: stuckPins + stuckRemoved }, stuckRemoved)
  } finally {
    abandoned.abort()
  }
}

interface Needed {
  readonly copying: number
  readonly failed: number
  /** Pins that other peers have, and whose copies the peer keeps until one of those is checked. */
  readonly moved: ReadonlySet<CidString>
}

/** Counts the copies of a peer that `others` still need: those that they are copying, and those that none of them has or can get. */
async function countNeeded(
  pages: AsyncIterable<readonly GlobalPinInfo[]>,
  peer: PeerIdString,
  others: ReadonlySet<PeerIdString>
): Promise<Needed> {
  const moved = new Set<CidString>()
  let copying = 0
  let failed = 0
  for await (const page of pages) {
    for (const { cid, allocations, peerMap } of page) {
      const own = peerMap[peer]?.status
      const holders = allocations.length === 0 ? [...others] : allocations.filter((id) => others.has(id))
      // A peer that is down may have the only copy.
      if (!HELD.has(own) && !(own === 'cluster_error' && holders.length === 0)) continue
      const statuses = holders.map((id) => peerMap[id]?.status)
      // A peer that does not list the pin has not read the change yet.
      const isCopying = statuses.some((status) => status !== 'pinned' && !FAILED.has(status))
      const isMoved = own !== 'pinned'
      if (statuses.includes('pinned') && !(isMoved && isCopying)) {
        if (isMoved) moved.add(cid)
      } else if (isCopying) copying++
      else failed++
    }
  }
  return { copying, failed, moved }
}
