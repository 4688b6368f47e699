/**
 * Chooses the peers that hold a pin (step 4 of "The life of a pin" in `docs/design/architecture.md`). `candidates.ts`
 * supplies the information about the members.
 *
 * The algorithm follows IPFS Cluster (`cluster_config.go`, `allocate.go`). In some cases, the code and the manual of
 * IPFS Cluster disagree, or its choice is random. This file decides those cases as follows:
 * - Peers are added up to the maximum replication factor, even if the current holders satisfy the minimum.
 * - If a pin has too many holders, the best-ranked holders are kept.
 * - A holder with a full disk remains a holder.
 * - Peers that the user names are chosen in the order in which the user lists them.
 * - An unreachable holder keeps its allocation until another peer can replace it.
 *
 * Storing members could lie about their disks. At least one copy of a pin therefore goes to a member that is not a
 * storing member, unless the user asks otherwise (`chooseWithStoring`).
 */

import { type NoPrivate, NotEnoughAllocationsError, type PeerIdString } from '@quorate/client/api'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { PRIVATE_REMEDY, WHY_NO_PRIVATE } from '../holders.ts'
import { balancedOrder, type Candidate, compareNumbers } from './balanced-order.ts'

/** Maximum number of peers that an error message lists. */
const MAX_NAMED_PEERS = 20

export interface AllocationInput {
  /** The minimum and the maximum are both -1 if every peer should hold the pin. Otherwise `1 <= min <= max`. */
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
  /** For a private pin, the members that must not get a new copy. They do not count towards the minimum. */
  readonly barred?: ReadonlyMap<PeerIdString, NoPrivate> | undefined
  /**
   * The minimum replication factor that the pin really has. Some calls pass a lower `replicationFactorMin`, so that the
   * allocation succeeds with however many peers are available. Those calls must set this field.
   */
  readonly wantedMin?: number | undefined
}

export type AllocationResult =
  /** On success, `allocations` is empty if every peer should hold the pin. */
  | { readonly ok: true; readonly allocations: readonly PeerIdString[] }
  | {
      readonly ok: false
      /** How many peers are needed in addition to the reachable holders to reach the minimum. */
      readonly needed: number
      readonly wanted: number
      readonly available: number
      /** Why each remaining member cannot be chosen. */
      readonly reasons: ReadonlyMap<PeerIdString, string>
    }

/**
 * Chooses the holders of a pin. The result depends on the order of `allocateBy` and `userAllocations`, but not on the
 * order of `candidates` and `current`.
 */
export function chooseAllocations(input: AllocationInput): AllocationResult {
  const { barred, excluded = new Set(), current, replicationFactorMax: max } = input
  if (barred === undefined || barred.size === 0 || max < 0) return chooseAllowed(input)
  const result = chooseAllowed({ ...input, excluded: new Set([...excluded, ...barred.keys()]) })
  if (!result.ok) return result
  // A barred holder keeps its copy as long as no other peer can replace it.
  const unreplaced = current.filter((peer) => barred.has(peer) && !excluded.has(peer))
  return { ok: true, allocations: [...result.allocations, ...unreplaced].slice(0, max) }
}

function chooseAllowed(input: AllocationInput): AllocationResult {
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
  // Peers that have valid metrics but are disconnected at the moment are considered only if there are not enough
  // connected peers.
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
 * Chooses the holders in a cluster that has storing members. It works in three steps, each of which prefers current
 * holders to new ones:
 *
 * 1. The first copy goes to a full member, which is a member that is not a storing member.
 * 2. Further copies, up to the minimum replication factor, go to full members or to those storing members whose copies
 *    count towards that minimum.
 * 3. The remaining copies go to any members.
 *
 * @param here - the current holders that are reachable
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
  // The first copy normally goes to a full member, meaning a member that is not a storing member. The exception is a
  // user who has named enough peers for all copies, and has named only storing members.
  if (preferred.length < max || preferred.some(isFullMember)) fill(1, isFullMember)
  fill(wantedMin, isCounted)
  if (chosen.length < min) {
    const present = here.filter(isCounted).length
    const reasons = whyNot(input, new Set(chosen))
    return { ok: false, needed: min - present, wanted: max - present, available: chosen.length - present, reasons }
  }
  // Add peers of any kind, up to the maximum. If the peers chosen so far are fewer than the pin's real minimum, leave
  // one allocation free for each missing peer. Unreachable holders get those allocations, because they may return.
  fill(max - Math.max(0, wantedMin - chosen.length), () => true)
  const away = holders.filter((holder) => !here.includes(holder))
  const waitedFor = [...away.filter(isCounted), ...away.filter((holder) => !isCounted(holder))]
  return { ok: true, allocations: idsOf([...chosen, ...waitedFor].slice(0, max)) }
}

