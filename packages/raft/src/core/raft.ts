/**
 * Assembles the core. `step` passes one input to the file that has the rule for it, and then does what ends every step.
 *
 * | file | rules |
 * | --- | --- |
 * | `election.ts` | which nodes campaign, pre-vote, vote, stickiness |
 * | `following.ts` | accepting, cutting and acknowledging entries |
 * | `leading.ts` | becoming leader, proposals, commit, check-quorum |
 * | `replication.ts`, `progress.ts` | which messages are sent to which peer |
 * | `membership.ts`, `members.ts` | changes of the configuration |
 * | `transfer.ts`, `fitness.ts` | transfers of leadership, and to which node |
 * | `lost-entries.ts` | a leader whose entries reach no majority |
 * | `pace.ts` | timeouts that fit the disks and links |
 * | `stalls.ts` | pauses of this node's process |
 * | `reads.ts` | linearizable reads |
 * | `levels.ts`, `announcements.ts` | feature levels |
 * | `digests.ts` | comparing the states of the members |
 * | `snapshots.ts` | snapshots and compaction |
 * | `state.ts` | hard state, durability, and when a message may be sent |
 * | `checkpoint.ts` | the whole state as plain data |
 * | `log.ts`, `quorum.ts`, `roles.ts` | the log, majorities, stepping down |
 *
 * Called by `../driver` and by `packages/simulator`. Calls nothing outside this folder.
 */

import { checkMinLevel, checkSupportedLevel, FIRST_LEVEL, logFault, SUPPORTED_LEVEL } from './announcements.ts'
import { checkState } from './check-state.ts'
import { captureState, restoreState, type StateCheckpoint } from './checkpoint.ts'
import { forgetOwnDigests, onDigestReport, onDigestVerdict, onOwnDigest, tickDigests } from './digests.ts'
import {
  countOwnVote,
  isSticky,
  onLeaderStreamLost,
  onPreVoteRequest,
  onPreVoteResponse,
  onTimeoutNow,
  onVoteRequest,
  onVoteResponse,
  tickElection
} from './election.ts'
import { onHealth } from './fitness.ts'
import { onAppendEntriesRequest } from './following.ts'
import { invariant } from './invariants.ts'
import { finishLeading, onAppendEntriesResponse, propose, tickLeader } from './leading.ts'
import { peerLeft, peerSaysLevel } from './levels.ts'
import { Log } from './log.ts'
import { noteDeposed } from './lost-entries.ts'
import { configFault, EMPTY_CONFIG, sameConfig } from './members.ts'
import { changeMembers } from './membership.ts'
import type { Message } from './messages.ts'
import { checkCoreOptions } from './options.ts'
import { silenceMs, timeoutMs } from './pace.ts'
import { askLeader, endProbe, onReadIndexRequest, onReadIndexResponse, read, tickFollowerReads } from './reads.ts'
import { becomeFollower } from './roles.ts'
import {
  onCompactable,
  onInstallSnapshotRequest,
  onInstallSnapshotResponse,
  onSnapshotFailed,
  onSnapshotInstalled,
  onSnapshotReady
} from './snapshots.ts'
import { restartTimeoutAfterPause } from './stalls.ts'
import { CoreState } from './state.ts'
import { beginTransfer, settleTransfer } from './transfer.ts'
import type {
  Checksum,
  ClusterConfig,
  CoreInit,
  CoreStatus,
  Effect,
  Entry,
  Index,
  Input,
  LogBase,
  NodeId,
  PeerStatus,
  RaftCore,
  Role,
  Term
} from './types.ts'

/**
 * Creates a node from the content of its disk. It is a follower, and does nothing before its first `tick`.
 *
 * @throws {RangeError} when an option, or a feature level, is out of its range
 * @throws {BrokenInvariant} when the stored log, state and hard state do not fit together
 */
export function createRaftCore(init: CoreInit): RaftCore {
  const { supportedLevel = SUPPORTED_LEVEL, minLevel = FIRST_LEVEL } = init
  checkCoreOptions(init.options)
  checkSupportedLevel(supportedLevel)
  checkMinLevel(minLevel, supportedLevel)
  // A joining node knows no configuration until it reads the entry that added it. Its log begins at 0.
  const joiner = init.base.index === 0 && sameConfig(init.base.config, EMPTY_CONFIG)
  const fault = joiner ? undefined : configFault(init.base.config)
  invariant(fault === undefined, () => `the configuration at ${init.base.index} cannot be worked with: ${fault}`)
  const unknown = logFault(init.base, init.entries, supportedLevel)
  invariant(unknown === undefined, () => `the stored log cannot be worked with: ${unknown}`)
  const log = new Log(init.base, init.entries, init.appliedIndex)
  invariant(
    log.lastTerm <= init.hardState.term,
    () => `the log ends in term ${log.lastTerm}, past the term ${init.hardState.term} of the hard state`
  )
  return new Core(new CoreState(init, log))
}

