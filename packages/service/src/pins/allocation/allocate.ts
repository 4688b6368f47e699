/**
 * Chooses the peers that hold a pin (step 4 of `docs/design/architecture.md`), from what `candidates.ts` knows about the members.
 *
 * The rules are those of IPFS Cluster (`cluster_config.go`, `allocate.go`), except where its code and manual disagree or its choice is random:
 * - New peers are added up to the maximum, even if the current ones satisfy the minimum.
 * - If a pin has too many holders, the best ones stay.
 * - A holder with a full disk remains a holder.
 * - Peers that the user names are chosen in the order of the user.
 * - An unreachable holder keeps its allocation until another peer can replace it.
 * - Members that only store may lie about their disks, so they never get all copies (`chooseWithStoring`).
 */

import { NotEnoughAllocationsError, type PeerIdString } from '@quorate/client/api'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { balancedOrder, type Candidate, compareNumbers } from './balanced-order.ts'

/** Limit of peers in an error message. */
const MAX_NAMED_PEERS = 20

export interface AllocationInput {
  /** Both are -1 for every peer. Otherwise `1 <= min <= max`. */
  readonly replicationFactorMin: number
  readonly replicationFactorMax: number
  /** Metric names, most important first. */
  readonly allocateBy: readonly string[]
  readonly candidates: readonly Candidate[]
  /** The current holders of the pin. */
  readonly current: readonly PeerIdString[]
  /** The peers that the user prefers, in order. Unavailable ones are skipped. */
  readonly userAllocations: readonly PeerIdString[]
  /** Peers that must not hold the pin. */
  readonly excluded?: ReadonlySet<PeerIdString> | undefined
  /** The minimum of the pin, for a caller that lowers `replicationFactorMin` to get whatever is available. */
  readonly wantedMin?: number | undefined
}

export type AllocationResult =
  /** Empty if every peer holds the pin. */
  | { readonly ok: true; readonly allocations: readonly PeerIdString[] }
  | {
      readonly ok: false
      /** Minimum number of peers to add to the reachable holders. */
      readonly needed: number
      readonly wanted: number
      readonly available: number
      /** Why each remaining member cannot be chosen. */
      readonly reasons: ReadonlyMap<PeerIdString, string>
    }

/** Chooses the holders of a pin. Only the order of `allocateBy` and `userAllocations` matters, not that of `candidates` and `current`. */
export function chooseAllocations(input: AllocationInput): AllocationResult {
  const { replicationFactorMin: min, replicationFactorMax: max, excluded, userAllocations } = input
  if (min < 0 && max < 0) return { ok: true, allocations: [] }
  const allowed = excluded === undefined ? input.candidates : input.candidates.filter(({ peer }) => !excluded.has(peer))
  const holders = named(allowed, input.current)
  const here = holders.filter(({ isComplete, isHeard }) => isComplete || isHeard)
  if (allowed.some(({ storing }) => storing !== undefined)) return chooseWithStoring(input, allowed, holders, here)
  if (here.length >= max) {
    const best = here.length === max ? here : ranked(here, userAllocations).slice(0, max)
    return { ok: true, allocations: idsOf(best) }
  }

  const [needed, wanted] = [min - here.length, max - here.length]
  const complete = allowed.filter((candidate) => candidate.isComplete && !holders.includes(candidate))
  const alive = complete.filter(({ isAlive }) => isAlive)
  // A peer that is disconnected for a moment is only chosen if there are not enough others.
  const available = alive.length >= wanted ? alive : complete
  if (available.length < needed) {
    const reasons = whyNot(input, new Set([...here, ...available]))
    return { ok: false, needed, wanted, available: available.length, reasons }
  }
  const away = holders.filter((holder) => !here.includes(holder))
  const added = spread(ranked(available, userAllocations), here, wanted)
  return { ok: true, allocations: idsOf([...here, ...added, ...away].slice(0, max)) }
}

const isFullMember = ({ storing }: Candidate): boolean => storing === undefined
const isCounted = ({ storing }: Candidate): boolean => storing !== 'uncounted'

/**
 * Fills the places in three steps: the first with a full member, those up to the minimum with members whose copies count, and the rest with any. Each
 * step keeps the current holders before it adds others.
 *
 * @param here - the reachable holders
 */
function chooseWithStoring(
  input: AllocationInput,
  allowed: readonly Candidate[],
  holders: readonly Candidate[],
  here: readonly Candidate[]
): AllocationResult {
  const { replicationFactorMin: min, replicationFactorMax: max, wantedMin = min, userAllocations } = input
  const chosen: Candidate[] = []
  const rankedHere = ranked(here, userAllocations)
  const kept = [...rankedHere.filter(isFullMember), ...rankedHere.filter((holder) => !isFullMember(holder))]
  const complete = allowed.filter((candidate) => candidate.isComplete && !holders.includes(candidate))
  const fill = (count: number, isFit: (candidate: Candidate) => boolean): void => {
    const isOpen = (candidate: Candidate): boolean => isFit(candidate) && !chosen.includes(candidate)
    chosen.push(...kept.filter(isOpen).slice(0, Math.max(0, count - chosen.length)))
    const wanted = count - chosen.length
    if (wanted <= 0) return
    const open = complete.filter(isOpen)
    const alive = open.filter(({ isAlive }) => isAlive)
    chosen.push(...spread(ranked(alive.length >= wanted ? alive : open, userAllocations), chosen, wanted))
  }
  const preferred = named([...here, ...complete], userAllocations).filter(isCounted)
  // The user may choose only storing members.
  if (preferred.length < max || preferred.some(isFullMember)) fill(1, isFullMember)
  fill(wantedMin, isCounted)
  if (chosen.length < min) {
    const present = here.filter(isCounted).length
    const reasons = whyNot(input, new Set(chosen))
    return { ok: false, needed: min - present, wanted: max - present, available: chosen.length - present, reasons }
  }
  // The missing places of the minimum stay free for holders that may return.
  fill(max - Math.max(0, wantedMin - chosen.length), () => true)
  const away = holders.filter((holder) => !here.includes(holder))
  const waitedFor = [...away.filter(isCounted), ...away.filter((holder) => !isCounted(holder))]
  return { ok: true, allocations: idsOf([...chosen, ...waitedFor].slice(0, max)) }
}

