/**
 * Sorts peers for allocation like the balanced allocator of IPFS Cluster (`allocator/balanced/balanced.go`). Pure
 * functions, called by `allocate.ts`.
 *
 * The first metric divides the peers into buckets. For a *partitionable* metric, such as a region tag, peers with the
 * same value share a bucket. For any other metric, such as free space, each peer gets a bucket of its own. The buckets
 * are sorted by the total weight of their peers' metrics, highest first. The next metric then divides each bucket in
 * the same way. Among buckets of equal weight, the one whose peers have had the fewest turns comes first.
 *
 * Finally, peers are taken from the buckets in turn, so that all regions, and all zones within a region, are used
 * evenly.
 */

import type { PeerIdString, StoringCopies } from '@quorate/client/api'
import type { Metric } from '@quorate/ports'

/** A member that could be chosen to hold a pin. */
export interface Candidate {
  readonly peer: PeerIdString
  /**
   * The member's metrics, in the order of `allocateBy`. An element is undefined if that metric is missing or not valid.
   */
  readonly metrics: readonly (Metric | undefined)[]
  /** Whether the member has a valid value for every metric. */
  readonly isComplete: boolean
  /**
   * Whether the member's IPFS node has no space for another block. Its `freespace` metric is then treated as missing.
   */
  readonly isFull: boolean
  /** A key that is equal for peers that have the same value for every tag. */
  readonly zone: string
  /** Whether the member has sent a `ping` metric that has not expired yet. */
  readonly isHeard: boolean
  /**
   * Whether the member is currently reachable. Its metrics cannot show this, because they stay valid for a while after
   * a peer has failed.
   */
  readonly isAlive: boolean
  /**
   * For a storing member, whether its copies count towards the minimum replication factor of a pin. Undefined for any
   * other member.
   */
  readonly storing?: StoringCopies | undefined
  /** Decides between members whose weights are all equal. The lowest comes first. @default 0 */
  readonly turn?: number
}

/**
 * Sorts the candidates from best to worst. The order of the input does not affect the result.
 *
 * @param candidates - distinct candidates, each of which has all metrics
 * @param level - index of the first metric to sort by
 */
export function balancedOrder(candidates: readonly Candidate[], level = 0): readonly Candidate[] {
  const [first] = candidates
  if (first === undefined || candidates.length === 1) return candidates
  if (level === first.metrics.length)
    return [...candidates].sort((a, b) => (a.turn ?? 0) - (b.turn ?? 0) || compareText(a.peer, b.peer))
  const buckets = bucketsOf(candidates, level)
  if (buckets.length === 1) return balancedOrder(candidates, level + 1)
  // This runs for every pin, so the sort keys are computed once instead of in the comparator.
  const weighed = buckets.map((peers) => ({
    peers,
    weights: weightsOf(peers, level),
    turn: peers.reduce((sum, { turn = 0 }) => sum + turn, 0),
    value: peers[0]!.metrics[level]?.value ?? '',
    firstPeer: peers.length === 1 ? peers[0]!.peer : peers.map(({ peer }) => peer).sort()[0]!
  }))
  weighed.sort(
    (a, b) =>
      // More weight comes first.
      compareNumbers(b.weights, a.weights) ||
      a.turn - b.turn ||
      // Breaks ties, so that the result does not depend on the order of the input.
      compareText(a.value, b.value) ||
      compareText(a.firstPeer, b.firstPeer)
  )
  return inTurn(weighed.map(({ peers }) => balancedOrder(peers, level + 1)))
}

/**
 * Groups the candidates by the metric at index `level`. If the metric is partitionable, as a tag is, candidates with
 * the same value share a bucket. Otherwise each candidate gets a bucket of its own.
 */
function bucketsOf(candidates: readonly Candidate[], level: number): readonly (readonly Candidate[])[] {
  const buckets = Map.groupBy(candidates, (candidate) => {
    const metric = candidate.metrics[level]
    return metric?.partitionable === true ? metric.value : candidate
  })
  return [...buckets.values()]
}

/**
 * Adds up the weights that the peers of one bucket report in their metrics. Returns one sum for each metric, starting
 * with the metric at index `level`.
 */
function weightsOf(peers: readonly Candidate[], level: number): readonly number[] {
  const weights: number[] = []
  for (let at = level; at < peers[0]!.metrics.length; at++) {
    let sum = 0
    for (const { metrics } of peers) {
      const weight = metrics[at]?.weight ?? 0
      // Metrics come from other peers, so their weights may be invalid.
      if (Number.isFinite(weight)) sum += weight
    }
    weights.push(sum)
  }
  return weights
}

/** Compares two lists of numbers lexicographically. A number that is missing from `b` is treated as 0. */
export function compareNumbers(a: readonly number[], b: readonly number[]): number {
  const differs = a.findIndex((number, position) => number !== (b[position] ?? 0))
  return differs < 0 ? 0 : a[differs]! - (b[differs] ?? 0)
}

/**
 * Computes `Candidate.zone`, a key that is equal for peers with the same tags. It joins the values of the partitionable
 * metrics, which are the metrics that divide peers into groups.
 */
export const zoneOf = (metrics: Candidate['metrics']): string =>
  metrics.map((metric) => (metric?.partitionable === true ? `=${metric.value}` : '')).join('\0')

/** Interleaves the lists: it takes the first element of each list, then the second of each, and so on. */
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
