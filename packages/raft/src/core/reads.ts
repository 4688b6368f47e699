/**
 * Linearizable reads that write nothing to the log (dissertation §6.4, ReadIndex).
 *
 * The leader notes its commit index, and confirms with one round of answers that it still leads. Then any state at or past that index may serve the
 * read. Reads are numbered by position. Each message carries the highest position so far and each answer returns it, which confirms all reads up to
 * that position. One round serves all waiting reads, and the next begins when it is over. A follower combines its reads into one request to the
 * leader.
 *
 * `raft.ts` calls this for reads and messages, `leading.ts` after an answer or a commit, `roles.ts` when the node stops leading.
 */

import type { ReadIndexRequest, ReadIndexResponse } from './messages.ts'
import { MAX_WAITING_READS, READ_TIMEOUTS } from './options.ts'
import { adapts, measureHeartbeats, silenceMs, timeoutMs } from './pace.ts'
import type { Progress } from './progress.ts'
import { quorumReached } from './quorum.ts'
import type { CoreState, LeaderRead, Leading } from './state.ts'
import type { NodeId } from './types.ts'

/** A read of this node itself. */
export function read(s: CoreState, ticket: number): void {
  if (s.leading !== undefined) {
    if (s.leading.reads.length >= MAX_WAITING_READS) s.refuse(ticket, 'busy', tooMany())
    else addLeaderRead(s, s.leading, ticket, undefined, 0)
    return
  }
  const { waiting, lastId } = s.followerReads
  if (waiting.length >= MAX_WAITING_READS) {
    s.refuse(ticket, 'busy', tooMany())
    return
  }
  waiting.push({ ticket, atMs: s.nowMs, id: lastId + 1 })
  askLeader(s)
}

function tooMany(): string {
  return `${MAX_WAITING_READS} reads wait already`
}

/** A follower asks for a read index. */
export function onReadIndexRequest(s: CoreState, from: NodeId, message: ReadIndexRequest): void {
  if (s.leading === undefined || s.leading.reads.length >= MAX_WAITING_READS) {
    s.send(from, { type: 'read-index-response', term: s.term, id: message.id, index: undefined })
    return
  }
  addLeaderRead(s, s.leading, undefined, from, message.id)
}

/**
 * Gives the read a position, and notes the commit index that the state must have reached. A leader that has not committed an entry of its own term
 * may not know the newest commit yet, so the read gets its index only after that.
 */
function addLeaderRead(
  s: CoreState,
  leading: Leading,
  ticket: number | undefined,
  from: NodeId | undefined,
  id: number
): void {
  const index = hasCommittedInTerm(s, leading) ? s.log.commitIndex : 0
  leading.reads.push({ ticket, from, id, position: ++leading.readPosition, index })
  releaseReads(s, leading)
}

/** Whether an entry of this leader's own term is committed. Only then does the leader know everything that was ever committed. */
export function hasCommittedInTerm(s: CoreState, leading: Leading): boolean {
  return s.log.commitIndex >= leading.noopIndex
}

/**
 * The position up to which reads are confirmed. In this term a quorum has answered messages that carried this position or a higher one, so this node
 * still led after these reads arrived.
 */
function confirmedPosition(s: CoreState, leading: Leading): number {
  return quorumReached(s.log.config.config, (id) =>
    id === s.id ? leading.readPosition : (leading.peers.get(id)?.readPosition ?? 0)
  )
}

/** Answers the confirmed reads. */
export function releaseReads(s: CoreState, leading: Leading): void {
  if (leading.reads.length === 0 || !hasCommittedInTerm(s, leading)) return
  const confirmed = confirmedPosition(s, leading)
  let done = 0
  while (done < leading.reads.length && leading.reads[done]!.position <= confirmed) {
    const waiting = leading.reads[done++]!
    const index = waiting.index === 0 ? s.log.commitIndex : waiting.index
    answer(s, waiting, index)
  }
  if (done > 0) leading.reads = leading.reads.slice(done)
}

function answer(s: CoreState, waiting: LeaderRead, index: number): void {
  if (waiting.ticket !== undefined) s.out.push({ type: 'read-ready', ticket: waiting.ticket, index })
  if (waiting.from !== undefined) {
    s.send(waiting.from, { type: 'read-index-response', term: s.term, id: waiting.id, index })
  }
}

