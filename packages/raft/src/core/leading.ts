/**
 * A leader's side of replication: becoming leader, accepting proposals, handling answers, committing (paper §5.3, §5.4.2, §8), and stepping down.
 * `replication.ts` sends the messages.
 */

import { bestSuccessor, betterLeader, noteHandOver, notePeerHealth } from './fitness.ts'
import { reachMinLevel, settleLevel } from './levels.ts'
import { keepsLosingEntries, noteLostQuorum, noteNoProgress, stayBack } from './lost-entries.ts'
import { forgetRemovedPeers, leaveIfRemoved, settleMembership, trackPeers } from './membership.ts'
import type { AppendEntriesResponse } from './messages.ts'
import { noteLeader, silenceMs, timeoutMs } from './pace.ts'
import type { Progress } from './progress.ts'
import { quorumReached } from './quorum.ts'
import { adoptFollowerReads, beginProbe, hasCommittedInTerm, releaseReads } from './reads.ts'
import { appendOwn, flushPeers, sendDueHeartbeats } from './replication.ts'
import { becomeFollower } from './roles.ts'
import { tickSnapshots } from './snapshots.ts'
import { restartQuorumWaitAfterPause } from './stalls.ts'
import type { CoreState, Leading } from './state.ts'
import { continueTransfer, handOver, stepDownInFavour } from './transfer.ts'
import { EntryKind, type Index } from './types.ts'

/**
 * A peer that refuses this many times in a row what it had acknowledged has lost its log. Fewer refusals may be late ones, because at most so many
 * messages are under way.
 */
const LOST_LOG_REFUSALS = 100

/**
 * Makes the winning candidate the leader. It appends an empty entry of its own term at once, because only that allows it to commit earlier entries
 * (paper §8), and starts to find out where each peer's log agrees.
 */
export function becomeLeader(s: CoreState): void {
  const log = s.log
  s.role = 'leader'
  s.leader = s.id
  s.earlyCampaigns = 0
  noteLeader(s)
  s.votes.clear()
  const leading: Leading = {
    peers: new Map(),
    noopIndex: log.lastIndex + 1,
    quorumFloorMs: s.nowMs,
    toleratedPauses: 0,
    diskBehind: undefined,
    reads: [],
    readPosition: 0,
    roundPosition: 0,
    settledFromMs: s.nowMs,
    handOvers: 0
  }
  s.leading = leading
  trackPeers(s, leading, leading.noopIndex)
  appendOwn(s, EntryKind.noop, new Uint8Array(0))
  reachMinLevel(s, leading)
  adoptFollowerReads(s, leading)
}

/** Appends all commands, or none. */
export function propose(s: CoreState, ticket: number, payloads: readonly Uint8Array[]): void {
  const { leading, log, options } = s
  if (leading === undefined) {
    s.refuseNotLeader(ticket)
    return
  }
  if (s.transfer !== undefined) {
    s.refuse(ticket, 'transferring', `leadership is being transferred to ${s.transfer.to}`)
    return
  }
  let bytes = 0
  for (const payload of payloads) {
    if (payload.length > options.maxEntryBytes) {
      s.refuse(
        ticket,
        'too-large',
        `a payload has ${payload.length} bytes, but at most ${options.maxEntryBytes} are allowed`
      )
      return
    }
    bytes += payload.length
  }
  // Committed entries count until they are applied, because compaction cannot free them before; otherwise a slow state machine would fill the
  // memory. If no entry is waiting, any proposal is accepted, so that a large one is not refused forever.
  const unapplied = log.lastIndex - log.appliedIndex
  const tooMany = unapplied + payloads.length > options.maxUncommittedEntries
  if (unapplied > 0 && (tooMany || log.unappliedBytes + bytes > options.maxUncommittedBytes)) {
    const uncommitted = log.lastIndex - log.commitIndex
    s.refuse(
      ticket,
      'busy',
      `${unapplied} entries with ${log.unappliedBytes} bytes are not applied yet, ${uncommitted} of them not committed`
    )
    return
  }
  const first = log.lastIndex + 1
  for (const payload of payloads) appendOwn(s, EntryKind.command, payload)
  s.out.push({ type: 'proposed', ticket, first, last: log.lastIndex, term: s.term })
}

/** A peer answered AppendEntries. The caller has already noted that the peer is alive. */
export function onAppendEntriesResponse(s: CoreState, peer: Progress, message: AppendEntriesResponse): void {
  notePeerHealth(s, peer, message.health)
  peer.priority = message.priority
  if (message.index > s.log.lastIndex) {
    s.alarm('bad-answer', `${peer.id} answered for ${message.index}, past the last entry ${s.log.lastIndex}`, peer.id)
    return
  }
  if (!message.success) {
    const agreeIndex = s.log.lastIndexWithin(message.hintIndex, message.hintTerm)
    peer.refused(message.index, agreeIndex)
    noteNoProgress(s, peer, true)
    if (peer.lostLogRefusals === LOST_LOG_REFUSALS) reportLostLog(s, peer)
    return
  }
  const isNews = peer.agreed(message.index)
  if (!isNews) noteNoProgress(s, peer, false)
  if (peer.state === 'probe' || (peer.state === 'snapshot' && peer.matchIndex >= s.log.base.index))
    peer.becomeReplicate()
}