/** Explains, for each candidate that is not in `usable`, why it cannot hold the pin. */
function whyNot(
  { candidates, allocateBy, excluded, barred }: AllocationInput,
  usable: ReadonlySet<Candidate>
): ReadonlyMap<PeerIdString, string> {
  const others = candidates.filter((candidate) => !usable.has(candidate)).sort(byPeer)
  return new Map(
    others.map(({ peer, metrics, isFull, storing }) => {
      if (barred?.has(peer) === true) return [peer, WHY_NO_PRIVATE[barred.get(peer)!]]
      if (storing === 'uncounted')
        return [peer, 'it is a storing member, whose copies do not count towards the minimum']
      const missing = allocateBy.filter((_name, position) => metrics[position] === undefined)
      const reason =
        isFull && missing.includes('freespace')
          ? 'its IPFS node has no free space'
          : `it may be down, because it has no current metric for ${missing.join(', ') || 'ping'}`
      return [peer, excluded?.has(peer) === true ? 'it is excluded' : reason]
    })
  )
}

const byPeer = (a: Candidate, b: Candidate): number => (a.peer < b.peer ? -1 : 1)

/** Returns the candidates with these IDs, in the order of `ids` and without duplicates. */
const named = (candidates: readonly Candidate[], ids: readonly PeerIdString[]): readonly Candidate[] =>
  [...new Set(ids)].flatMap((id) => candidates.find(({ peer }) => peer === id) ?? [])

const idsOf = (candidates: readonly Candidate[]): PeerIdString[] => candidates.map(({ peer }) => peer)

/** Sorts candidates from best to worst. The peers that the user has named come first. */
function ranked(candidates: readonly Candidate[], userAllocations: readonly PeerIdString[]): readonly Candidate[] {
  const preferred = named(candidates, userAllocations)
  const others = preferred.length === 0 ? candidates : candidates.filter((one) => !preferred.includes(one))
  // A holder with a full disk has no valid metric for the ranking, so it comes last.
  const incomplete = others.filter(({ isComplete }) => !isComplete).sort(byPeer)
  const complete = incomplete.length === 0 ? others : others.filter(({ isComplete }) => isComplete)
  return [...preferred, ...balancedOrder(complete), ...incomplete]
}

/**
 * Picks `count` peers from the ranking so that all copies, including the copies on `holders`, are spread over the
 * zones. A zone is a group of peers that have the same tags, such as the same region and rack. Two copies share a zone
 * only if every zone already has a copy.
 */
function spread(ranking: readonly Candidate[], holders: readonly Candidate[], count: number): readonly Candidate[] {
  if (ranking.every(({ zone }) => zone === ranking[0]!.zone)) return ranking.slice(0, count)
  const zones = Map.groupBy(ranking, ({ zone }) => zone)
  const rank = new Map(ranking.map((candidate, position) => [candidate, position]))
  const taken: Candidate[] = []
  while (taken.length < count && zones.size > 0) {
    const copies = [...holders, ...taken]
    // Take the best-ranked candidate of each zone. Among these, pick the candidate whose region, rack or other tag has
    // the fewest copies so far.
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

/**
 * Counts the copies near a candidate, with one number for each tag. With the tags region and rack, `[2, 1]` means that
 * two copies are in the candidate's region, and one of these is in its rack.
 */
function neighbours({ metrics }: Candidate, copies: readonly Candidate[]): readonly number[] {
  let near = copies
  return metrics.flatMap((metric, position) => {
    if (metric?.partitionable !== true) return []
    near = near.filter((copy) => copy.metrics[position]?.value === metric.value)
    return [near.length]
  })
}

/**
 * Like `chooseAllocations`, but throws if there are not enough peers.
 *
 * @throws {NotEnoughAllocationsError} whose message says how many peers were needed and available, and why each other
 *   peer was skipped
 */
export function allocate(input: AllocationInput): readonly PeerIdString[] {
  const result = chooseAllocations(input)
  if (result.ok) return result.allocations
  // The message starts like IPFS Cluster's message, because callers may match on its text.
  const counts = `Needed at least: ${result.needed}. Wanted at most: ${result.wanted}. Available candidates: ${result.available}.`
  const reasons = [...result.reasons]
    .slice(0, MAX_NAMED_PEERS)
    .map(([peer, reason]) => `${nameOfPeer(peer)}: ${reason}`)
  if (result.reasons.size > MAX_NAMED_PEERS) reasons.push(`and ${result.reasons.size - MAX_NAMED_PEERS} more`)
  const passedOver =
    reasons.length === 0
      ? `Peers that can get new pins: ${input.candidates.length}.`
      : `Passed over: ${reasons.join('; ')}.`
  const full = input.candidates.filter(({ peer, isFull }) => isFull && result.reasons.has(peer))
  const Failure = result.available + full.length >= result.needed ? NoRoomError : NotEnoughAllocationsError
  const remedy = result.reasons.keys().some((peer) => input.barred?.has(peer))
    ? ` The content is private. ${PRIVATE_REMEDY}`
    : ''
  throw new Failure(`not enough peers to allocate CID. ${counts} ${passedOver}${remedy}`)
}

/** There would be enough peers if the full ones had room. Uploads report it as `disk-full`. */
export class NoRoomError extends NotEnoughAllocationsError {}
