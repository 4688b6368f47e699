/**
 * The part of the past that matters for safety: the leader of each term, the votes, and the committed entries. It is part of a state of the search.
 * So if two sequences of events lead to the same nodes with different histories, they lead to different states. Immutable: `after` returns the
 * history of the next state, or throws the violation. Votes of terms that are no longer on the voter's disk are forgotten, except in a plain search
 * (`votesAfter`).
 *
 * The judges of the simulator check the same rules, but their history only grows. The search also goes back, so the rules are implemented again here.
 */

import type { Entry, Index, NodeId, Term } from '../../../raft/src/core/types.ts'
import { Violation } from '../../src/violation.ts'
import type { NodeState, Nodes, Outcome } from './nodes.ts'
import { firstDropped } from './step-rules.ts'

interface CommittedEntry {
  readonly entry: Entry
  /** The term of the first node that considered the entry committed. */
  readonly term: Term
}

interface Facts {
  readonly committed: readonly CommittedEntry[]
  /** term → slot */
  readonly leaders: ReadonlyMap<Term, number>
  /** `slot@term` → candidate */
  readonly votes: ReadonlyMap<string, NodeId>
}

export interface SafetyHistory extends Facts {
  readonly id: number
  readonly hashes: Int32Array
  /** The histories that follow from this one, by the number of an outcome. Does not include the checks that involve other nodes. */
  readonly after: Map<number, SafetyHistory | Violation>
}

/** Stores each history once. */
export class SafetyHistories {
  readonly #nodes: Nodes
  readonly #plain: boolean
  readonly #byText = new Map<string, SafetyHistory>()
  readonly #byId: SafetyHistory[] = []
  /** Pairs of logs that were compared and match. */
  readonly #matching = new Set<number>()

  /** @param plain - keep the votes of past terms */
  constructor(nodes: Nodes, plain: boolean) {
    this.#nodes = nodes
    this.#plain = plain
  }

  get empty(): SafetyHistory {
    return this.#history({ committed: [], leaders: new Map(), votes: new Map() })
  }

  byId(id: number): SafetyHistory {
    return this.#byId[id] as SafetyHistory
  }

  /**
   * Checks the step of one node.
   *
   * @param group - all nodes after the step
   * @throws {Violation} when the step breaks a rule
   */
  after(history: SafetyHistory, outcome: Outcome, group: readonly NodeState[]): SafetyHistory {
    const { before, next } = outcome
    let result = history.after.get(outcome.id)
    if (result === undefined) {
      result = this.#alone(history, outcome)
      history.after.set(outcome.id, result)
    }
    if (result instanceof Violation) throw result
    if (next.logId !== before.logId) this.#checkMatching(next, group)
    if (result.committed.length > history.committed.length) {
      checkQuorum(this.#nodes, next, group)
      for (const node of group) if (node.role === 'leader') checkComplete(result.committed, node)
    }
    return result
  }

  #alone(history: SafetyHistory, { before, next, sent, crashed }: Outcome): SafetyHistory | Violation {
    try {
      const votes = votesAfter(this.#nodes, history, before, next, sent, this.#plain)
      const leads = next.role === 'leader' && history.leaders.get(next.term) !== next.slot
      if (leads) checkLeader(history, next)
      if (!crashed) checkKept(history, before, next)
      const committed = committedAfter(history, next)
      if (votes === undefined && !leads && committed === undefined) return history
      return this.#history({
        committed: committed ?? history.committed,
        leaders: leads ? new Map([...history.leaders, [next.term, next.slot]]) : history.leaders,
        votes: votes ?? history.votes
      })
    } catch (error) {
      if (error instanceof Violation) return error
      throw error
    }
  }

  #history(facts: Facts): SafetyHistory {
    const text = (name: (id: NodeId) => string, slot: (slot: number) => number): string => {
      const committed = facts.committed.map(({ entry, term }) => `${this.#nodes.label(entry, name)}c${term}`)
      const leaders = [...facts.leaders].map(([term, leader]) => `${term}:${slot(leader)}`).sort()
      const votes = [...facts.votes].map(([key, candidate]) => {
        const [voter, term] = key.split('@')
        return `${slot(Number(voter))}@${term}:${name(candidate)}`
      })
      return `history ${committed} ${leaders} ${votes.sort()}`
    }
    const same = text(
      (id) => id,
      (slot) => slot
    )
    let history = this.#byText.get(same)
    if (history === undefined) {
      history = { ...facts, id: this.#byId.length, hashes: this.#nodes.hashesOf(text), after: new Map() }
      this.#byText.set(same, history)
      this.#byId.push(history)
    }
    return history
  }

  /** Paper §5.3, Log Matching. An entry's chain covers all entries before it. */
  #checkMatching(after: NodeState, group: readonly NodeState[]): void {
    for (const other of group) {
      if (other.slot === after.slot) continue
      const pair = after.logId * 0x1_0000_0000 + other.logId
      if (this.#matching.has(pair)) continue
      checkMatching(after, other)
      this.#matching.add(pair)
    }
  }
}

/**
 * Paper §5.2: a node votes once in a term. Votes are recognized by messages and by the disk. A vote in a term that the disk has already left is wrong
 * for any candidate. So for such a term, the earlier vote need not be known.
 */
