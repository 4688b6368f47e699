/**
 * Reports the progress of a drain, which moves all content off a peer. Called by `api/operations/peers.ts`.
 *
 * The leader moves the pins (`repair.ts`), and the drained peer removes each copy once the new holders have theirs.
 * This file counts what remains, and then runs `hand-over.ts` for the content that does not move. A drain can safely be
 * interrupted and repeated.
 */

import { type AbortOptions, pauseOrThrow, Wakeup } from '@quorate/base'
import type { CidString, DrainProgress, GlobalPinInfo, PeerIdString, Pin, TrackerStatus } from '@quorate/client/api'
import type { Members, PinsetReader } from '@quorate/ports'
import { lineageOf } from '../../state/pins/marks.ts'
import { holdersIn, onlyStores } from '../holders.ts'
import { type HandOver, HELD } from './hand-over.ts'

const INTERVAL_MS = 500
/**
 * After counting the remaining pins, pause for this multiple of the time that the counting took. Counting a large
 * pinset then uses at most a tenth of the time.
 */
const PAUSE_PER_COUNT = 9
/**
 * If the number of remaining copies has not fallen for this time, the drain checks whether the other peers can take
 * them at all.
 */
const STUCK_AFTER_MS = 10_000

/** Statuses which mean that a peer will not get the content soon. */
const FAILED: ReadonlySet<TrackerStatus | undefined> = new Set(['pin_error', 'cluster_error'])

export interface DrainComponents {
  readonly members: Members
  readonly pins: Pick<PinsetReader, 'list'>
  /**
   * Returns the number of copies that the drained peer still has to remove. It takes into account every change that was
   * committed before the call.
   */
  readonly keptCopies: (options: AbortOptions) => Promise<number>
  /** Lists all pins, each with the status of its copy on every peer. */
  readonly statuses: (options: AbortOptions) => AsyncIterable<readonly GlobalPinInfo[]>
  /** Returns why the drained peer kept one of those copies when they were last counted. */
  readonly whyKept?: () => string | undefined
  readonly handOver?:
    | (Pick<HandOver, 'countRemoved' | 'confirmPins' | 'passRemoved' | 'confirmNewPins'> &
        Partial<Pick<HandOver, 'waitsFor'>>)
    | undefined
  /** @default there are no trees */
  readonly trees?: Pick<HandOver, 'latestRoot' | 'statusOfTree'> | undefined
}

/**
 * Yields the progress of a drain. It ends when the other peers no longer need the copies of `peer`, or when they cannot
 * take the remaining copies. In the second case, `stuck` in the last item is the number of pins that have no other
 * copy.
 */
export async function* watchDrain(
  { members, pins, keptCopies, whyKept, statuses, handOver, trees }: DrainComponents,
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
    let needed: Needed = { copying: 0, failed: 0, moved: new Set(), askedMs: 0 }
    // Pins that are allocated to all peers are never moved, but the other peers may still be copying them from the
    // drained peer.
    if (stopped || (left === 0 && everywhere > 0))
      needed = await countNeeded(statuses(options), peer, successorsOf(peer, members), kept > 0, trees, options)
    const { copying, failed, moved, askedMs } = needed
    const ended = copying === 0 && (stopped || left + failed === 0)
    const countedMs = performance.now() - beganMs - askedMs
    const last = { allocated, kept: Math.max(kept, copying + failed), stuck: ended ? failed : 0 }
    if (ended && handOver !== undefined)
      return yield* finish(
        handOver,
        keptCopies,
        last,
        { moved, unchecked: allocated + everywhere + moved.size, removed },
        options
      )
    const reason = whyKept?.() ?? (copying > 0 ? 'the other peers are still fetching their copies' : undefined)
    yield withRemoved(waiting(last, ended ? undefined : reason), removed)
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
  // Other drained members are excluded, because they may leave before their pins have been copied. A storing member is
  // not trusted, so it can only succeed another storing member.
  const isStoring = onlyStores(members, peer)
  const others = holdersIn(members).filter(
    ({ id, draining, storing }) => id !== peer && !draining && (isStoring || storing === undefined)
  )
  return new Set(others.map(({ id }) => id))
}

const waiting = (progress: DrainProgress, waitsFor: string | undefined): DrainProgress =>
  waitsFor === undefined ? progress : { ...progress, waitsFor }

const withRemoved = (progress: DrainProgress, removed: number): DrainProgress =>
  removed === 0 ? progress : { ...progress, kept: progress.kept + removed, removed }

