/**
 * A follower's side of replication (paper §5.3, figure 2 "AppendEntries RPC, receiver implementation"): checks that the logs agree, cuts conflicting
 * entries, appends new ones, commits what was verified, and answers once the entries are durable.
 */

import { entryFault } from './announcements.ts'
import { decodeConfig } from './members.ts'
import type { AppendEntriesRequest, AppendEntriesResponse } from './messages.ts'
import { isIntact, payloadOf } from './record.ts'
import { heardLeader } from './roles.ts'
import type { CoreState } from './state.ts'
import { type Entry, EntryKind, type Index, type NodeId } from './types.ts'

/** Handles a message of the leader of this node's own term (`raft.ts` has raised the term already). */
export function onAppendEntriesRequest(s: CoreState, from: NodeId, message: AppendEntriesRequest): void {
  heardLeader(s, from)
  if (s.installing !== undefined) {
    // A snapshot is about to replace the log. Entries appended now would disappear after they were acknowledged.
    const { index } = s.installing
    s.send(from, {
      type: 'install-snapshot-response',
      term: s.term,
      index,
      outcome: 'fetching',
      readPosition: message.readPosition
    })
    return
  }
  const fault = messageFault(s, message)
  if (fault !== undefined) {
    const isLost = message.entries.some((entry) => replacesCommitted(s, entry))
    s.alarm(isLost ? 'commit-lost' : 'bad-append', `${from} sent entries that are not valid: ${fault}`, from)
    return
  }
  if (!agreesAtPrevious(s, message)) {
    refuse(s, from, message)
    return
  }
  takeEntries(s, message)
  const matchIndex = message.prevIndex + message.entries.length
  commitVerified(s, message.commitIndex, matchIndex)
  acknowledge(s, from, message, matchIndex)
}

/**
 * Whether this log contains the entry before the message's entries. Heartbeats are checked as well. Everything up to the base is committed, so every
 * leader has it.
 */
function agreesAtPrevious(s: CoreState, message: AppendEntriesRequest): boolean {
  const { prevIndex, prevTerm } = message
  if (prevIndex < s.log.base.index) return true
  return s.log.termAt(prevIndex) === prevTerm
}

/** Refuses, and says up to where the logs could agree. So the leader needs one message per term instead of one per entry. */
function refuse(s: CoreState, to: NodeId, message: AppendEntriesRequest): void {
  const log = s.log
  const hintIndex = Math.max(log.lastIndexWithin(message.prevIndex, message.prevTerm), log.base.index)
  s.send(to, {
    type: 'append-entries-response',
    term: s.term,
    success: false,
    index: message.prevIndex,
    hintIndex,
    hintTerm: log.termAt(hintIndex) ?? 0,
    readPosition: message.readPosition,
    health: s.reportedHealth,
    priority: s.options.priority
  })
}

/**
 * Appends new entries. Existing ones stay, however old the message is: only an entry with another term at the same index is a conflict, and only a
 * conflict cuts the log.
 */
function takeEntries(s: CoreState, message: AppendEntriesRequest): void {
  for (const entry of message.entries) takeEntry(s, entry)
}

/** Takes an entry that passed `messageFault`. If this log has an entry with the same index and term, it is the same entry. */
function takeEntry(s: CoreState, entry: Entry): void {
  const log = s.log
  if (entry.index <= log.base.index) return
  if (entry.index <= log.lastIndex) {
    if (log.termAt(entry.index) === entry.term) return
    s.truncateLog(entry.index)
  }
  log.append(entry)
}

/** Takes over the leader's commit index, but only as far as this message has verified the log. */
function commitVerified(s: CoreState, leaderCommit: Index, matchIndex: Index): void {
  s.log.commitIndex = Math.max(s.log.commitIndex, Math.min(leaderCommit, matchIndex))
}

/**
 * The index up to which this node acknowledges entries. If too many entries wait for the state machine, it acknowledges only the applied ones. Then
 * the leader's window fills up, and this log stops growing. Later heartbeats fetch the rest of the answer when the state has caught up. If no
 * committed entry waits to be applied, there is nothing to wait for.
 */
function digestibleIndex({ log, options }: CoreState): Index {
  if (log.appliedIndex === log.commitIndex) return log.lastIndex
  const waiting = log.lastIndex - log.appliedIndex
  const tooMuch = waiting > options.maxUncommittedEntries || log.unappliedBytes > options.maxUncommittedBytes
  return tooMuch ? log.appliedIndex : log.lastIndex
}

/**
 * Acknowledges entries as far as the message verified them and the disk has them. The answer to entries waits for the disk. The answer to a
 * heartbeat does not, and reports what is durable now, so that a node with a slow disk does not look dead.
 */
function acknowledge(s: CoreState, to: NodeId, message: AppendEntriesRequest, matchIndex: Index): void {
  const heartbeat = message.entries.length === 0
  const held = heartbeat ? Math.min(matchIndex, s.log.durableIndex) : matchIndex
  const index = Math.min(held, digestibleIndex(s))
  const response: AppendEntriesResponse = {
    type: 'append-entries-response',
    term: s.term,
    success: true,
    index,
    hintIndex: 0,
    hintTerm: 0,
    readPosition: message.readPosition,
    health: s.reportedHealth,
    priority: s.options.priority
  }
  s.send(to, response, index)
}

/**
 * Why no leader that keeps to the protocol can have sent this message; undefined if one can. Such a message is dropped before it touches
 * anything, because no message of a peer may stop this node. The checksum is computed only for entries that this log does not hold.
 */
function messageFault(s: CoreState, message: AppendEntriesRequest): string | undefined {
  const { log } = s
  let index = message.prevIndex
  let term = message.prevTerm
  let chain = message.prevChain
  if (log.termAt(index) === term && log.chainAt(index) !== chain) {
    return `entry ${index} of term ${term} is another one here`
  }
  for (const entry of message.entries) {
    if (entry.index !== index + 1) return `entry ${entry.index} follows ${index}`
    if (entry.term < term || entry.term > message.term) {
      return `entry ${entry.index} of term ${entry.term} lies between terms ${term} and ${message.term}`
    }
    const held = log.termAt(entry.index) === entry.term || entry.index <= log.base.index
    const same = held && (log.chainAt(entry.index) ?? entry.chain) === entry.chain
    if (!same && !isIntact(entry, chain, s.checksum)) return `entry ${entry.index} fails its checksum`
    if (!same && held) return `entry ${entry.index} of term ${entry.term} is another one here`
    const fault = held ? undefined : newEntryFault(s, entry)
    if (fault !== undefined) return fault
    index = entry.index
    term = entry.term
    chain = entry.chain
  }
  return undefined
}

/**
 * Every leader has what is committed (paper §5.4), and a node never takes back what it applied. If a leader has another entry there, a majority has lost
 * its data, for example because it was restored from older copies.
 */
function replacesCommitted({ log }: CoreState, { index, term }: Entry): boolean {
  return index > log.base.index && index <= log.commitIndex && log.termAt(index) !== term
}

/** Why this log cannot take an entry that it does not hold. */
function newEntryFault(s: CoreState, entry: Entry): string | undefined {
  if (replacesCommitted(s, entry)) {
    return `entry ${entry.index} of term ${entry.term} would replace one that is committed here`
  }
  if (entry.kind === EntryKind.config && decodeConfig(payloadOf(entry)) === undefined) {
    return `entry ${entry.index} should contain a configuration, but does not`
  }
  // This node cannot skip the entry, because its state would then differ from that of the others.
  return entryFault(entry, s.supportedLevel)
}
