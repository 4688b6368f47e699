/**
 * Evens out disk usage by moving pins from peers that are fuller than the average to emptier peers. Called by
 * `api/operations/peers.ts`.
 *
 * Each move is a conditional command in the log, and the previous holder keeps its copy until the new copy is confirmed
 * (`copies-confirmed.ts`). A rebalance can therefore be interrupted at any time. The next rebalance starts from the
 * disk usage that it finds.
 *
 * Unpinned blocks would inflate a peer's used space and cause needless moves. Garbage collection therefore runs on the
 * fuller peers before the moves are planned, and again after their copies have been removed.
 */

import { type AbortOptions, pauseOrThrow } from '@quorate/base'
import type { CidString, DiskUse, PeerIdString, Pin, RebalanceProgress } from '@quorate/client/api'
import type { Metric, PinsetReader } from '@quorate/ports'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { MAX_PIN_SIZES } from '../../cluster/rpc/schemas.ts'
import { isOuterLineage, LINEAGE, likelyLineageOf, lineageOf } from '../../state/pins/marks.ts'

/**
 * A disk is considered balanced if its usage exceeds the average by no more than this fraction of its size. With an
 * average of 50 %, that means up to 52 % full.
 */
const TOLERANCE = 0.02
/**
 * Moves pause while this many old copies are still waiting to be removed, so that not all content is being copied at
 * the same time.
 */
const MAX_KEPT_COPIES = 1_000
const INTERVAL_MS = 500
/**
 * The rebalance stops waiting if no old copy has been removed for this time, because the new copies apparently cannot
 * be made now.
 */
const STUCK_AFTER_MS = 60_000

export interface RebalanceComponents {
  readonly pins: Pick<PinsetReader, 'list'>
  /** Returns the pin of the current root of the tree that `pin` is a version of. @default there are no trees */
  readonly latestRoot?: (pin: Pin, options: AbortOptions) => Promise<Pin | undefined>
  /** Measures the disk usage of each peer that is alive and may hold pins. */
  readonly measure: (options: AbortOptions) => Promise<readonly DiskUse[]>
  /** Asks a holder for the sizes of these pins, in bytes. An unknown size is 0. */
  readonly sizesAt: (
    peer: PeerIdString,
    cids: readonly CidString[],
    options: AbortOptions
  ) => Promise<readonly number[]>
  /**
   * Returns the number of copies that peers still have to remove. It takes into account every change that was committed
   * before the call.
   */
  readonly keptCopies: (options: AbortOptions) => Promise<number>
  /** Whether a peer may get a copy of a pin. @default every peer may */
  readonly mayHold?: (peer: PeerIdString, pin: Pin) => boolean
  /** Runs garbage collection on a peer. */
  readonly collectGarbage: (peer: PeerIdString, options: AbortOptions) => Promise<void>
  /**
   * Changes the allocations of a pin to `to`, provided that they are still `from`.
   *
   * @returns whether the pin was moved
   */
  readonly move: RaftConsensus['reallocate']
  /**
   * Returns the metrics that define the zones over which copies are spread, widest first (for example region, then
   * rack). They are the allocator's `partitionable` metrics.
   */
  readonly zones: () => readonly (readonly Metric[])[]
}

/**
 * Returns for each peer how many bytes it stores beyond its fair share, which is negative if it stores less. With fair
 * shares, all disks are equally full. For example, if the cluster is 50 % full, a 100 GB disk with 70 GB in use has an
 * excess of 20 GB.
 */
export function excessOf(disks: readonly DiskUse[]): Map<PeerIdString, number> {
  const used = disks.reduce((sum, disk) => sum + disk.usedBytes, 0)
  const total = disks.reduce((sum, disk) => sum + disk.totalBytes, 0)
  const fill = total === 0 ? 0 : used / total
  return new Map(disks.map((disk) => [disk.peer, disk.usedBytes - fill * disk.totalBytes]))
}

/** The peers whose disks are fuller than the average by more than the tolerance. */
export function fullerPeers(disks: readonly DiskUse[]): readonly PeerIdString[] {
  const excess = excessOf(disks)
  return disks
    .filter(({ peer, totalBytes }) => (excess.get(peer) ?? 0) > TOLERANCE * totalBytes)
    .map(({ peer }) => peer)
}

/**
 * Chooses the peer to which `giver`'s copy of a pin should move. It picks the peer that is furthest below its fair
 * share, among the peers that keep the copies in at least as many zones as before.
 *
 * @returns undefined if no move would bring the disks closer to the average
 */
export function chooseTaker(
  pin: Pick<Pin, 'allocations'>,
  bytes: number,
  giver: PeerIdString,
  excess: ReadonlyMap<PeerIdString, number>,
  zones: readonly (readonly Metric[])[]
): PeerIdString | undefined {
  if (bytes <= 0 || (excess.get(giver) ?? 0) < bytes / 2) return undefined
  const zoneCounts = (holders: readonly PeerIdString[]): readonly number[] =>
    zones.map(
      (metrics) => new Set(holders.map((peer) => metrics.find((metric) => metric.peer === peer)?.value ?? '')).size
    )
  const before = zoneCounts(pin.allocations)
  return [...excess]
    .filter(([peer, own]) => -own >= bytes / 2 && !pin.allocations.includes(peer))
    .sort(([, a], [, b]) => a - b)
    .map(([peer]) => peer)
    .find((peer) => zoneCounts(replaced(pin.allocations, giver, peer)).every((count, at) => count >= before[at]!))
}

const replaced = (holders: readonly PeerIdString[], from: PeerIdString, to: PeerIdString): readonly PeerIdString[] =>
  holders.map((peer) => (peer === from ? to : peer))

