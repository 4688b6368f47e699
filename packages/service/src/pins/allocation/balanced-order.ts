/**
 * Sorts peers for allocation like the balanced allocator of IPFS Cluster (`allocator/balanced/balanced.go`). Pure functions, called by
 * `allocate.ts`.
 *
 * The first metric divides the peers into buckets. If it is partitionable, such as a tag, peers with the same value share a bucket. Otherwise
 * each peer has its own. Buckets with more weight come first, and the next metric divides each bucket again. Peers are then taken from the
 * buckets in turn, so that all regions, and all zones within a region, are used evenly.
 */

import type { PeerIdString, StoringCopies } from '@quorate/client/api'
import type { Metric } from '@quorate/ports'

/** A member that may hold a pin. */
export interface Candidate {
  readonly peer: PeerIdString
  /** Its valid metrics, in the order of `allocateBy`. */
  readonly metrics: readonly (Metric | undefined)[]
  /** Whether it has all of them. */
  readonly isComplete: boolean
  /** Whether its IPFS node has no space for another block. Its free space is then not a valid metric. */
  readonly isFull: boolean
  /** The same text for peers that share the values of all tags. */
  readonly zone: string
  /** Whether it has sent a `ping` metric that is still valid. */
  readonly isHeard: boolean
  /** Whether it answers now. A metric stays valid for a while after its peer has failed. */
  readonly isAlive: boolean
  /** See `Member`. */
  readonly storing?: StoringCopies | undefined
}

/**
 * Returns the candidates from best to worst. The order of the input does not matter.
 * @param candidates - without duplicates; each has all metrics
 * @param level - the first metric that counts
 */
export function balancedOrder(candidates: readonly Candidate[], level = 0): readonly Candidate[] {
  const [first] = candidates
  if (first === undefined || candidates.length === 1) return candidates
  if (level === first.metrics.length) return [...candidates].sort((a, b) => compareText(a.peer, b.peer))
  const buckets = bucketsOf(candidates, level)
  if (buckets.length === 1) return balancedOrder(candidates, level + 1)
  // Each pin comes here, so the texts and sums are made before sorting.
  const weighed = buckets.map((peers) => ({
    peers,
    weights: weightsOf(peers, level),
    value: peers[0]!.metrics[level]?.value ?? '',
    firstPeer: peers.length === 1 ? peers[0]!.peer : peers.map(({ peer }) => peer).sort()[0]!
  }))
  weighed.sort(
    (a, b) =>
      // More weight comes first.
      compareNumbers(b.weights, a.weights) ||
      // Breaks ties, so that the result does not depend on the order of the input.
      compareText(a.value, b.value) ||
      compareText(a.firstPeer, b.firstPeer)
  )
  return inTurn(weighed.map(({ peers }) => balancedOrder(peers, level + 1)))
}

/** Candidates with the same value of a partitionable metric share a bucket. Every other candidate has its own. */
function bucketsOf(candidates: readonly Candidate[], level: number): readonly (readonly Candidate[])[] {
  const buckets = Map.groupBy(candidates, (candidate) => {
    const metric = candidate.metrics[level]
    return metric?.partitionable === true ? metric.value : candidate
  })
  return [...buckets.values()]
}

/** The total weight of a bucket by this metric and by the next ones. */
function weightsOf(peers: readonly Candidate[], level: number): readonly number[] {
  const weights: number[] = []
  for (let at = level; at < peers[0]!.metrics.length; at++) {
    let sum = 0
    for (const { metrics } of peers) {
      const weight = metrics[at]?.weight ?? 0
      // Metrics come from other peers.
      if (Number.isFinite(weight)) sum += weight
    }
    weights.push(sum)
  }
  return weights
}

/** Compares two lists by the first numbers that differ. A number that the shorter list lacks counts as 0. */
export function compareNumbers(a: readonly number[], b: readonly number[]): number {
  const differs = a.findIndex((number, position) => number !== (b[position] ?? 0))
  return differs < 0 ? 0 : a[differs]! - (b[differs] ?? 0)
}

export const zoneOf = (metrics: Candidate['metrics']): string =>
  metrics.map((metric) => (metric?.partitionable === true ? `=${metric.value}` : '')).join('\0')

/** The first of each list, then the second of each, and so on. */
function inTurn(lists: readonly (readonly Candidate[])[]): readonly Candidate[] {
  const taken: Candidate[] = []
  for (let round = 0, before = -1; taken.length > before; round++) {
    before = taken.length
    for (const list of lists) if (round < list.length) taken.push(list[round]!)
  }
  return taken
}

function compareText(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}
