/**
 * Snapshots and compaction (paper §7): when a peer needs a snapshot, when this node installs one, and how far the log may shrink.
 *
 * The core does not handle the bytes of a snapshot. The leader asks its driver to make one (`need-snapshot`) and announces it to the peer with
 * InstallSnapshotRequest, repeated like a heartbeat. The peer's driver then fetches it over the bulk protocol (`install-snapshot`). So the follower
 * pulls the snapshot, where the paper has the leader push it.
 */

import { baseFault } from './announcements.ts'
import { invariant } from './invariants.ts'
import { configFault } from './members.ts'
import type { InstallSnapshotRequest, InstallSnapshotResponse } from './messages.ts'
import { PEER_FORGOTTEN_TIMEOUTS, SNAPSHOT_LOG_FACTOR } from './options.ts'
import { timeoutMs } from './pace.ts'
import type { Progress } from './progress.ts'
import { heardLeader } from './roles.ts'
import type { CoreState, Leading } from './state.ts'
import type { Index, LogBase, NodeId } from './types.ts'

/** Between failed transfers to one peer the wait doubles this often, from one heartbeat on: to about five seconds by default. */
const MAX_SNAPSHOT_DOUBLINGS = 6

/** Asks for a snapshot for a peer whose next entry is no longer in the log. Only if the peer answers, and not in a loop. */
export function startSnapshot(s: CoreState, peer: Progress): void {
  const answers = s.nowMs - peer.contactAtMs < timeoutMs(s)
  if (!answers || s.nowMs < peer.snapshotNotBeforeMs) return
  peer.becomeSnapshot(s.nowMs)
  s.out.push({ type: 'need-snapshot', to: peer.id })
}

/** The driver has made a snapshot: announces it to every peer that waits for one. */
export function onSnapshotReady(s: CoreState, base: LogBase): void {
  if (s.leading === undefined) return
  for (const peer of s.leading.peers.values()) {
    if (peer.state !== 'snapshot' || peer.snapshot !== undefined) continue
    if (base.index < s.log.base.index) {
      // The log has moved on. After installing this snapshot the peer would need the next one at once.
      retrySnapshotLater(s, peer)
      continue
    }
    peer.snapshot = base
    peer.snapshotAtMs = s.nowMs
    peer.sentAtMs = s.nowMs
    s.send(peer.id, { type: 'install-snapshot-request', term: s.term, base, readPosition: s.leading.readPosition })
  }
}

function retrySnapshotLater(s: CoreState, peer: Progress): void {
  peer.becomeProbe(peer.matchIndex + 1)
  // A peer with too little disk space fails again and again, each time after fetching as much as fits.
  peer.snapshotNotBeforeMs =
    s.nowMs + s.options.heartbeatMs * 2 ** Math.min(peer.failedSnapshots++, MAX_SNAPSHOT_DOUBLINGS)
}

/** A peer reported on its transfer. The caller has already noted that the peer is alive. */
export function onInstallSnapshotResponse(s: CoreState, peer: Progress, message: InstallSnapshotResponse): void {
  if (message.outcome === 'installed') {
    // A snapshot contains only committed entries, so it agrees with this leader's log, which cannot end below it.
    peer.agreed(Math.min(message.index, s.log.lastIndex))
    if (peer.state === 'snapshot' && peer.matchIndex >= s.log.base.index) peer.becomeReplicate()
    return
  }
  if (peer.state !== 'snapshot') return
  if (message.outcome === 'fetching') peer.snapshotAtMs = s.nowMs
  else if (message.index === peer.snapshot?.index) retrySnapshotLater(s, peer)
}

/** Gives up on silent transfers, so that they do not prevent compaction forever. */
export function tickSnapshots(s: CoreState, leading: Leading): void {
  const oldest = s.nowMs - PEER_FORGOTTEN_TIMEOUTS * timeoutMs(s)
  for (const peer of leading.peers.values()) {
    if (peer.state === 'snapshot' && peer.snapshotAtMs < oldest) retrySnapshotLater(s, peer)
  }
}

/**
 * The leader announced a snapshot. This node installs it only if it needs it: the snapshot is newer than what this node knows to be committed, and
 * the log does not contain the entry at its index. There is one installation at a time.
 */