/**
 * A peer keeps refusing entries that it had acknowledged, so its disk was wiped or restored from an older copy. It cannot catch up under its old
 * name.
 */
function reportLostLog(s: CoreState, peer: Progress): void {
  // In the state `replicate` the peer would look as if it had caught up.
  peer.becomeProbe(peer.matchIndex + 1)
  s.alarm(
    'peer-lost-log',
    `${peer.id} does not hold entry ${peer.matchIndex}, which it had acknowledged: its data was lost or put back to an older copy; remove it, and add it again as a new member`,
    peer.id
  )
}

/**
 * Commits the entries that a quorum has on disk. The leader counts only if its own disk has them. The newest of them must be of this leader's term,
 * because an older entry can still be overwritten even if a majority has it (paper §5.4.2 and figure 8).
 */
function advanceCommit(s: CoreState, leading: Leading): void {
  const { log } = s
  // All entries are committed already, as usual on an idle leader.
  if (log.lastIndex <= log.commitIndex) return
  const reached: Index = quorumReached(log.config.config, (id) =>
    id === s.id ? log.durableIndex : (leading.peers.get(id)?.matchIndex ?? 0)
  )
  if (reached <= log.commitIndex) return
  if (log.termAt(reached) !== s.term) return
  log.commitIndex = reached
}

/** Notes since when the group has committed an entry that this node's disk does not have. */
function noteOwnDisk({ log, nowMs }: CoreState, leading: Leading): void {
  if (leading.diskBehind !== undefined && log.durableIndex < leading.diskBehind.index) return
  leading.diskBehind = log.commitIndex > log.durableIndex ? { index: log.commitIndex, sinceMs: nowMs } : undefined
}

/**
 * Says why this leader must step down because of its disk; undefined if it need not. It must if its disk hangs and those of the others do not. If
 * all disks hang, for example because they share a machine, no other node would lead better. If this is the only voter, no other node can lead.
 */
function diskStepDownReason(s: CoreState, leading: Leading): string | undefined {
  const { diskBehind } = leading
  // If the other disks are slow too, an election takes longer than one very slow write, and finds no better leader.
  const hasNoBetter = diskBehind && !bestSuccessor(s, leading, (peer) => s.nowMs >= peer.doubtedUntilMs)
  const limitMs = Math.max(timeoutMs(s), silenceMs(s), hasNoBetter ? (s.options.longestTimeoutMs ?? 0) : 0)
  if (diskBehind === undefined || s.nowMs - diskBehind.sinceMs <= limitMs) return undefined
  return `the others have held entry ${diskBehind.index} for longer than ${Math.round(limitMs)} ms, and the disk here does not`
}

/** Ends each step of a leader: commits, does what follows from a commit, and sends messages. */
export function finishLeading(s: CoreState, leading: Leading): void {
  advanceCommit(s, leading)
  noteOwnDisk(s, leading)
  settleMembership(s, leading)
  settleLevel(s, leading)
  if (hasCommittedInTerm(s, leading)) releaseReads(s, leading)
  continueTransfer(s, leading)
  flushPeers(s, leading)
  leaveIfRemoved(s, leading)
}

/**
 * Handles the passing of time on a leader.
 *
 * @param stalledMs - how long this process was paused, which means that the silence of the peers proves little; 0 if it was not
 */
export function tickLeader(s: CoreState, leading: Leading, stalledMs: number): void {
  restartQuorumWaitAfterPause(s, leading, stalledMs)
  const complaint = diskStepDownReason(s, leading)
  if (complaint !== undefined) {
    // Its heartbeats would prevent others from taking over, although it can neither apply nor answer anything.
    s.alarm('disk-stalled', `${complaint}; this node steps down`)
    stepDownInFavour(s, leading)
    return
  }
  if (!hearsQuorum(s, leading)) {
    noteLostQuorum(s, leading)
    becomeFollower(s, s.term, undefined)
    return
  }
  if (keepsLosingEntries(s, leading)) {
    stayBack(s)
    stepDownInFavour(s, leading)
    return
  }
  const successor = betterLeader(s, leading)
  if (successor !== undefined) {
    noteHandOver(s, leading)
    handOver(s, successor.id, undefined, false)
  }
  tickSnapshots(s, leading)
  forgetRemovedPeers(s, leading)
  beginProbe(s, leading)
  sendDueHeartbeats(s, leading)
}

/** Whether a quorum has answered lately. A leader without a quorum steps down (check-quorum). */
function hearsQuorum(s: CoreState, leading: Leading): boolean {
  const heardMs = quorumReached(s.log.config.config, (id) => {
    if (id === s.id) return s.nowMs
    const peer = leading.peers.get(id)
    return peer === undefined ? leading.quorumFloorMs : Math.max(peer.contactAtMs, peer.knownSinceMs)
  })
  if (heardMs > leading.quorumFloorMs) leading.toleratedPauses = 0
  return s.nowMs - Math.max(heardMs, leading.quorumFloorMs) <= silenceMs(s)
}
