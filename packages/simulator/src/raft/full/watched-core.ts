/**
 * Wraps the real core for the real driver: it reports all inputs and effects to the judges, and changes nothing.
 * Created by `full-node.ts`.
 */

import { forwardTo } from '@quorate/base'
import type { Effect, Input, LogBase, RaftCore } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import { TraceCode } from '../history.ts'
import { REFUSED_MESSAGE_CODES } from '../judges/refused-message.ts'
import type { NodeView } from '../judges/view.ts'
import { StepReporter } from '../step-reporter.ts'
import type { Surroundings } from '../surroundings.ts'

export interface WatchInit {
  readonly slot: number
  readonly view: NodeView
  /** Runs a judge, and keeps its error. */
  readonly judge: (task: () => void) => void
  readonly alive: () => boolean
  /** Whether a snapshot at this base is on the node's disk. */
  readonly stored: (base: LogBase) => boolean
  /** The node refused a message that no correct node sends. */
  readonly onRefusedMessage: (detail: string) => void
}

export function watchCore(core: RaftCore, around: Surroundings, init: WatchInit): RaftCore {
  const { panel, history, world } = around
  const { slot, view, judge } = init
  // The leader may announce what it learned as a follower, because the driver sends messages at the end of its turn.
  const beforeLeading = (): void => panel.committed.observed(view, core.status(world.nowUs / 1000).commitIndex)
  const reporter = new StepReporter(slot, view, around, beforeLeading)

  /** Checks that a snapshot at `base` is on disk, because the core may rely on it from now on. */
  function requireStored(base: LogBase): void {
    if (init.stored(base)) return
    throw new Violation('snapshot-durable', `${view.id} relies on a snapshot at ${base.index} that is not on its disk`)
  }

  function report(effect: Effect): void {
    reporter.effect(core, effect)
    if (effect.type === 'install-snapshot') {
      history.note(TraceCode.snapshot, slot, effect.base.index, effect.base.term, 'is fetched')
    }
    if (effect.type === 'alarm' && REFUSED_MESSAGE_CODES.includes(effect.code)) init.onRefusedMessage(effect.detail)
  }

  function step(input: Input, nowMs: number, out: Effect[]): void {
    if (!init.alive()) return
    judge(() => {
      panel.steps(view)
      if (input.type === 'snapshot-ready' || input.type === 'snapshot-installed') requireStored(input.base)
      if (input.type === 'snapshot-installed') {
        panel.installed(view)
        view.installing = false
      } else if (input.type === 'snapshot-failed') view.installing = false
    })
    const from = out.length
    core.step(input, nowMs, out)
    const effects = out.slice(from)
    judge(() => {
      for (const effect of effects) {
        if (effect.type === 'persist') {
          panel.persists(view, effect, () => core.status(nowMs).commitIndex)
        }
      }
      for (const effect of effects) report(effect)
      reporter.stepped(core, nowMs)
    })
  }

  return forwardTo(() => core, { step })
}