/** How often the move of a tree is tried, because its root may change before the move is committed. */
const TREE_ATTEMPTS = 8

/** Moves a pin to other holders. A tree is moved in its current version, together with its removed files. */
async function move(
  parts: RebalanceComponents,
  pin: Pin,
  to: readonly PeerIdString[],
  options: AbortOptions
): Promise<boolean> {
  const lineage = lineageOf(pin)
  for (let attempt = 1; ; attempt++) {
    const latest = await parts.latestRoot?.(pin, options)
    const isMoved = await parts.move((latest ?? pin).cid, pin.allocations, to, options)
    if (latest === undefined || (!isMoved && attempt === TREE_ATTEMPTS)) return isMoved
    if (!isMoved) continue
    const metadata = { [LINEAGE]: lineage!.replace('files', 'outer') }
    const outer = await parts.latestRoot!({ ...pin, metadata }, options)
    if (outer !== undefined && outer.cid !== latest.cid) await parts.move(outer.cid, pin.allocations, to, options)
    return true
  }
}

/** Runs a rebalance and yields its progress. It ends when the disks are balanced or nothing more can be moved. */
export async function* rebalance(parts: RebalanceComponents, options: AbortOptions): AsyncGenerator<RebalanceProgress> {
  let movedPins = 0
  let movedBytes = 0
  let disks: readonly DiskUse[] = await parts.measure(options)
  const progress = (step: RebalanceProgress['step'], keptCopies = 0): RebalanceProgress => ({
    step,
    movedPins,
    movedBytes,
    keptCopies,
    disks
  })
  /**
   * Waits until fewer than `limit` copies remain to be removed, or until none has been removed for `STUCK_AFTER_MS`.
   */
  async function* untilRemoved(limit: number): AsyncGenerator<RebalanceProgress> {
    let fewest = Number.POSITIVE_INFINITY
    let fewestAtMs = performance.now()
    for (;;) {
      const kept = await parts.keptCopies(options)
      if (kept < limit) return
      if (kept < fewest) {
        fewest = kept
        fewestAtMs = performance.now()
        yield progress('confirming', kept)
      } else if (performance.now() - fewestAtMs >= STUCK_AFTER_MS) return
      await pauseOrThrow(INTERVAL_MS, options.signal)
    }
  }
  async function* withoutGarbage(peers: readonly PeerIdString[]): AsyncGenerator<RebalanceProgress> {
    if (peers.length === 0) return
    yield progress('collecting')
    for (const peer of peers) await parts.collectGarbage(peer, options)
    disks = await parts.measure(options)
  }

  // Wait for the old copies from an interrupted rebalance to be removed, because they still use space.
  if (fullerPeers(disks).length > 0) yield* untilRemoved(1)
  yield* withoutGarbage(fullerPeers(disks))

  const excess = excessOf(disks)
  const givers = new Set(fullerPeers(disks))
  const given = new Set<PeerIdString>()
  const moveSome = async (giver: PeerIdString, pins: readonly Pin[]): Promise<void> => {
    const cids = pins.map(({ cid }) => cid)
    const sizes = await parts.sizesAt(giver, cids, options)
    const moves = pins.map(async (pin, at) => {
      const bytes = sizes[at] ?? 0
      const open = new Map([...excess].filter(([peer]) => peer === giver || parts.mayHold?.(peer, pin) !== false))
      const taker = chooseTaker(pin, bytes, giver, open, parts.zones())
      if (taker === undefined) return
      // Update the excess before the move is committed, because the choice for the next pin depends on it.
      const count = (sign: 1 | -1): void => {
        excess.set(giver, (excess.get(giver) ?? 0) - sign * bytes)
        excess.set(taker, (excess.get(taker) ?? 0) + sign * bytes)
      }
      count(1)
      const moved = await move(parts, pin, replaced(pin.allocations, giver, taker), options)
      if (!moved) return count(-1)
      movedPins++
      movedBytes += bytes
      given.add(giver)
    })
    await Promise.all(moves)
  }
  /** Makes one pass over all pins. At most one copy of each pin is moved in a pass. */
  async function* pass(): AsyncGenerator<RebalanceProgress> {
    const waiting = new Map<PeerIdString, Pin[]>()
    const trees = new Set<string>()
    for await (const pin of parts.pins.list(options)) {
      const [giver] = pin.allocations
        .filter((peer) => givers.has(peer))
        .sort((one, other) => excess.get(other)! - excess.get(one)!)
      // A tree is moved once, by its root, although it may have several pins.
      const lineage = likelyLineageOf(pin)
      if (giver === undefined || isOuterLineage(lineage) || (lineage !== undefined && trees.has(lineage))) continue
      if (lineage !== undefined) trees.add(lineage)
      const pins = waiting.getOrInsertComputed(giver, () => [])
      pins.push(pin)
      if (pins.length < MAX_PIN_SIZES) continue
      waiting.delete(giver)
      await moveSome(giver, pins)
      if (excess.get(giver)! <= 0) givers.delete(giver)
      if (givers.size === 0) return
      yield progress('moving')
      yield* untilRemoved(MAX_KEPT_COPIES)
    }
    for (const [giver, pins] of waiting) await moveSome(giver, pins)
  }
  for (let before = -1; givers.size > 0 && movedPins > before; ) {
    before = movedPins
    yield* pass()
    for (const { peer, totalBytes } of disks) if (excess.get(peer)! <= TOLERANCE * totalBytes) givers.delete(peer)
  }
  if (movedPins > 0) yield* untilRemoved(1)
  yield* withoutGarbage([...given])
  yield progress('done', await parts.keptCopies(options))
}
