/**
 * Paper §5.4.3, State Machine Safety: all nodes apply the same entries at the same indexes, in order, each once, and
 * only after the entry is on their own disk. The state machine computes a digest of its state; states at the same index
 * must have the same digest.
 */

import type { Entry, Index } from '../../../../raft/src/core/types.ts'
import { Violation } from '../../violation.ts'
import type { StateImage } from '../disk.ts'
import type { NodeView } from './view.ts'

export class StateMachineSafety {
  /** For each index, the chain of the entry that a node applied there. */
  readonly #applied: number[] = []
  /** For each index, the digest of the state. */
  readonly #digests: number[] = []

  /** The node passes `entries` to its state machine. */
  handsOver(view: NodeView, entries: readonly Entry[]): void {
    for (const entry of entries) {
      const { index } = entry
      if (index !== view.handedToApply + 1) {
        throw new Violation('state-machine-safety', `n${view.slot} applies entry ${index} after ${view.handedToApply}`)
      }
      view.handedToApply = index
      const known = this.#applied[index]
      if (known === undefined) this.#applied[index] = entry.chain
      else if (known !== entry.chain) {
        throw new Violation(
          'state-machine-safety',
          `n${view.slot} applies another entry ${index} than was applied elsewhere`
        )
      }
      if (view.disk.log.chainAt(index) !== entry.chain) {
        throw new Violation(
          'state-machine-safety',
          `n${view.slot} applies entry ${index}, which is not on its own disk`
        )
      }
    }
  }

  /** The state of the node has reached an index, because it applied entries or restored a snapshot. */
  stands(slot: number, state: StateImage): void {
    const known = this.#digests[state.index]
    if (known === undefined) this.#digests[state.index] = state.digest
    else if (known !== state.digest) {
      throw new Violation('state-machine-safety', `n${slot}'s state at ${state.index} differs from another's there`)
    }
  }

  /** A snapshot replaced the state. The index must not decrease. */
  restores(view: NodeView, index: Index): void {
    if (index < view.handedToApply) {
      throw new Violation(
        'state-machine-safety',
        `n${view.slot} restores a snapshot at ${index}, having applied ${view.handedToApply}`
      )
    }
    view.handedToApply = index
  }
}
