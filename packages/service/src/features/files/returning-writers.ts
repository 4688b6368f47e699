/**
 * Lets the writers of a large batch return with their next changes before the next batch begins (`queue.ts`). Most of
 * the cost of a batch is fixed, and without this wait the writers would take turns in two batches of half the size.
 */

import { pause } from '@quorate/base'

const LEAST_WRITERS = 4
const LONGEST_WAIT_MS = 100
const STEP_MS = 4

/** Waits until `count` more changes are waiting, but at most half as long as their batch has taken. */
export async function awaitReturning(
  waiting: ReadonlySet<unknown>,
  count: number,
  batchMs: number,
  signal: AbortSignal
): Promise<void> {
  if (count < LEAST_WRITERS) return
  const expected = waiting.size + count
  for (
    let leftMs = Math.min(batchMs / 2, LONGEST_WAIT_MS);
    leftMs > STEP_MS && waiting.size < expected;
    leftMs -= STEP_MS
  )
    if (!(await pause(STEP_MS, signal))) return
}
