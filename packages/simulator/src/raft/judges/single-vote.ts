/**
 * Paper §5.2: a node votes at most once in a term, crashes included. The judge learns the votes from the node's answers
 * and its disk.
 */

import type { HardState, NodeId, Term } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { NodeView } from './view.ts'

export class SingleVote {
  /** For each slot, the votes as term → candidate. */
  readonly #votes: Map<Term, NodeId>[] = []
  readonly #durable: HardState[] = []

  /** The node voted for `candidate` in `term`. */
  voted(view: NodeView, term: Term, candidate: NodeId): void {
    let votes = this.#votes[view.slot]
    if (votes === undefined) {
      votes = new Map()
      this.#votes[view.slot] = votes
    }
    const known = votes.get(term)
    if (known === undefined) votes.set(term, candidate)
    else if (known !== candidate) {
      throw new Violation('single-vote', `n${view.slot} voted for ${known} and for ${candidate} in term ${term}`)
    }
  }

  /** The content of the node's disk changed. */
  durable(view: NodeView): void {
    const now = view.disk.hardState
    const before = this.#durable[view.slot]
    if (before === now) return
    this.#durable[view.slot] = now
    if (before !== undefined) {
      if (now.term < before.term) {
        throw new Violation('single-vote', `n${view.slot}'s durable term went back from ${before.term} to ${now.term}`)
      }
      if (now.term === before.term && before.votedFor !== undefined && now.votedFor === undefined) {
        throw new Violation('single-vote', `n${view.slot} forgot its vote for ${before.votedFor} in term ${now.term}`)
      }
    }
    if (now.votedFor !== undefined) this.voted(view, now.term, now.votedFor)
  }
}