/** Whether to send a round of heartbeats to confirm waiting reads. There is one round at a time. */
export function wantsReadRound(s: CoreState, leading: Leading): boolean {
  if (leading.reads.length === 0 || leading.readPosition <= leading.roundPosition) return false
  return confirmedPosition(s, leading) >= leading.roundPosition
}

/** Refuses all waiting reads, because this node no longer leads. */
export function dropLeaderReads(s: CoreState, leading: Leading): void {
  for (const waiting of leading.reads) {
    if (waiting.ticket !== undefined)
      s.refuse(waiting.ticket, 'leadership-lost', 'this node stopped leading before a quorum confirmed the read')
    if (waiting.from !== undefined) {
      s.send(waiting.from, { type: 'read-index-response', term: s.term, id: waiting.id, index: undefined })
    }
  }
  leading.reads = []
}

/** Measures the round trip to a quorum with a read position that belongs to no read. Called by each tick of a leader. */
export function beginProbe(s: CoreState, leading: Leading): void {
  if (adapts(s.options) && !s.isOnlyVoter) s.pace.probe ??= { position: ++leading.readPosition, atMs: s.nowMs }
}

export function endProbe(s: CoreState, leading: Leading, answering: Progress): void {
  const { probe } = s.pace
  if (probe === undefined || answering.readPosition < probe.position) return
  if (confirmedPosition(s, leading) < probe.position) return
  measureHeartbeats(s, probe.atMs)
  s.pace.probe = undefined
}

/** This node became leader, so it handles its own waiting reads itself. */
export function adoptFollowerReads(s: CoreState, leading: Leading): void {
  for (const { ticket } of s.followerReads.waiting.splice(0)) addLeaderRead(s, leading, ticket, undefined, 0)
}

/** Asks the leader about all waiting reads, unless a request is under way. Reads that arrive after a request wait for the next one. */
export function askLeader(s: CoreState): void {
  const { waiting, lastId } = s.followerReads
  if (waiting.length > 0 && waiting[0]!.id > lastId) sendRequest(s)
}

/** Sends a request for all waiting reads. It has a new number if a read has arrived since the last one. */
function sendRequest(s: CoreState): void {
  const reads = s.followerReads
  if (s.leader === undefined) return
  reads.lastId = reads.waiting.at(-1)!.id
  reads.sentAtMs = s.nowMs
  s.send(s.leader, { type: 'read-index-request', term: s.term, id: reads.lastId })
}

/** Handles the leader's answer. However late it comes, its index is valid for the reads that arrived before its request was first sent. */
export function onReadIndexResponse(s: CoreState, { id, index }: ReadIndexResponse): void {
  const reads = s.followerReads
  // If there is no index, the next tick repeats the request. Repeating it at once could loop at the speed of the network.
  if (index === undefined || id > reads.lastId) return
  const count = reads.waiting.findLastIndex((waiting) => waiting.id <= id) + 1
  for (const { ticket } of reads.waiting.splice(0, count)) s.out.push({ type: 'read-ready', ticket, index })
  askLeader(s)
}

/**
 * Repeats a request that was not answered, and refuses reads that were not confirmed in time. While the leader is heard, its answer may only be
 * late, so the reads wait as long as the longest timeout.
 */
export function tickFollowerReads(s: CoreState): void {
  const { waiting, sentAtMs } = s.followerReads
  if (waiting.length === 0) return
  const isHeard = s.leader !== undefined && s.nowMs - s.leaderContactMs < silenceMs(s)
  const limitMs = Math.max(READ_TIMEOUTS * timeoutMs(s), (isHeard && s.options.longestTimeoutMs) || 0)
  const detail = `no leader confirmed the read within ${Math.round(limitMs)} ms; the last known leader is ${s.leader ?? 'none'}`
  const count = waiting.findLastIndex(({ atMs }) => atMs < s.nowMs - limitMs) + 1
  for (const { ticket } of waiting.splice(0, count)) s.refuse(ticket, 'leadership-lost', detail)
  if (waiting.length > 0 && s.nowMs - sentAtMs >= s.options.heartbeatMs) sendRequest(s)
}