export function onInstallSnapshotRequest(s: CoreState, from: NodeId, message: InstallSnapshotRequest): void {
  heardLeader(s, from)
  const { base } = message
  const log = s.log
  if (s.installing !== undefined) {
    respond(s, from, s.installing.index, 'fetching', message.readPosition)
    return
  }
  const fault = snapshotFault(s, message)
  if (fault !== undefined) {
    const what = `a snapshot at ${base.index} of term ${base.term}`
    s.alarm('bad-snapshot', `${from} offers ${what} that cannot be one: ${fault}`, from)
    return
  }
  if (base.index > log.commitIndex && log.termAt(base.index) === base.term) {
    log.commitIndex = base.index
  }
  if (base.index <= log.commitIndex) {
    // This entry is committed, but may not be on this disk yet. The answer waits for that.
    respond(s, from, base.index, 'installed', message.readPosition)
    return
  }
  s.installing = base
  s.out.push({ type: 'install-snapshot', from, base })
  respond(s, from, base.index, 'fetching', message.readPosition)
}

/** Why no leader that keeps to the protocol can offer this snapshot to this version; undefined if one can. */
function snapshotFault(s: CoreState, { base, term }: InstallSnapshotRequest): string | undefined {
  if (base.term > term) return `it leads in term ${term}`
  if (s.log.termAt(base.index) === base.term && s.log.chainAt(base.index) !== base.chain) {
    return `entry ${base.index} of term ${base.term} is another one here`
  }
  return configFault(base.config) ?? baseFault(base, s.supportedLevel)
}

function respond(
  s: CoreState,
  to: NodeId,
  index: Index,
  outcome: InstallSnapshotResponse['outcome'],
  readPosition: number
): void {
  const throughIndex = outcome === 'installed' ? index : 0
  s.send(to, { type: 'install-snapshot-response', term: s.term, index, outcome, readPosition }, throughIndex)
}

/** The driver has installed the snapshot. The log now begins after it, with its configuration. */
export function onSnapshotInstalled(s: CoreState, base: LogBase): void {
  const asked = s.installing
  invariant(
    asked !== undefined && base.index >= asked.index,
    () => `a snapshot at ${base.index} was installed, but ${asked?.index ?? 'none'} was asked for`
  )
  s.installing = undefined
  s.resetLog(base)
  if (s.leader !== undefined) respond(s, s.leader, base.index, 'installed', 0)
}

/** The installation failed. The leader may announce another snapshot. */
export function onSnapshotFailed(s: CoreState, index: Index): void {
  if (s.installing?.index !== index) return
  s.installing = undefined
  if (s.leader !== undefined) respond(s, s.leader, index, 'failed', 0)
}

/**
 * The state machine is durable at `index`, so the log may shrink. It keeps the entries after the lowest of
 * - `index` less `trailingEntries`, for peers that were away briefly;
 * - on a leader, the last entry of the slowest peer that still answers;
 * - on a leader, the snapshots that peers are fetching, so that these peers do not need another one at once.
 *
 * The first two keep at most `maxLogBytes`, a snapshot `SNAPSHOT_LOG_FACTOR` times as much, so that no peer can fill the memory.
 */
export function onCompactable(s: CoreState, index: Index): void {
  const log = s.log
  // The snapshot is about to replace the log, so compaction would gain nothing.
  if (s.installing !== undefined) return
  const limit = Math.min(index, log.appliedIndex, log.durableIndex)
  let forPeers = limit - s.options.trailingEntries
  let forSnapshots = limit
  for (const peer of s.leading?.peers.values() ?? []) {
    const silentMs = s.nowMs - Math.max(peer.contactAtMs, peer.knownSinceMs)
    const forgotten = silentMs > PEER_FORGOTTEN_TIMEOUTS * timeoutMs(s)
    if (forgotten || peer.removalNoticeUntilMs !== undefined) continue
    if (peer.state !== 'snapshot') forPeers = Math.min(forPeers, peer.matchIndex)
    // A snapshot that is not made yet may be as old as the base.
    else forSnapshots = Math.min(forSnapshots, peer.snapshot?.index ?? log.base.index)
  }
  const { maxLogBytes } = s.options
  const forPeersBounded = Math.max(forPeers, log.indexKeeping(maxLogBytes))
  const forSnapshotsBounded = Math.max(forSnapshots, log.indexKeeping(SNAPSHOT_LOG_FACTOR * maxLogBytes))
  const target = Math.min(limit, forPeersBounded, forSnapshotsBounded)
  // A base needs a configuration. A node that joined does not know the one before the first in its log.
  if (target <= log.base.index || log.baseAt(target) === undefined) return
  s.out.push({ type: 'compact', base: log.compact(target) })
}
