/**
 * Changes of the membership (paper §6; dissertation §4): when a change may start, how the leader leaves a joint configuration, which peers it
 * replicates to, and when a removed leader steps down. `members.ts` decides which changes are legal.
 *
 * A configuration is in force as soon as it is appended, and no longer if its entry is cut from the log (`log.ts`).
 */

import { encodeConfig, isJoint, isVoter, leaveJoint, membersOf, planChange } from './members.ts'
import { REMOVAL_NOTICE_TIMEOUTS } from './options.ts'
import { timeoutMs } from './pace.ts'
import { Progress } from './progress.ts'
import { hasCommittedInTerm } from './reads.ts'
import { appendOwn } from './replication.ts'
import type { CoreState, Leading } from './state.ts'
import { stepDownInFavour } from './transfer.ts'
import { type ClusterConfig, EntryKind, type Index, type MembershipChange } from './types.ts'

/** Starts a change of the membership, or refuses it with a reason. */
export function changeMembers(s: CoreState, ticket: number, change: MembershipChange): void {
  const { leading } = s
  if (leading === undefined) {
    s.refuseNotLeader(ticket)
    return
  }
  if (s.transfer !== undefined) {
    s.refuse(ticket, 'transferring', `leadership is being transferred to ${s.transfer.to}`)
    return
  }
  const blocker = changeBlocker(s, leading)
  if (blocker !== undefined) {
    s.refuse(ticket, 'change-in-progress', blocker)
    return
  }
  const next = planChange(s.log.config.config, change)
  if (typeof next === 'string') {
    s.refuse(ticket, 'illegal-change', `this change of the membership is not possible: ${next}`)
    return
  }
  const level = s.log.levels.last.value
  const old = membersOf(next).find((id) => (s.peerLevels.get(id) ?? level) < level)
  if (old !== undefined) {
    const known = s.peerLevels.get(old)
    const detail = `${old} knows feature levels up to ${known}, and the group is at ${level}: start a newer version there first`
    s.refuse(ticket, 'illegal-change', detail)
    return
  }
  const index = appendConfig(s, leading, next)
  s.out.push({ type: 'proposed', ticket, first: index, last: index, term: s.term })
}

/**
 * Says why a change must wait; undefined if it may start. The configuration in force must be committed, so that there is one change at a time. An
 * entry of this leader's term must be committed, so that no other leader can still commit a change that starts from the same configuration (Ongaro's
 * correction of 2015 to single-server changes).
 */
function changeBlocker(s: CoreState, leading: Leading): string | undefined {
  const { index, config } = s.log.config
  if (index > s.log.commitIndex) return `the configuration at ${index} is not committed yet`
  if (isJoint(config)) return `the joint configuration at ${index} is not left yet`
  if (!hasCommittedInTerm(s, leading)) return `nothing of term ${s.term} is committed yet`
  return undefined
}

function appendConfig(s: CoreState, leading: Leading, config: ClusterConfig): number {
  const { index } = appendOwn(s, EntryKind.config, encodeConfig(config))
  trackPeers(s, leading, index)
  return index
}

/**
 * Creates a `Progress` for each member. A removed peer keeps its own for a while, so that it learns that its removal is committed.
 *
 * @param nextIndex - the first entry to send to a new peer: the one just appended, or about to be, so that the peer hears at once
 */
export function trackPeers(s: CoreState, leading: Leading, nextIndex: Index): void {
  const members = membersOf(s.log.config.config)
  for (const id of members) {
    if (id === s.id) continue
    // A learner that becomes a voter, or the reverse, keeps its progress. A peer that was removed and comes back may have lost its disk, so it
    // starts from scratch.
    const known = leading.peers.get(id)
    if (known !== undefined && known.removalNoticeUntilMs === undefined) continue
    const { maxInflightMessages, maxInflightBytes } = s.options
    leading.peers.set(id, new Progress(id, nextIndex, s.nowMs, maxInflightMessages, maxInflightBytes))
  }
  for (const peer of leading.peers.values()) {
    if (!members.includes(peer.id)) peer.removalNoticeUntilMs ??= Number.POSITIVE_INFINITY
  }
}

/** Acts on a committed configuration. The leader leaves a joint configuration by itself, so a client that died leaves no unfinished change. */
export function settleMembership(s: CoreState, leading: Leading): void {
  const { index, config } = s.log.config
  if (index > s.log.commitIndex || !hasCommittedInTerm(s, leading)) return
  if (isJoint(config)) {
    appendConfig(s, leading, leaveJoint(config))
    return
  }
  for (const peer of leading.peers.values()) {
    if (peer.removalNoticeUntilMs === Number.POSITIVE_INFINITY) {
      peer.removalNoticeUntilMs = s.nowMs + REMOVAL_NOTICE_TIMEOUTS * timeoutMs(s)
    }
  }
}

/** Steps down if the committed configuration does not contain this leader. Called after `flushPeers` has told the others what is committed. */
export function leaveIfRemoved(s: CoreState, leading: Leading): void {
  const { index, config } = s.log.config
  if (index > s.log.commitIndex || isVoter(config, s.id)) return
  stepDownInFavour(s, leading)
}

/** Forgets removed peers that had enough time to learn of their removal. */
export function forgetRemovedPeers(s: CoreState, leading: Leading): void {
  for (const peer of leading.peers.values()) {
    if (peer.removalNoticeUntilMs !== undefined && s.nowMs >= peer.removalNoticeUntilMs) leading.peers.delete(peer.id)
  }
}
