/**
 * The feature level of the group: the newest level that all members know. A newer version writes nothing that older ones cannot read until the level
 * allows it. So a group can be upgraded one node at a time.
 *
 * The level is stored in the log, as the last entry of kind `level`, and in the base of a log or a snapshot. The leader raises it when every member,
 * learners included, has announced a higher one in the hello of its current connection. A member that is not connected prevents this. The level never
 * falls, and a node that does not know the group's level cannot take part (`announcements.ts`).
 *
 * The exception is `minLevel`. The application refuses nodes that do not know that level, so a leader need not wait to hear from them.
 *
 * `raft.ts` calls this when streams come and go, `leading.ts` at the start of a term and at the end of a step.
 */

import { encodeLevel } from './announcements.ts'
import type { Log } from './log.ts'
import { isJoint, MAX_MEMBERS } from './members.ts'
import { quorumReached } from './quorum.ts'
import { hasCommittedInTerm } from './reads.ts'
import { appendOwn } from './replication.ts'
import type { CoreState, Leading } from './state.ts'
import { EntryKind, type NodeId } from './types.ts'

/** The most peers whose level is remembered: the members of three full lists. */
const MAX_KNOWN_PEERS = 3 * MAX_MEMBERS

/** A peer connected. `level` is the highest feature level it knows, if it said so. */
export function peerSaysLevel(s: CoreState, peer: NodeId, level: number | undefined): void {
  s.peerLevels.delete(peer)
  if (level === undefined || s.peerLevels.size >= MAX_KNOWN_PEERS) return
  s.peerLevels.set(peer, level)
}

/** A peer disconnected. It may come back with another version. */
export function peerLeft(s: CoreState, peer: NodeId): void {
  s.peerLevels.delete(peer)
}

/**
 * Brings the log of a new leader up to `minLevel`, before it accepts any command. A new group has no older members to protect, so it begins at the
 * highest level that all connected members know. A quorum must have announced that level, or nothing could be committed.
 */
export function reachMinLevel(s: CoreState, leading: Leading): void {
  if (s.log.levels.last.value >= s.minLevel) return
  let level = s.minLevel
  if (isUnused(s.log)) {
    const connected = [...leading.peers.keys()].flatMap((id) => s.peerLevels.get(id) ?? [])
    const ofQuorum = quorumReached(s.log.config.config, (id) =>
      id === s.id ? s.supportedLevel : (s.peerLevels.get(id) ?? 0)
    )
    level = Math.max(level, Math.min(s.supportedLevel, ofQuorum, ...connected))
  }
  appendOwn(s, EntryKind.level, encodeLevel(level))
}

/** Whether the group has done nothing but elect leaders. A compacted or recovered log begins after index 0. */
function isUnused(log: Log): boolean {
  for (let index = 1; index <= log.lastIndex; index++) if (log.entry(index)?.kind !== EntryKind.noop) return false
  return true
}

/** Raises the feature level to the highest one that all members know, unless the last raise or a change of members is not committed yet. */
export function settleLevel(s: CoreState, leading: Leading): void {
  const { index, value } = s.log.levels.last
  if (s.supportedLevel <= value || index > s.log.commitIndex || s.transfer !== undefined) return
  const { config, index: configIndex } = s.log.config
  if (configIndex > s.log.commitIndex || isJoint(config) || !hasCommittedInTerm(s, leading)) return
  let level = s.supportedLevel
  // Counts all peers that receive the log, including those just removed, because each must know all entries that it receives.
  for (const id of leading.peers.keys()) level = Math.min(level, s.peerLevels.get(id) ?? value)
  if (level > value) appendOwn(s, EntryKind.level, encodeLevel(level))
}
