/**
 * A leader may answer a read only when a quorum has answered messages sent after the read arrived (dissertation §6.4),
 * because another node may lead by then. Messages carry a read position and answers return it, so the first message
 * with a position bounds the age of the answer. Checks only reads of the leader itself. Left out with
 * `consequencesOnly`.
 */

import type { Message } from '../../../../raft/src/core/messages.ts'
import { quorumReached } from '../../../../raft/src/core/quorum.ts'
import type { ClusterConfig, NodeId } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { NodeView } from './view.ts'

interface Round {
  /** For each read position, when the first message with it was sent. */
  readonly sentAt: Map<number, number>
  /** For each peer, the highest position that it returned. */
  readonly echoed: Map<NodeId, number>
}

export class ReadConfirmation {
  readonly #rounds: Round[] = []
  #now = 0

  /** A read arrived. @returns the time */
  asked(): number {
    return ++this.#now
  }

  /** The node became leader, or started. */
  begins(view: NodeView): void {
    this.#rounds[view.slot] = { sentAt: new Map(), echoed: new Map() }
  }

  sends(view: NodeView, message: Message): void {
    if (message.type !== 'append-entries-request' && message.type !== 'install-snapshot-request') return
    const { sentAt } = this.#rounds[view.slot] as Round
    if (!sentAt.has(message.readPosition)) sentAt.set(message.readPosition, ++this.#now)
  }

  receives(view: NodeView, from: NodeId, message: Message): void {
    if (message.type !== 'append-entries-response' && message.type !== 'install-snapshot-response') return
    if (message.term !== view.hardState.term) return
    const { echoed } = this.#rounds[view.slot] as Round
    echoed.set(from, Math.max(echoed.get(from) ?? 0, message.readPosition))
  }

  /** The node reports that a read may be served. @param askedAt - when the read arrived */
  confirmed(view: NodeView, askedAt: number, config: ClusterConfig): void {
    if (view.role !== 'leader') return
    const { sentAt, echoed } = this.#rounds[view.slot] as Round
    const since = quorumReached(config, (id) =>
      id === view.id ? Number.POSITIVE_INFINITY : (sentAt.get(echoed.get(id) ?? -1) ?? Number.NEGATIVE_INFINITY)
    )
    if (since < askedAt) {
      throw new Violation(
        'read-confirmation',
        `n${view.slot} serves a read in term ${view.hardState.term}, but no quorum answered a message that was sent after the read arrived`
      )
    }
  }
}
