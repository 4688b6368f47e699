/**
 * Checks a promise at the place where it is made: before a copy is acknowledged, and before a pin or block is dropped.
 * A check fails only because of a bug. It then refuses that one action, and the process goes on.
 */

import type { Logger } from './types.ts'

const watches = new Set<InvariantWatch>()

/**
 * @param problem - describes what is wrong, with the values that show it
 * @throws {Error} unless the condition holds. Every `InvariantWatch` of this thread is told first, so a caller that
 *   ignores the error cannot hide it
 */
export function invariant(condition: boolean, problem: () => string): asserts condition {
  if (condition) return
  const text = problem()
  for (const watch of watches) watch.note(text)
  throw new Error(`an internal check has failed: ${text}`)
}

/** Logs and counts the failed checks of this thread, until it is disposed. */
export class InvariantWatch implements Disposable {
  failureCount = 0
  readonly #logger: Pick<Logger, 'error'>

  constructor(logger: Pick<Logger, 'error'>) {
    this.#logger = logger
    watches.add(this)
  }

  note(problem: string): void {
    this.failureCount++
    this.#logger.error({ invariant: problem }, 'an action was refused, because an internal check has failed')
  }

  [Symbol.dispose](): void {
    watches.delete(this)
  }
}
