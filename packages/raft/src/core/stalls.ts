/**
 * What to do after a pause of this node's own process: it was stopped, its event loop was blocked, or the machine is overloaded.
 *
 * The messages that arrived during the pause are not read yet, so the silence of the peers proves nothing. A follower restarts its election timeout,
 * and a leader its wait for a quorum. But on an overloaded machine one pause follows another. A node that restarts its timers after each of them
 * would wait forever: no node would campaign, and a leader without a quorum would stay. So only a few pauses in a row count. After that a campaign
 * may be premature, which is harmless, because a pre-vote changes nothing.
 *
 * Called by `raft.ts` and `leading.ts` for each late tick. The count starts again when the election timer restarts (`state.ts`).
 */

import type { CoreState, Leading } from './state.ts'

/** The number of pauses in a row for which a node restarts its timers. */
export const MAX_TOLERATED_PAUSES = 2

/**
 * Restarts the election timeout after a pause of this node, as if it had just heard a leader. Health and priority do not prolong this wait, because
 * the other nodes had the time of the pause to campaign first.
 */
export function restartTimeoutAfterPause(s: CoreState): void {
  if (s.isOnlyVoter || s.toleratedPauses >= MAX_TOLERATED_PAUSES) return
  s.toleratedPauses++
  s.stallWaitEndMs = s.drawWaitEndMs()
}

/**
 * After a pause of this leader, counts the silence of its peers from now.
 *
 * @param forMs - the length of the pause; 0 if there was none
 */
export function restartQuorumWaitAfterPause(s: CoreState, leading: Leading, forMs: number): void {
  if (forMs === 0) return
  // During the pause the disk could not report that a write was done, so that time does not count against it. But messages may be read between the
  // pause and this tick, and the disk may have fallen behind only then. Adding the whole pause would move the start of its delay into the future.
  const { diskBehind } = leading
  if (diskBehind !== undefined) diskBehind.sinceMs = Math.min(diskBehind.sinceMs + forMs, s.nowMs)
  if (leading.toleratedPauses >= MAX_TOLERATED_PAUSES) return
  leading.toleratedPauses++
  leading.quorumFloorMs = s.nowMs
}
