/**
 * A leader whose entries reach no majority gives way, and stays back for a growing pause (decision 0016).
 *
 * A link that loses large packets lets votes and heartbeats pass, but not a large entry. Its connection stalls at that entry and is replaced, and the
 * new one works until the entry is sent again. Such a leader may keep its quorum. If it does not, it has the longest log and wins the next election.
 *
 * Time alone cannot tell this from a slow disk or link, so the rule counts losses: the stream broke while entries were under way, or the peer
 * refused what followed them. Slow disks and links lose nothing. Like the rules of `pace.ts`, this one needs the option `longestTimeoutMs`.
 */

import { adapts, silenceMs, timeoutMs } from './pace.ts'
import type { Progress } from './progress.ts'
import { quorumReached } from './quorum.ts'
import type { CoreState, Leading } from './state.ts'

/** One loss may be a restart of the peer, after which its disk is slow. */
const LOSSES_TO_GIVE_WAY = 2
const LONGEST_PAUSE_MS = 600_000
/** The next pause is the shortest again if the last one ended this long ago. */
const FORGET_MS = 3_600_000

/**
 * Notes an answer of a peer that did not raise its `matchIndex`. A loss counts only with such an answer, because a peer that is down proves nothing
 * about this leader's link.
 */
export function noteNoProgress(s: CoreState, peer: Progress, isRefusal: boolean): void {
  if (peer.mayHaveLost || peer.state !== 'replicate') peer.resentAtMs = s.nowMs
  if (peer.mayHaveLost) {
    if (peer.losses++ === 0) peer.firstLossMs = s.nowMs
    peer.mayHaveLost = false
  } else if (!isRefusal && s.nowMs - peer.resentAtMs > silenceMs(s)) {
    // The peer accepts heartbeats that follow the repeated entries. So it has received them, and only its disk is behind.
    peer.losses = 0
  }
}

/** Whether there is no majority without the peers that lack uncommitted entries and have lost them. */
function isBlockedBy(s: CoreState, leading: Leading, hasLost: (peer: Progress) => boolean): boolean {
  const { log } = s
  if (!adapts(s.options) || log.lastIndex <= log.commitIndex) return false
  const isOpen = (id: string): number => {
    const peer = leading.peers.get(id)
    return Number(peer === undefined || peer.matchIndex >= log.lastIndex || !hasLost(peer))
  }
  return quorumReached(log.config.config, isOpen) === 0
}

const mayOthersWin = (s: CoreState): boolean => quorumReached(s.log.config.config, (id) => Number(id !== s.id)) === 1

/** Whether this leader must step down although a quorum answers. */
export function keepsLosingEntries(s: CoreState, leading: Leading): boolean {
  return isBlockedBy(
    s,
    leading,
    (peer) => peer.losses >= LOSSES_TO_GIVE_WAY && s.nowMs - peer.firstLossMs > Math.max(silenceMs(s), timeoutMs(s))
  )
}

/** For a leader that has lost its quorum. It stays back if the peers answered until it sent them the entries that they lacked. */
export function noteLostQuorum(s: CoreState, leading: Leading): void {
  if (isBlockedBy(s, leading, (peer) => peer.losses > 0 || peer.hasJustRefused)) stayBack(s)
  else noteDeposed(s, leading)
}

/**
 * For a leader whose term ends against its will. If its connections stall at the first large entry, the others replace it before it can count a
 * loss, and that looks like a partition. So from the second term that ends with entries that no majority has, it declines hand-overs for a pause.
 */
export function noteDeposed(s: CoreState, leading: Leading): void {
  if (s.transfer !== undefined || !mayOthersWin(s) || !isBlockedBy(s, leading, () => true)) return
  if (s.nowMs - s.setback.deposedAtMs < FORGET_MS) beginPause(s)
  s.setback.deposedAtMs = s.nowMs
}

/** @returns the length of the pause */
function beginPause(s: CoreState): number {
  const { setback, nowMs } = s
  if (nowMs - setback.untilMs > FORGET_MS) setback.count = 0
  // The others need one silence to miss the leader, and then time for an election.
  const pauseMs = Math.min((2 * silenceMs(s) + 3 * timeoutMs(s)) * 2 ** setback.count, LONGEST_PAUSE_MS)
  if (pauseMs < LONGEST_PAUSE_MS) setback.count++
  setback.untilMs = nowMs + pauseMs
  return pauseMs
}

/**
 * Begins the pause. During it, this node reports itself as unfit, so that no leader of any release hands over to it for its priority. It campaigns
 * again after `longestTimeoutMs` at the latest, because it may be the only node that can win. If the others are no majority, as with two voters,
 * they cannot win against its longer log, so it does not delay its campaign.
 */
export function stayBack(s: CoreState): void {
  const { setback, nowMs } = s
  const pauseMs = beginPause(s)
  if (mayOthersWin(s)) setback.noCampaignUntilMs = nowMs + Math.min(pauseMs, s.options.longestTimeoutMs ?? 0)
  s.alarm(
    'entries-lost',
    `the other voters answer, but the entries of this leader do not reach them, as on a link that loses large packets; this node steps down, and stays back for ${Math.ceil(pauseMs / 1000)} s`
  )
}