function votesAfter(
  nodes: Nodes,
  history: SafetyHistory,
  before: NodeState,
  after: NodeState,
  sent: Outcome['sent'],
  plain: boolean
): ReadonlyMap<string, NodeId> | undefined {
  const cast: [Term, NodeId][] = []
  for (const { to, message } of sent) {
    if (message.type === 'vote-response' && message.granted) cast.push([message.term, nodes.ids[to] as NodeId])
    if (message.type === 'vote-request') cast.push([message.term, nodes.ids[after.slot] as NodeId])
  }
  const { term, votedFor } = after.disk.hardState
  if (votedFor !== undefined) cast.push([term, votedFor])
  let votes: Map<string, NodeId> | undefined
  for (const [inTerm, candidate] of cast) {
    const key = `${after.slot}@${inTerm}`
    const known = (votes ?? history.votes).get(key)
    if (known === candidate) continue
    if (known !== undefined) {
      throw new Violation('single-vote', `n${after.slot} votes for ${known} and for ${candidate} in term ${inTerm}`)
    }
    if (!plain && inTerm < before.disk.hardState.term) {
      throw new Violation('single-vote', `n${after.slot} votes for ${candidate} in term ${inTerm}, which it had left`)
    }
    votes ??= new Map(history.votes)
    votes.set(key, candidate)
  }
  if (plain || term === before.disk.hardState.term) return votes
  for (const key of (votes ?? history.votes).keys()) {
    const [voter, inTerm] = key.split('@')
    if (Number(voter) !== after.slot || Number(inTerm) >= term) continue
    votes ??= new Map(history.votes)
    votes.delete(key)
  }
  return votes
}

/** Paper §5.2, Election Safety, and §5.4, Leader Completeness. */
function checkLeader(history: SafetyHistory, after: NodeState): void {
  const other = history.leaders.get(after.term)
  if (other !== undefined) {
    throw new Violation('election-safety', `n${other} and n${after.slot} both lead in term ${after.term}`)
  }
  checkComplete(history.committed, after)
}

function checkComplete(committed: readonly CommittedEntry[], leader: NodeState): void {
  for (const { entry, term } of committed) {
    if (term < leader.term && leader.log[entry.index - 1]?.chain !== entry.chain) {
      throw new Violation(
        'leader-completeness',
        `n${leader.slot} leads in term ${leader.term} without entry ${entry.index}, committed in term ${term}`
      )
    }
  }
}

/** A node in the term of a commit, or in a later one, must not drop committed entries. */
function checkKept(history: SafetyHistory, before: NodeState, after: NodeState): void {
  const dropped = firstDropped(before.log, after.log)
  if (dropped === 0) return
  for (const { entry, term } of history.committed) {
    if (entry.index < dropped || after.term < term) continue
    if (before.log[entry.index - 1]?.chain !== entry.chain) continue
    throw new Violation(
      'committed',
      `n${after.slot}, in term ${after.term}, drops entry ${entry.index}, committed in term ${term}`
    )
  }
}

function checkMatching(after: NodeState, other: NodeState): void {
  const shared = Math.min(after.log.length, other.log.length)
  for (let i = 0; i < shared; i++) {
    const mine = after.log[i] as Entry
    const theirs = other.log[i] as Entry
    if (mine.term === theirs.term && mine.chain !== theirs.chain) {
      throw new Violation('log-matching', `n${after.slot} and n${other.slot} differ at ${i + 1} of term ${mine.term}`)
    }
  }
}

/** Checks that there is only one committed history. Returns the longer history if the node has committed more entries, and undefined otherwise. */
function committedAfter(
  history: SafetyHistory,
  { slot, commitIndex, log, term }: NodeState
): readonly CommittedEntry[] | undefined {
  const shared = Math.min(commitIndex, history.committed.length)
  const last = history.committed[shared - 1]
  if (last !== undefined && log[shared - 1]?.chain !== last.entry.chain) {
    throw new Violation(
      'committed',
      `n${slot} considers entry ${shared} committed, but the group committed another one`
    )
  }
  if (commitIndex <= history.committed.length) return undefined
  const added = log.slice(history.committed.length, commitIndex).map((entry) => ({ entry, term }))
  return [...history.committed, ...added]
}

/** When an entry is first seen committed, it must be on the disks of a majority of every active set of voters. */
function checkQuorum(nodes: Nodes, after: NodeState, group: readonly NodeState[]): void {
  const { slot, commitIndex, log, term } = after
  const newest = log[commitIndex - 1] as Entry
  if (standsOnQuorum(nodes, after, newest, commitIndex, group)) return
  const holders = group.filter(({ disk }) => disk.entries[commitIndex - 1]?.chain === newest.chain)
  throw new Violation(
    'committed',
    `n${slot} considers entry ${commitIndex} committed in term ${term}, but it is durable only on [${holders.map((node) => `n${node.slot}`)}]`
  )
}

/**
 * Checks the majority by the active configuration, or by the one at the commit index, because a leader may have appended a configuration in the same
 * step.
 */
function standsOnQuorum(
  nodes: Nodes,
  after: NodeState,
  newest: Entry,
  commitIndex: Index,
  group: readonly NodeState[]
): boolean {
  const holds = (id: NodeId): boolean => group[nodes.slotOf(id)]?.disk.entries[commitIndex - 1]?.chain === newest.chain
  const majority = (voters: readonly NodeId[]): boolean =>
    voters.length === 0 || voters.filter(holds).length * 2 > voters.length
  return nodes
    .configsOf(after)
    .some(({ voters, outgoing }) => majority(voters) && majority(outgoing) && voters.length > 0)
}