/** A core between two steps, as plain data (`checkpoint.ts`). */
export interface CoreCheckpoint extends StateCheckpoint {
  readonly reported: { readonly role: Role; readonly term: Term; readonly leader: NodeId | undefined }
  readonly reportedConfig: { readonly config: ClusterConfig; readonly index: Index; readonly committed: boolean }
}

/** @returns undefined for a core that has halted, because its last step was interrupted, and for an object that is not a core of this module */
export function captureCore(core: RaftCore): CoreCheckpoint | undefined {
  return Core.capture(core)
}

/**
 * Restores a core that continues exactly as the captured one.
 *
 * @param checksum - the function that the captured core used
 */
export function restoreCore(checkpoint: CoreCheckpoint, checksum: Checksum): RaftCore {
  return Core.restore(checkpoint, checksum)
}

/** FOR TESTS ONLY: the memory of a node, so that an exhaustive search can compare states. Do not write to it. */
export function stateOf(core: RaftCore): CoreState {
  return Core.stateOf(core as Core)
}

class Core implements RaftCore {
  readonly #s: CoreState
  /** The last reported values, so that each change is reported once. */
  #reported: { role: Role; term: Term; leader: NodeId | undefined }
  #reportedConfig: { config: ClusterConfig; index: Index; committed: boolean }

  constructor(state: CoreState) {
    this.#s = state
    this.#reported = { role: state.role, term: state.term, leader: state.leader }
    this.#reportedConfig = configStatus(state)
  }

  static stateOf(core: Core): CoreState {
    return core.#s
  }

