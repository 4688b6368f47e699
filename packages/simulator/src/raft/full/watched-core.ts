/**
 * Wraps the real core for the real driver: it reports all inputs and effects to the judges, and changes nothing.
 * Created by `full-node.ts`.
 */

import type {
  ClusterConfig,
  CoreStatus,
  Effect,
  Index,
  Input,
  LogBase,
  RaftCore,
  Term
} from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import { TraceCode } from '../history.ts'
import { REFUSED_MESSAGE_CODES } from '../judges/refused-message.ts'
import type { NodeView } from '../judges/view.ts'
import type { Surroundings } from '../surroundings.ts'
import { overriding } from './bugs.ts'

/** The judges compare the status of a node once in this many steps. */
const REPORT_EVERY_STEPS = 64

export interface WatchInit extends Pick<Surroundings, 'world' | 'history' | 'panel' | 'onElection'> {
  readonly slot: number
  readonly view: NodeView
  /** Runs a judge, and keeps its error. */
  readonly judge: (task: () => void) => void
  readonly alive: () => boolean
  /** Whether a snapshot at this base is on the node's disk. */
  readonly stored: (base: LogBase) => boolean
  readonly onConfig: (index: Index, config: ClusterConfig) => void
  /** The node refused a message that no correct node sends. */
  readonly onRefusedMessage: (detail: string) => void
}

export function watchCore(core: RaftCore, init: WatchInit): RaftCore {
  const watch = new Watch(core, init)
  return overriding(core, { step: (input, nowMs, out) => watch.step(input, nowMs, out) })
}

class Watch {
  readonly #core: RaftCore
  readonly #init: WatchInit
  #steps = 0
  /** The last term in which this node led and committed. */
  #committedInTerm: Term = 0

  constructor(core: RaftCore, init: WatchInit) {
    this.#core = core
    this.#init = init
  }

  step(input: Input, nowMs: number, out: Effect[]): void {
    const { panel, view, judge, alive } = this.#init
    if (!alive()) return
    judge(() => {
      panel.steps(view)
      if (input.type === 'snapshot-ready' || input.type === 'snapshot-installed') this.#requireStored(input.base)
      if (input.type === 'snapshot-installed') {
        panel.installed(view)
        view.installing = false
      } else if (input.type === 'snapshot-failed') view.installing = false
    })
    const from = out.length
    this.#core.step(input, nowMs, out)
    const effects = out.slice(from)
    judge(() => {
      for (const effect of effects) {
        if (effect.type === 'persist') {
          panel.persists(view, effect, () => this.#core.status(nowMs).commitIndex)
        }
      }
      for (const effect of effects) this.#tell(effect)
      panel.stepped(view)
      if (++this.#steps % REPORT_EVERY_STEPS === 0) panel.reports(view, this.#core.status(nowMs) as CoreStatus)
    })
  }

  /** Checks that a snapshot at `base` is on disk, because the core may rely on it from now on. */
  #requireStored(base: LogBase): void {
    if (this.#init.stored(base)) return
    throw new Violation(
      'snapshot-durable',
      `${this.#init.view.id} relies on a snapshot at ${base.index} that is not on its disk`
    )
  }

  #tell(effect: Effect): void {
    const { panel, view, slot, history, world, onElection } = this.#init
    switch (effect.type) {
      case 'persist':
        history.note(TraceCode.persist, slot, effect.seq, view.log.lastIndex)
        break
      case 'apply':
        panel.handsToApply(view, effect.entries)
        if (view.role === 'leader' && this.#committedInTerm !== view.hardState.term) {
          this.#committedInTerm = view.hardState.term
          onElection(slot, 'commits')
        }
        history.note(TraceCode.apply, slot, view.handedToApply, effect.entries.length)
        break
      case 'role-changed':
        history.note(TraceCode.role, slot, effect.term, effect.role.length, effect.role)
        // The leader may announce what it learned as a follower, because the driver sends messages at the end of its
        // turn.
        if (effect.role === 'leader') panel.committed.observed(view, this.#core.status(world.nowUs / 1000).commitIndex)
        panel.roleChanged(view, effect.role, effect.term)
        if (effect.role === 'leader') onElection(slot, 'leads')
        else if (effect.role === 'candidate') onElection(slot, 'asks')
        break
      case 'config-changed':
        history.note(TraceCode.config, slot, effect.index, effect.committed ? 1 : 0, JSON.stringify(effect.config))
        this.#init.onConfig(effect.index, effect.config)
        break
      case 'install-snapshot':
        view.installing = true
        history.note(TraceCode.snapshot, slot, effect.base.index, effect.base.term, 'is fetched')
        break
      case 'compact':
        view.log.compact(effect.base)
        history.note(TraceCode.compact, slot, effect.base.index, 0)
        break
      case 'alarm':
        history.note(TraceCode.alarm, slot, 0, 0, `${effect.code}: ${effect.detail}`)
        if (REFUSED_MESSAGE_CODES.includes(effect.code)) this.#init.onRefusedMessage(effect.detail)
        break
      default:
        break
    }
  }
}
