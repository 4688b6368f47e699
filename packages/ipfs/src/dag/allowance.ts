/** How the readers of DAGs report their memory and work to the request that they serve. `http/src/read-budget.ts` implements it. */

import { threadTurns } from '@quorate/base'

export interface Allowance {
  /** Whether memory or the processor is short, so that nothing should be read ahead. */
  readonly isShort: boolean
  /** Counts memory that the request keeps. A negative number gives it back. If it is too much, the next `turn` fails. */
  hold(bytes: number): void
  /**
   * Await this before each piece of work.
   *
   * @param work - as the number of bytes that could be sent in the same time
   * @param blockBytes - the size of a block that was just read. It counts as memory until the next block replaces it
   * @throws if the request must end
   */
  turn(work: number, blockBytes?: number): Promise<void>
}

/** The work of reading one block, whatever its size. */
export const BLOCK_WORK = 4096

/** For readers that serve no request. */
export const unlimited: Allowance = { isShort: false, hold: () => undefined, turn: () => threadTurns.next() }

/** The request needs more than a DAG of its size should. The code is that of the API. */
export class TooCostlyError extends Error {
  static override readonly name = 'TooCostlyError'
  override readonly name = TooCostlyError.name
  readonly code = 'rate-limited'
}
