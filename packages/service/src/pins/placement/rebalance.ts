/**
 * Evens out the disks: moves pins from peers whose IPFS storage is fuller than the average to emptier ones. Called by `api/operations/peers.ts`.
 *
 * Each move is a conditional operation in the log, and the previous holder keeps its copy until the new one is confirmed
 * (`copies-confirmed.ts`). So a rebalance can be interrupted at any time, and a repeated one continues with what the disks hold then.
 *
 * Blocks without a pin would count as used space and be moved for nothing. Therefore garbage is collected at the fuller peers before their
 * storage is measured, and again after their copies are gone.
 */

import { type AbortOptions, pauseOrThrow } from '@quorate/base'
import type { CidString, DiskUse, PeerIdString, Pin, RebalanceProgress } from '@quorate/client/api'
import type { Metric, PinsetReader } from '@quorate/ports'
import { MAX_PIN_SIZES } from '../../cluster/rpc/schemas.ts'

/** A disk is even if it differs from the average by less than this part of its size. */
const TOLERANCE = 0.02
/** Limit of copies that wait for their removal. Beyond it, the moves pause, so that content is not copied to all places at once. */
const MAX_KEPT_COPIES = 1_000
const INTERVAL_MS = 500
/** If no copy was removed for this time, the copies that replace them cannot be made now. */
const STUCK_AFTER_MS = 60_000

export interface RebalanceComponents {
  readonly pins: Pick<PinsetReader, 'list'>
  /** The storage of each peer that is alive and may hold pins, measured now. */
  readonly measure: (options: AbortOptions) => Promise<readonly DiskUse[]>
  /** The sizes of pins at one of their holders; 0 for unknown ones. */
  readonly sizesAt: (
    peer: PeerIdString,
    cids: readonly CidString[],
    options: AbortOptions
  ) => Promise<readonly number[]>
  /** The number of copies that peers still have to remove, because of any change that was committed before. */
  readonly keptCopies: (options: AbortOptions) => Promise<number>
  /** Deletes the blocks that no pin needs. */
  readonly collectGarbage: (peer: PeerIdString, options: AbortOptions) => Promise<void>
  /** Moves a pin if its allocations are still `from`. @returns whether the pin was moved */
  readonly move: (
    cid: CidString,
    from: readonly PeerIdString[],
    to: readonly PeerIdString[],
    options: AbortOptions
  ) => Promise<boolean>
  /** The metrics by which copies are spread over zones, the widest first: `partitionable` ones of the allocator. */
  readonly zones: () => readonly (readonly Metric[])[]
}

/** How many bytes each peer has more than its share (negative: fewer), if all disks were filled to the same part. */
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
 * Returns the peer that takes over a copy of `giver`: the one that lacks most. The copies are afterwards in at least as many zones as before.
 *
 * @returns undefined if the move would not bring the disks closer to the average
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

/** Reports its progress until the disks are even, or nothing more can be moved. */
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
  /** Waits until fewer than `limit` copies have to be removed, or none was removed for a while. */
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

  // Copies of an interrupted rebalance still count as used space.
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
      const taker = chooseTaker(pin, bytes, giver, excess, parts.zones())
      if (taker === undefined) return
      // Counted before the commit, because the next choice depends on it.
      const count = (sign: 1 | -1): void => {
        excess.set(giver, (excess.get(giver) ?? 0) - sign * bytes)
        excess.set(taker, (excess.get(taker) ?? 0) + sign * bytes)
      }
      count(1)
      const moved = await parts.move(pin.cid, pin.allocations, replaced(pin.allocations, giver, taker), options)
      if (!moved) return count(-1)
      movedPins++
      movedBytes += bytes
      given.add(giver)
    })
    await Promise.all(moves)
  }
  /** Goes through all pins once. A pin gives at most one of its copies away in each pass. */
  async function* pass(): AsyncGenerator<RebalanceProgress> {
    const waiting = new Map<PeerIdString, Pin[]>()
    for await (const pin of parts.pins.list(options)) {
      const [giver] = pin.allocations
        .filter((peer) => givers.has(peer))
        .sort((one, other) => excess.get(other)! - excess.get(one)!)
      if (giver === undefined) continue
      const pins = waiting.get(giver) ?? []
      waiting.set(giver, pins)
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