  static capture(core: RaftCore): CoreCheckpoint | undefined {
    if (!(#s in core) || core.#s.halted) return undefined
    return { ...captureState(core.#s), reported: { ...core.#reported }, reportedConfig: { ...core.#reportedConfig } }
  }

  static restore(checkpoint: CoreCheckpoint, checksum: Checksum): Core {
    const core = new Core(restoreState(checkpoint, checksum))
    core.#reported = { ...checkpoint.reported }
    core.#reportedConfig = { ...checkpoint.reportedConfig }
    return core
  }

  step(input: Input, nowMs: number, out: Effect[]): void {
    const s = this.#s
    if (s.halted) return
    s.out = out
    try {
      invariant(nowMs >= s.nowMs, () => `time went back from ${s.nowMs} to ${nowMs}`)
      s.nowMs = nowMs
      if (s.electionDeadlineMs === undefined) s.resetElectionDeadline()
      handle(s, input)
      this.#finish()
      checkState(s)
    } catch (error) {
      s.halted = true
      out.push({ type: 'halt', reason: error instanceof Error ? error.message : String(error) })
    }
  }

  /** Ends every step. The driver starts the effects in this order: send, write, apply. */
  #finish(): void {
    const s = this.#s
    if (s.leading !== undefined) finishLeading(s, s.leading)
    else askLeader(s)
    settleTransfer(s)
    s.flushPersist()
    this.#report()
    applyCommitted(s)
  }

  #report(): void {
    const s = this.#s
    const last = this.#reported
    if (last.role !== s.role || last.term !== s.term || last.leader !== s.leader) {
      this.#reported = { role: s.role, term: s.term, leader: s.leader }
      s.out.push({ type: 'role-changed', ...this.#reported })
    }
    const known = this.#reportedConfig
    const placed = s.log.config
    const committed = placed.index <= s.log.commitIndex
    if (known.index !== placed.index || known.committed !== committed || !sameConfig(known.config, placed.config)) {
      this.#reportedConfig = configStatus(s)
      s.out.push({ type: 'config-changed', ...this.#reportedConfig })
    }
  }

  status(nowMs: number): CoreStatus {
    const s = this.#s
    const { config, index, committed } = configStatus(s)
    return {
      id: s.id,
      role: s.role,
      term: s.term,
      votedFor: s.votedFor,
      leader: s.leader,
      baseIndex: s.log.base.index,
      lastIndex: s.log.lastIndex,
      logBytes: s.log.bytes,
      lastTerm: s.log.lastTerm,
      durableIndex: s.log.durableIndex,
      commitIndex: s.log.commitIndex,
      appliedIndex: s.log.appliedIndex,
      config,
      configIndex: index,
      configCommitted: committed,
      health: s.health,
      priority: s.options.priority,
      level: s.log.levels.at(s.log.commitIndex),
      supportedLevel: s.supportedLevel,
      timeouts: { electionMs: timeoutMs(s), silenceMs: silenceMs(s) },
      ...(nowMs < s.setback.untilMs && { staysBackMs: s.setback.untilMs - nowMs }),
      peers: peerStatuses(s, nowMs)
    }
  }

  entry(index: Index): Entry | undefined {
    return this.#s.log.entry(index)
  }

  baseAt(index: Index): LogBase | undefined {
    return this.#s.log.baseAt(index)
  }

  openConfigs(): readonly ClusterConfig[] {
    return this.#s.log.openConfigs
  }
}

function configStatus(s: CoreState): { config: ClusterConfig; index: Index; committed: boolean } {
  const { config, index } = s.log.config
  return { config, index, committed: index <= s.log.commitIndex }
}

function peerStatuses(s: CoreState, nowMs: number): PeerStatus[] {
  const { voters, outgoing } = s.log.config.config
  return [...(s.leading?.peers.values() ?? [])].map((peer) => ({
    id: peer.id,
    voter: voters.includes(peer.id) || outgoing.includes(peer.id),
    state: peer.state,
    matchIndex: peer.matchIndex,
    nextIndex: peer.nextIndex,
    inflightMessages: peer.inflight.count,
    inflightBytes: peer.inflight.bytes,
    lastContactAgoMs: nowMs - peer.contactAtMs,
    health: peer.health,
    priority: peer.priority,
    supportedLevel: s.peerLevels.get(peer.id)
  }))
}

function handle(s: CoreState, input: Input): void {
  switch (input.type) {
    case 'tick':
      tick(s)
      break
    case 'receive':
      receive(s, input.from, input.message)
      break
    case 'propose':
      propose(s, input.ticket, input.payloads)
      break
    case 'change-members':
      changeMembers(s, input.ticket, input.change)
      break
    case 'read':
      read(s, input.ticket)
      break
    case 'transfer':
      beginTransfer(s, input.ticket, input.to)
      break
    case 'persisted':
      s.persisted(input.seq)
      countOwnVote(s)
      break
    case 'applied':
      applied(s, input.index)
      // A late digest of an index below the log belongs to a state that a snapshot has replaced.
      if (input.digest !== undefined && input.index >= s.log.base.index) onOwnDigest(s, input.index, input.digest)
      break
    case 'compactable':
      onCompactable(s, input.index)
      break
    case 'snapshot-ready':
      onSnapshotReady(s, input.base)
      break
    case 'snapshot-installed':
      onSnapshotInstalled(s, input.base)
      forgetOwnDigests(s)
      break
    case 'snapshot-failed':
      onSnapshotFailed(s, input.index)
      break
    case 'health':
      onHealth(s, input.health)
      break
    case 'peer-up':
      peerSaysLevel(s, input.peer, input.featureLevel)
      peerUp(s, input.peer)
      break
    case 'peer-down':
      peerLeft(s, input.peer)
      peerDown(s, input.peer)
      break
  }
}

/**
 * Handles the passing of time. After a pause of this process (it was stopped, or its event loop was blocked) messages are still unread, so the
 * silence of the peers does not count (`stalls.ts`).
 */
function tick(s: CoreState): void {
  const gapMs = s.lastTickMs === undefined ? 0 : s.nowMs - s.lastTickMs
  const stalled = gapMs > s.options.electionTimeoutMs / 2
  s.lastTickMs = s.nowMs
  if (stalled) s.pace.pausedUntilMs = s.nowMs
  if (s.leading !== undefined) {
    tickLeader(s, s.leading, stalled ? gapMs : 0)
    return
  }
  if (stalled) restartTimeoutAfterPause(s)
  tickElection(s)
  if (s.leading !== undefined) return
  tickFollowerReads(s)
  tickDigests(s)
}

/**
 * Handles a message, its term first (paper §5.1): a node follows a higher term, and ignores a message of a lower one, or answers with its own term.
 */
function receive(s: CoreState, from: NodeId, message: Message): void {
  if (from === s.id) return
  if (message.type === 'pre-vote-request') {
    // The message contains the term in which the sender would campaign, not a current one.
    onPreVoteRequest(s, from, message)
    return
  }
  const wishedTerm = message.type === 'pre-vote-response' && message.granted
  if (!wishedTerm && message.term > s.term) {
    if (message.type === 'vote-request' && !message.transfer && isSticky(s, from)) return
    const fromLeader = message.type === 'append-entries-request' || message.type === 'install-snapshot-request'
    if (s.leading !== undefined) noteDeposed(s, s.leading)
    becomeFollower(s, message.term, fromLeader ? from : undefined)
  }
  if (!wishedTerm && message.term < s.term) {
    answerStale(s, from, message)
    return
  }
  deliver(s, from, message)
}

/** Handles a message of an earlier term: tells the sender of a request the current term, and ignores answers. */
function answerStale(s: CoreState, from: NodeId, message: Message): void {
  const { term } = s
  switch (message.type) {
    case 'append-entries-request':
    case 'install-snapshot-request':
      s.send(from, {
        type: 'append-entries-response',
        term,
        success: false,
        index: 0,
        hintIndex: 0,
        hintTerm: 0,
        readPosition: 0,
        health: s.reportedHealth,
        priority: s.options.priority
      })
      break
    case 'vote-request':
      s.send(from, { type: 'vote-response', term, granted: false })
      break
    case 'read-index-request':
      s.send(from, { type: 'read-index-response', term, id: message.id, index: undefined })
      break
    case 'pre-vote-response':
      // A refusal counts, also from a node that is behind.
      onPreVoteResponse(s, from, message)
      break
    case 'append-entries-response':
    case 'pre-vote-request':
    case 'vote-response':
    case 'install-snapshot-response':
    case 'timeout-now':
    case 'read-index-response':
    case 'digest-report':
    case 'digest-verdict':
      break
  }
}

/** Handles a message of this node's own term. */
function deliver(s: CoreState, from: NodeId, message: Message): void {
  switch (message.type) {
    case 'append-entries-request':
      if (mayLead(s, from)) onAppendEntriesRequest(s, from, message)
      break
    case 'install-snapshot-request':
      if (mayLead(s, from)) onInstallSnapshotRequest(s, from, message)
      break
    case 'append-entries-response':
    case 'install-snapshot-response':
      peerAnswered(s, from, message)
      break
    case 'pre-vote-response':
      onPreVoteResponse(s, from, message)
      break
    case 'vote-request':
      onVoteRequest(s, from, message)
      break
    case 'vote-response':
      onVoteResponse(s, from, message)
      break
    case 'timeout-now':
      onTimeoutNow(s, from)
      break
    case 'read-index-request':
      onReadIndexRequest(s, from, message)
      break
    case 'read-index-response':
      onReadIndexResponse(s, message)
      break
    case 'digest-report':
      onDigestReport(s, from, message)
      break
    case 'digest-verdict':
      onDigestVerdict(s, from, message)
      break
    case 'pre-vote-request':
      break
  }
}

/**
 * Whether `from` can be the leader of this node's term, because a term has only one leader (paper §5.2). Messages of a second one are dropped; they
 * must not stop this node.
 */
function mayLead(s: CoreState, from: NodeId): boolean {
  if (s.leader === undefined || s.leader === from) return true
  s.alarm('second-leader', `${from} says that it leads term ${s.term}, which ${s.leader} leads`, from)
  return false
}

/** A peer answered in this term, which shows that it is alive and still followed when it answered. */
function peerAnswered(
  s: CoreState,
  from: NodeId,
  message: Extract<Message, { type: 'append-entries-response' | 'install-snapshot-response' }>
): void {
  const peer = s.leading?.peers.get(from)
  if (peer === undefined) return
  peer.contactAtMs = s.nowMs
  peer.readPosition = Math.max(peer.readPosition, message.readPosition)
  endProbe(s, s.leading!, peer)
  if (message.type === 'append-entries-response') onAppendEntriesResponse(s, peer, message)
  else onInstallSnapshotResponse(s, peer, message)
}

/** Returns committed entries that are on this disk for applying, within the limit. Pauses while a snapshot is being installed. */
function applyCommitted(s: CoreState): void {
  const log = s.log
  if (s.installing !== undefined) return
  const room = log.appliedIndex + s.options.maxApplyEntries
  const to = Math.min(log.commitIndex, log.durableIndex, room)
  if (to <= log.applyingIndex) return
  s.out.push({ type: 'apply', entries: log.range(log.applyingIndex + 1, to) })
  log.applyingIndex = to
}

function applied(s: CoreState, index: Index): void {
  const log = s.log
  invariant(
    index <= log.applyingIndex,
    () => `${index} was reported applied, but only ${log.applyingIndex} was handed out`
  )
  // A report from before the installation of a snapshot may come late.
  if (index <= log.appliedIndex) return
  log.applied(index)
}

/** A stream came up. Earlier messages may be lost, so the leader asks the peer for its position at once. */
function peerUp(s: CoreState, id: NodeId): void {
  s.leading?.peers.get(id)?.streamChanged()
}

function peerDown(s: CoreState, id: NodeId): void {
  s.leading?.peers.get(id)?.streamChanged()
  if (s.role === 'follower' && s.leader === id) onLeaderStreamLost(s)
  // The candidate for which this node has voted may be gone.
  if (s.votedFor === id) s.pace.holdUntilMs = Number.NEGATIVE_INFINITY
}
