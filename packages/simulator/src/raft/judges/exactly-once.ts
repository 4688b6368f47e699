/**
 * Dissertation §6.3: a command of a session takes effect at one index, the same on every node, however many copies of
 * it are in the log.
 */

import type { Index } from '../../../../raft/src/core/types.ts'
import type { SessionStamp } from '../../../../raft/src/sessions/session-table.ts'
import { Violation } from '../../violation.ts'

export class ExactlyOnce {
  readonly #effects = new Map<string, Index>()

  /** The state machine of the node applied the command at `index`. */
  tookEffect(slot: number, { session, sequence }: SessionStamp, index: Index): void {
    const key = `${session} ${sequence}`
    const known = this.#effects.get(key)
    if (known === undefined) this.#effects.set(key, index)
    else if (known !== index) {
      throw new Violation(
        'exactly-once',
        `n${slot} applied command ${sequence} of session ${session} at ${index}, and it took effect at ${known}`
      )
    }
  }
}