/**
 * Runs the hand-over, which is the last step of the drain, and yields its progress.
 *
 * @param last - the progress at the time when no more pins were moving
 */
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
    // Skip this step if pins are already stuck, because it would count them a second time.
    if (last.stuck === 0) await handOver.confirmPins(moved, (isSafe) => (isSafe ? unchecked-- : stuckPins++), call)
    // Removed pins are handled afterwards, because a pin may be removed while it is being moved.
    await handOver.passRemoved((isSafe) => (isSafe ? removed-- : stuckRemoved++), call)
    if (stuckPins === 0) await handOver.confirmNewPins((isSafe) => isSafe || stuckPins++, call)
    // Count again. The peer may have removed a copy after it was counted, and that pin is then not in `moved`.
    if (leftCopies > 0 && last.stuck === 0) leftCopies = await keptCopies(call)
    if (moved.size === 0 || stuckPins > 0) return
    // Wait for the peer to remove the copies that were waiting for verification. It does so when it next retries their
    // unpins.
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
      const progress = waiting({ allocated: last.allocated, kept, stuck: 0 }, handOver.waitsFor)
      if (!isDone) yield withRemoved(progress, Math.max(0, removed))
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
  /**
   * Pins that have moved and are pinned on another peer. The drained peer keeps its copy until one of the new copies is
   * verified. A tree of files is given by its lineage.
   */
  readonly moved: ReadonlySet<CidString>
  /** How long the count has waited for answers about trees. That is no work, so it does not lengthen the pause. */
  readonly askedMs: number
}

/**
 * Counts the copies on `peer` that the `others` still need. `copying` is the number of pins that they are still
 * fetching, and `failed` the number of pins that none of them has or can fetch.
 *
 * @param keepsCopies - whether `peer` has copies left to remove. These may be old versions of trees, which have no pin
 */
async function countNeeded(
  pages: AsyncIterable<readonly GlobalPinInfo[]>,
  peer: PeerIdString,
  others: ReadonlySet<PeerIdString>,
  keepsCopies: boolean,
  trees: DrainComponents['trees'],
  options: AbortOptions
): Promise<Needed> {
  const moved = new Set<CidString>()
  let copying = 0
  let failed = 0
  let askedMs = 0
  async function timed<T>(asking: Promise<T> | undefined): Promise<T | undefined> {
    const sinceMs = performance.now()
    const answer = await asking
    askedMs += performance.now() - sinceMs
    return answer
  }
  for await (const page of pages) {
    for (const { cid, allocations: listed, metadata, peerMap } of page) {
      const [lineage, status] = [lineageOf({ metadata }), peerMap[peer]?.status]
      // A peer reports `unpinned` for a root that has been replaced since it was listed.
      const isAway = status === 'remote' || status === 'unpinned' || status === undefined
      const own = lineage !== undefined && keepsCopies && isAway ? 'unpin_queued' : status
      // An older version of a tree may name former holders, and the present holders may never have had it.
      const latest = lineage === undefined ? undefined : await timed(trees?.latestRoot({ cid, metadata }, options))
      const allocations = latest?.allocations ?? listed
      // A private pin for every peer is `remote` on the members that may not have it.
      const all = () => [...others].filter((id) => peerMap[id]?.status !== 'remote')
      const holders = allocations.length === 0 ? all() : allocations.filter((id) => others.has(id))
      // If the drained peer is down, its status is unknown, but it may have the only copy.
      if (!HELD.has(own) && !(own === 'cluster_error' && holders.length === 0)) continue
      const statuses = holders.map((id) => peerMap[id]?.status)
      for (const [at, id] of latest === undefined ? [] : holders.entries())
        if (latest!.cid !== cid || (statuses[at] !== 'pinned' && !FAILED.has(statuses[at])))
          statuses[at] = await timed(trees!.statusOfTree(id, lineage!, latest!, options))
      // A holder with no status for the pin has not applied the change yet, so it is treated as still copying.
      const isCopying = statuses.some((status) => status !== 'pinned' && !FAILED.has(status))
      const isMoved = own !== 'pinned'
      if (statuses.includes('pinned') && !(isMoved && isCopying)) {
        if (isMoved) moved.add(lineage ?? cid)
      } else if (isCopying) copying++
      else failed++
    }
  }
  return { copying, failed, moved, askedMs }
}
