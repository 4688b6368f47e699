/** Limits the memory of a process that runs many simulations. */

import { Session } from 'node:inspector/promises'
import { setImmediate as nextTurn } from 'node:timers/promises'

/** A larger heap slows down every collection in the next simulation. */
const LARGE_HEAP_BYTES = 2 ** 28

/** V8's caches keep ended simulations alive through ordinary collections, until the process runs out of memory. */
export async function freeEndedSimulations(): Promise<void> {
  if (process.memoryUsage().heapUsed < LARGE_HEAP_BYTES) return
  const session = new Session()
  session.connect()
  // The request alone does not keep the process running.
  using _alive = setInterval(() => undefined, 1000)
  await session.post('HeapProfiler.collectGarbage')
  // Disconnecting inside the inspector's callback would block the thread.
  await nextTurn()
  session.disconnect()
}