/** Why each of the others cannot get the pin. */
function whyNot(
  { candidates, allocateBy, excluded }: AllocationInput,
  usable: ReadonlySet<Candidate>
): ReadonlyMap<PeerIdString, string> {
  const others = candidates.filter((candidate) => !usable.has(candidate)).sort(byPeer)
  return new Map(
    others.map(({ peer, metrics, isFull, storing }) => {
      if (storing === 'uncounted') return [peer, 'it only stores, and its copies do not count towards the minimum']
      const missing = allocateBy.filter((_name, position) => metrics[position] === undefined)
      const reason =
        isFull && missing.includes('freespace')
          ? 'its IPFS node has no free space'
          : `it has no valid metric of ${missing.join(', ') || 'ping'}`
      return [peer, excluded?.has(peer) === true ? 'it is excluded' : reason]
    })
  )
}

const byPeer = (a: Candidate, b: Candidate): number => (a.peer < b.peer ? -1 : 1)

/** The candidates with these IDs, in the same order, each once. */
const named = (candidates: readonly Candidate[], ids: readonly PeerIdString[]): readonly Candidate[] =>
  [...new Set(ids)].flatMap((id) => candidates.find(({ peer }) => peer === id) ?? [])

const idsOf = (candidates: readonly Candidate[]): PeerIdString[] => candidates.map(({ peer }) => peer)

/** Sorts from best to worst: first the peers that the user names. */
function ranked(candidates: readonly Candidate[], userAllocations: readonly PeerIdString[]): readonly Candidate[] {
  const preferred = named(candidates, userAllocations)
  const others = preferred.length === 0 ? candidates : candidates.filter((one) => !preferred.includes(one))
  // A holder with a full disk has no valid metric for the ranking, so it comes last.
  const incomplete = others.filter(({ isComplete }) => !isComplete).sort(byPeer)
  const complete = incomplete.length === 0 ? others : others.filter(({ isComplete }) => isComplete)
  return [...preferred, ...balancedOrder(complete), ...incomplete]
}

/**
 * Takes `count` of the ranked peers so that all copies, including those of `holders`, are spread over the values of each tag. Two copies share a
 * zone only if every zone has one.
 */
function spread(ranking: readonly Candidate[], holders: readonly Candidate[], count: number): readonly Candidate[] {
  if (ranking.every(({ zone }) => zone === ranking[0]!.zone)) return ranking.slice(0, count)
  const zones = Map.groupBy(ranking, ({ zone }) => zone)
  const rank = new Map(ranking.map((candidate, position) => [candidate, position]))
  const taken: Candidate[] = []
  while (taken.length < count && zones.size > 0) {
    const copies = [...holders, ...taken]
    // Within a zone, the order of the ranking counts.
    const [best] = [...zones]
      .map(([zone, [candidate]]) => ({ zone, candidate: candidate!, near: neighbours(candidate!, copies) }))
      .sort((a, b) => compareNumbers(a.near, b.near) || rank.get(a.candidate)! - rank.get(b.candidate)!)
    taken.push(best!.candidate)
    const left = zones.get(best!.zone)!.slice(1)
    if (left.length === 0) zones.delete(best!.zone)
    else zones.set(best!.zone, left)
  }
  return taken
}

/** The number of copies in the same region as the candidate, then in the same zone of that region, and so on. */
function neighbours({ metrics }: Candidate, copies: readonly Candidate[]): readonly number[] {
  let near = copies
  return metrics.flatMap((metric, position) => {
    if (metric?.partitionable !== true) return []
    near = near.filter((copy) => copy.metrics[position]?.value === metric.value)
    return [near.length]
  })
}

/**
 * Returns the chosen peers.
 * @throws {NotEnoughAllocationsError} with the counts, and the reason for each skipped peer
 */
export function allocate(input: AllocationInput): readonly PeerIdString[] {
  const result = chooseAllocations(input)
  if (result.ok) return result.allocations
  // Starts like the message of IPFS Cluster, because callers may match on it.
  const counts = `Needed at least: ${result.needed}. Wanted at most: ${result.wanted}. Available candidates: ${result.available}.`
  const reasons = [...result.reasons]
    .slice(0, MAX_NAMED_PEERS)
    .map(([peer, reason]) => `${nameOfPeer(peer)}: ${reason}`)
  if (result.reasons.size > MAX_NAMED_PEERS) reasons.push(`and ${result.reasons.size - MAX_NAMED_PEERS} more`)
  const passedOver =
    reasons.length === 0
      ? `Peers that can get new pins: ${input.candidates.length}.`
      : `Passed over: ${reasons.join('; ')}.`
  throw new NotEnoughAllocationsError(`not enough peers to allocate CID. ${counts} ${passedOver}`)
}
