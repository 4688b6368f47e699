/**
 * Requests of clients and the nemesis to one node of the core mode: proposals, reads, changes of members and transfers
 * of leadership. Every request is answered once, at the latest when the node crashes.
 *
 * Called by `node.ts`; answers that need the state go through `applier.ts`.
 */

import { type Effect, EntryKind, type Index, type Input, type NodeId } from '../../../raft/src/core/types.ts'
import { Violation } from '../violation.ts'
import { TraceCode } from './history.ts'
import { intakeBounded } from './judges/intake.ts'
import type { Settle } from './outcome.ts'
import type { NodeSurroundings, SteppedNode } from './surroundings.ts'

interface Request {
  readonly settle: Settle
  readonly knownAtStart: Index
  readonly askedAt: number
}

export class Requests {
  readonly #node: SteppedNode
  readonly #around: NodeSurroundings
  #ticket = 0
  readonly #tickets = new Map<number, Request>()

  constructor(node: SteppedNode, around: NodeSurroundings) {
    this.#node = node
    this.#around = around
  }

  /** The node crashed. Returns the requests that were not answered. */
  crashed(): readonly Request[] {
    const waiting = [...this.#tickets.values()]
    this.#tickets.clear()
    return waiting
  }

  propose(payloads: readonly Uint8Array[], settle: Settle): void {
    this.#request(settle, (ticket) => ({ type: 'propose', ticket, payloads }))
  }

  read(settle: Settle): void {
    this.#request(settle, (ticket) => ({ type: 'read', ticket }))
  }

  changeMembers(voters: readonly NodeId[], learners: readonly NodeId[], settle: Settle): void {
    this.#request(settle, (ticket) => ({ type: 'change-members', ticket, change: { voters, learners } }))
  }

  transfer(to: NodeId | undefined, settle: Settle): void {
    if (to !== undefined) this.#around.panel.conduct?.transferRequested(this.#node.view, to)
    this.#request(settle, (ticket) => ({ type: 'transfer', ticket, to }))
  }

  #request(settle: Settle, make: (ticket: number) => Input): void {
    if (this.#node.core === undefined) {
      settle({ type: 'unknown' })
      return
    }
    const { panel } = this.#around
    const ticket = ++this.#ticket
    this.#tickets.set(ticket, {
      settle,
      knownAtStart: panel.promises.known,
      askedAt: panel.confirmations?.asked() ?? 0
    })
    this.#node.whenAwake(() => this.#node.step(make(ticket)))
  }

  /** Passes on the core's answer to a request. */
  answer(effect: Extract<Effect, { ticket: number }>): void {
    const { history, panel } = this.#around
    const request = this.#tickets.get(effect.ticket)
    if (request === undefined) {
      throw new Violation(
        'answers',
        `n${this.#node.slot} answers request ${effect.ticket}, which does not exist or was already answered: ${effect.type}`
      )
    }
    this.#tickets.delete(effect.ticket)
    switch (effect.type) {
      case 'proposed':
        history.note(TraceCode.proposed, this.#node.slot, effect.first, effect.last)
        // A membership change is exempt from the limit, because the group may need it to recover.
        if (panel.conduct !== undefined && this.#node.core?.entry(effect.last)?.kind === EntryKind.command) {
          intakeBounded(
            this.#node.view,
            effect,
            this.#node.core.status(this.#node.nowMs).appliedIndex,
            this.#around.profile.core
          )
        }
        this.#node.applier.proposed(effect.last, effect.term, request.settle)
        return
      case 'refused':
        history.note(TraceCode.refused, this.#node.slot, effect.ticket, effect.reason.length, effect.reason)
        request.settle({ type: 'refused', reason: effect.reason, leader: effect.leader })
        return
      case 'read-ready':
        history.note(TraceCode.readReady, this.#node.slot, effect.index, request.knownAtStart)
        panel.promises.readReady(this.#node.slot, effect.index, request.knownAtStart)
        panel.confirmations?.confirmed(this.#node.view, request.askedAt, this.#node.view.log.config(0))
        this.#node.applier.readable(effect.index, request.settle)
        return
      case 'transferred':
        request.settle({ type: 'transferred' })
    }
  }
}
