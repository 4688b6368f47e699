/**
 * A leader's `matchIndex` for a peer must be true: the entry there, and all before it, are on the peer's disk. Only a
 * peer that has moved on to a later term may have cut its log since.
 */

import type { CoreStatus, NodeId } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { NodeView } from './view.ts'

export class MatchIndex {
  readonly #views: readonly NodeView[]
  readonly #slotOf: ReadonlyMap<NodeId, number>

  constructor(views: readonly NodeView[], slotOf: ReadonlyMap<NodeId, number>) {
    this.#views = views
    this.#slotOf = slotOf
  }

  reports(view: NodeView, { term, peers }: CoreStatus): void {
    for (const { id, matchIndex } of peers) {
      const peer = this.#views[this.#slotOf.get(id) ?? -1]
      const chain = view.log.chainAt(matchIndex)
      if (peer === undefined || chain === undefined || peer.disk.hardState.term > term) continue
      if (peer.disk.log.holds(matchIndex, chain)) continue
      throw new Violation(
        'match-index',
        `n${view.slot}, which leads in term ${term}, believes that ${id} holds entry ${matchIndex}; its disk does not`
      )
    }
  }
}
