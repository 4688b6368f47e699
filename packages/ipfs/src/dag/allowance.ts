/**
 * The interface through which code that reads a DAG reports its memory use and its work to the request that it serves,
 * so that one request cannot overload the process. `http/src/read-budget.ts` implements it.
 */

import { threadTurns } from '@quorate/base'

export interface Allowance {
  /** Whether memory or processor time is scarce. No blocks should be read ahead while this is true. */
  readonly isShort: boolean
  /**
   * Adds to the memory that the request is using. A negative number releases memory. If the request uses too much, the
   * next `turn` fails.
   */
  hold(bytes: number): void
  /**
   * Waits until the request may do its next piece of work. Await this before each piece.
   *
   * @param work - the cost of the work, expressed as the number of bytes that could be sent in the same time
   * @param blockBytes - the size of a block that was just read. It counts towards the request's memory until the next
   *   block replaces it
   * @throws if the request must be aborted
   */
  turn(work: number, blockBytes?: number): Promise<void>
  /**
   * Reports progress that adds nothing to the response. Only a walk that visits each stored block once may call this,
   * because it lifts the limit on work without output.
   */
  advance?(): void
}

/** The fixed cost of reading one block, in the unit of `Allowance.turn`. */
export const BLOCK_WORK = 4096

/**
 * An allowance without limits, for readers that do not serve a request. It still lets other tasks of the thread run.
 */
export const unlimited: Allowance = { isShort: false, hold: () => undefined, turn: () => threadTurns.next() }
