/**
 * Requests of clients and the nemesis to one node of the full mode, through the functions that an application calls.
 * Every request is answered once, at the latest when the process dies. Called by `full-node.ts`.
 */

import type { Raft } from '../../../../raft/src/api.ts'
import type { NodeId } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { SimActor } from '../actor.ts'
import { TraceCode } from '../history.ts'
import type { Outcome, Settle } from '../outcome.ts'
import { serialOf } from '../sessions.ts'
import type { Surroundings } from '../surroundings.ts'
import { outcomeOf } from './outcome.ts'
import type { SimulatedProcess } from './process.ts'
import type { RegisterMachine } from './register-machine.ts'

/** A running process that receives requests. */
export interface RunningNode {
  readonly process: SimulatedProcess
  /** The requests that are not answered yet. */
  readonly waiting: Set<Settle>
  raft: Raft<number> | undefined
  machine: RegisterMachine | undefined
}

/** The part of `FullSurroundings` that requests need. */
interface RequestSurroundings extends Surroundings {
  readonly judge: (task: () => void) => void
}

export class FullRequests {
  readonly #node: Pick<SimActor, 'slot' | 'view'>
  readonly #running: () => RunningNode | undefined
  readonly #around: RequestSurroundings

  /** @param running - returns the process that is running now, if there is one */
  constructor(
    node: Pick<SimActor, 'slot' | 'view'>,
    running: () => RunningNode | undefined,
    around: RequestSurroundings
  ) {
    this.#node = node
    this.#running = running
    this.#around = around
  }

  propose(payloads: readonly Uint8Array[], settle: Settle): void {
    const { panel, judge, history } = this.#around
    this.#request(settle, async (raft) => {
      const committed = await raft.proposeMany(payloads)
      const last = committed[committed.length - 1]
      if (last === undefined) return { type: 'unknown' }
      history.note(TraceCode.acknowledged, this.#node.slot, last.index, last.term)
      judge(() => {
        if (committed.some(({ result }, n) => result !== serialOf(payloads[n] as Uint8Array))) {
          throw new Violation('client-promises', `n${this.#node.slot} answers a write with the result of another`)
        }
        const chain = this.#node.view.log.chainAt(last.index) ?? panel.committed.chainAt(last.index)
        panel.promises.acknowledged(this.#node.slot, last.index, chain ?? -1)
      })
      return { type: 'acknowledged', index: last.index, term: last.term }
    })
  }

  read(settle: Settle): void {
    const { panel, judge } = this.#around
    const { known } = panel.promises
    this.#request(settle, async (raft, machine) => {
      const index = await raft.readBarrier()
      const { state } = machine
      judge(() => {
        panel.promises.readReady(this.#node.slot, Math.min(index, state.index), known)
        panel.promises.readServed(state.index)
      })
      return { type: 'read', index: state.index, registers: state.registers }
    })
  }

  changeMembers(voters: readonly NodeId[], learners: readonly NodeId[], settle: Settle): void {
    this.#request(settle, async (raft) => {
      await raft.changeMembers({ voters, learners })
      return { type: 'transferred' }
    })
  }

  transfer(to: NodeId | undefined, settle: Settle): void {
    this.#request(settle, async (raft) => {
      await raft.transferLeadership(to)
      return { type: 'transferred' }
    })
  }

  #request(settle: Settle, ask: (raft: Raft<number>, machine: RegisterMachine) => Promise<Outcome>): void {
    const running = this.#running()
    if (running === undefined) {
      settle({ type: 'unknown' })
      return
    }
    const once: Settle = (outcome) => {
      if (running.waiting.delete(once)) settle(outcome)
    }
    running.waiting.add(once)
    running.process.happens(() => {
      const { raft, machine } = running
      if (raft === undefined || machine === undefined) {
        once({ type: 'refused', reason: 'not-leader', leader: undefined })
        return
      }
      ask(raft, machine).then(once, (error: unknown) => once(outcomeOf(error)))
    })
  }
}
