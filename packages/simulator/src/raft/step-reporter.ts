/**
 * Reports the steps of one core to the trace, the judges and the nemesis. Used by the nodes of both modes (`node.ts`
 * and `full/watched-core.ts`).
 */

import type { Effect, RaftCore, Term } from '../../../raft/src/core/types.ts'
import { TraceCode } from './history.ts'
import type { NodeView } from './judges/view.ts'
import type { Surroundings } from './surroundings.ts'

/** The judges compare the status of a node once in this many steps. */
const REPORT_EVERY_STEPS = 64

export class StepReporter {
  readonly #slot: number
  readonly #view: NodeView
  readonly #around: Surroundings
  readonly #beforeLeading: (() => void) | undefined
  #steps = 0
  /** The last term in which this node led and committed. */
  #committedInTerm: Term = 0

  /** @param beforeLeading - called when the node has become leader, before the judges learn of its new role */
  constructor(slot: number, view: NodeView, around: Surroundings, beforeLeading?: () => void) {
    this.#slot = slot
    this.#view = view
    this.#around = around
    this.#beforeLeading = beforeLeading
  }

  effect(core: RaftCore, effect: Effect): void {
    const { history, panel, admissions, onElection } = this.#around
    const slot = this.#slot
    const view = this.#view
    switch (effect.type) {
      case 'persist':
        history.note(TraceCode.persist, slot, effect.seq, view.log.lastIndex)
        return
      case 'apply':
        panel.handsToApply(view, effect.entries)
        if (view.role === 'leader' && this.#committedInTerm !== view.hardState.term) {
          this.#committedInTerm = view.hardState.term
          onElection(slot, 'commits')
        }
        history.note(TraceCode.apply, slot, view.handedToApply, effect.entries.length)
        return
      case 'role-changed':
        history.note(TraceCode.role, slot, effect.term, effect.role.length, effect.role)
        if (effect.role === 'leader') this.#beforeLeading?.()
        panel.roleChanged(view, effect.role, effect.term)
        if (effect.role === 'leader') onElection(slot, 'leads')
        else if (effect.role === 'candidate') onElection(slot, 'asks')
        return
      case 'config-changed': {
        const { index, committed, config } = effect
        history.note(TraceCode.config, slot, index, committed ? 1 : 0, JSON.stringify(config))
        const before = core.openConfigs().at(-2)
        if (view.role === 'leader' && before !== undefined) admissions.changed(view.id, index, before, config)
        return
      }
      case 'install-snapshot':
        view.installing = true
        return
      case 'compact':
        history.note(TraceCode.compact, slot, effect.base.index, 0)
        view.log.compact(effect.base)
        return
      case 'alarm':
        history.note(TraceCode.alarm, slot, 0, 0, `${effect.code}: ${effect.detail}`)
        return
      default:
        return
    }
  }

  /** All effects of a step have been reported. */
  stepped(core: RaftCore, nowMs: number): void {
    const { panel } = this.#around
    panel.stepped(this.#view)
    if (++this.#steps % REPORT_EVERY_STEPS === 0) panel.reports(this.#view, core.status(nowMs))
  }
}
