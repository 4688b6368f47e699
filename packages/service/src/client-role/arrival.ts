/** Lets a client wait until its own write has come back to it in the stream from its server. */

import { pause } from '@quorate/base'

/** The wait is limited because the stream may be switching to another server. */
const ARRIVAL_MS = 3_000

/**
 * Polls until `hasArrived` returns true. It also resolves after the time limit or when the signal aborts, because the
 * write is committed and its caller must get a response in any case.
 */
export async function awaitArrival(hasArrived: () => boolean, signal?: AbortSignal, pauseMs = 5): Promise<void> {
  const endMs = performance.now() + ARRIVAL_MS
  while (!hasArrived() && performance.now() < endMs && (await pause(pauseMs, signal)));
}
