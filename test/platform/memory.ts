/** Controls the garbage collection of a process that runs simulations. */

import { Session } from 'node:inspector/promises'
import { setImmediate as nextTurn } from 'node:timers/promises'

/**
 * Options of Node for a process that runs simulations. By default, V8 marks the whole heap after every 64 MB of new
 * buffers. That heap holds all peers, so the marking takes a fifth of the processor time.
 */
export const HEAP_OPTIONS: readonly string[] = [
  '--external-memory-accounted-in-global-limit',
  '--initial-old-space-size=1024',
  '--heap-growing-percent=200',
  '--min-semi-space-size=64'
]

/** So small that the next simulation rarely reaches the size at which V8 begins a collection of its own. */
const LARGE_HEAP_BYTES = 2 ** 29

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
