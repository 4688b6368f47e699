/**
 * Paper §5.2, Election Safety: a term has at most one leader. A node leads if it reports so, or if it sends messages of
 * a leader.
 */

import type { Term } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { NodeView } from './view.ts'

export class ElectionSafety {
  readonly #leaderOf = new Map<Term, number>()

  /** @returns whether this was not known before */
  leads(view: NodeView, term: Term): boolean {
    const known = this.#leaderOf.get(term)
    if (known === view.slot) return false
    if (known !== undefined) {
      throw new Violation('election-safety', `n${known} and n${view.slot} both lead in term ${term}`)
    }
    this.#leaderOf.set(term, view.slot)
    return true
  }

  get terms(): number {
    return this.#leaderOf.size
  }
}
