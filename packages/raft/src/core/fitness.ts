/**
 * Moves leadership to the fittest node. Health and priority are preferences: they delay a campaign (`campaign-delay.ts`) and never prevent one.
 *
 * An unfit leader hands over to the best voter that is well. A leader that has been stable for a while hands over to a voter of higher priority.
 * After each attempt it waits longer before the next, so that leadership does not move back and forth while the health of nodes changes. A hand-over
 * refuses proposals for a moment, so it must be worth it.
 *
 * The driver judges health (`../driver/health.ts`). Health and priority travel in every answer to AppendEntries. `leading.ts` calls this on each
 * tick, and `transfer.ts` asks for the best successor. hashicorp/raft #503, #612, #614 and #666 show what happens without these rules.
 */

import { adapts, MEMORY_MS, timeoutMs } from './pace.ts'
import type { Progress } from './progress.ts'
import { hasCommittedInTerm } from './reads.ts'
import type { CoreState, Leading } from './state.ts'
import type { Health } from './types.ts'

/** A higher rank is better. */
const HEALTH_RANK: Readonly<Record<Health, number>> = { unfit: 0, degraded: 1, good: 2 }

/**
 * A leader must have been unfit, and have led, for this many election timeouts before it hands over. By then its peers have reported whether they
 * have the same problem.
 */
const UNFIT_STAY_TIMEOUTS = 2

/** After this many undisturbed election timeouts, a leader hands over to a voter of higher priority. */
export const SETTLED_TIMEOUTS = 10

/**
 * The wait after an attempt, in election timeouts on top of the above. Proposals are refused during an attempt, and it may fail. The wait doubles
 * with each further attempt, up to about a minute. So attempts cost less than a two-hundredth of the time, and still happen if the blocker
 * disappears.
 */
const RETRY_TIMEOUTS = 8
const MAX_RETRY_DOUBLINGS = 4

/** The longest time between two attempts, in election timeouts. */
export const LONGEST_RETRY_TIMEOUTS = RETRY_TIMEOUTS * 2 ** MAX_RETRY_DOUBLINGS + SETTLED_TIMEOUTS

/** The driver changed its judgement of this node. The time of its next campaign changes with it (`campaignMs` in `state.ts`). */
export function onHealth(s: CoreState, health: Health): void {
  if (health === s.health) return
  s.health = health
  s.healthSinceMs = s.nowMs
}

/** A slow disk looks healthy in every pause between writes, so the leader remembers that a peer was unfit. */
export function notePeerHealth(s: CoreState, peer: Progress, health: Health): void {
  peer.health = health
  if (health === 'unfit' && adapts(s.options)) peer.doubtedUntilMs = s.nowMs + MEMORY_MS
}

/**
 * Ranks a peer as successor; higher values are better, compared from left to right. The first two say whether it could win an election: it was heard
 * lately, and has everything that is committed. The others say whether it should.
 */
function merits(s: CoreState, peer: Progress): readonly number[] {
  const heard = peer.contactAtMs >= s.nowMs - timeoutMs(s)
  const complete = peer.matchIndex >= s.log.commitIndex
  return [Number(heard), Number(complete), HEALTH_RANK[peer.health], peer.priority, peer.matchIndex]
}

function isBetter(a: readonly number[], b: readonly number[]): boolean {
  const at = a.findIndex((value, i) => value !== b[i])
  return at >= 0 && a[at]! > b[at]!
}

/** The best voter to transfer leadership to. Never one that reports itself unfit. */
export function bestSuccessor(
  s: CoreState,
  leading: Leading,
  isWanted: (peer: Progress) => boolean = () => true
): Progress | undefined {
  let best: Progress | undefined
  let bestMerits: readonly number[] = []
  for (const peer of leading.peers.values()) {
    if (!s.log.config.config.voters.includes(peer.id) || !isWanted(peer)) continue
    if (peer.health === 'unfit') continue
    const own = merits(s, peer)
    if (best !== undefined && !isBetter(own, bestMerits)) continue
    best = peer
    bestMerits = own
  }
  return best
}

/**
 * The voter to which this leader should hand over now, because the leader is unfit or has a lower priority; undefined if there is none, or not yet.
 * Called by each tick.
 *
 * The successor must be clearly better: it must have reported good health recently. What makes a leader unfit often affects all nodes on a machine.
 * A hand-over from one affected node to another would only cost writes.
 */
export function betterLeader(s: CoreState, leading: Leading): Progress | undefined {
  if (s.transfer !== undefined || !hasCommittedInTerm(s, leading)) return undefined
  const [{ priority }, electionTimeoutMs] = [s.options, timeoutMs(s)]
  const unfit = s.health === 'unfit'
  const settledMs = s.nowMs - (unfit ? Math.max(leading.settledFromMs, s.healthSinceMs) : leading.settledFromMs)
  if (settledMs < (unfit ? UNFIT_STAY_TIMEOUTS : SETTLED_TIMEOUTS) * electionTimeoutMs) return undefined
  const ready = (peer: Progress): boolean =>
    isClearlyWell(peer) &&
    s.nowMs >= peer.doubtedUntilMs &&
    peer.state === 'replicate' &&
    peer.matchIndex >= s.log.commitIndex &&
    s.nowMs - peer.contactAtMs < electionTimeoutMs / 2
  if (unfit) return bestSuccessor(s, leading, ready)
  return bestSuccessor(s, leading, (peer) => ready(peer) && peer.priority > priority)
}

/** Whether a leader may hand over to this peer without a request. */
export function isClearlyWell(peer: Progress): boolean {
  return peer.health === 'good'
}

/** Notes that a hand-over without a request begins, so that the next one waits if this one fails. */
export function noteHandOver(s: CoreState, leading: Leading): void {
  const doublings = Math.min(leading.handOvers++, MAX_RETRY_DOUBLINGS)
  leading.settledFromMs = s.nowMs + RETRY_TIMEOUTS * 2 ** doublings * s.options.electionTimeoutMs
}
