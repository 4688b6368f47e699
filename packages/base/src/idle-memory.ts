/**
 * Returns memory to the operating system when a thread becomes idle. V8 collects garbage only when new objects need
 * space, so a daemon would otherwise keep the memory that it used at startup or at its busiest moment. Each thread has
 * its own heap, so both the main thread and the thread of the IPFS node call this. See
 * `docs/decisions/0024-a-small-heap.md`.
 */

import { performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'

const CHECK_INTERVAL_MS = 2000
/**
 * Number of consecutive checks at which the thread must be idle before a garbage collection. The first collection needs
 * only `FIRST_IDLE_CHECKS`. The wait is long because a collection makes V8 discard much of its compiled code, which
 * would slow down callers that merely pause between requests.
 */
const IDLE_CHECKS = 15
const FIRST_IDLE_CHECKS = 5
/**
 * A thread is idle if its event loop was busy for at most this fraction of the last interval. Idleness is required
 * because a collection blocks the thread for about 50 ms.
 */
const IDLE_SHARE = 0.1
/**
 * The whole process must also have used less than this fraction of one CPU core. Otherwise a thread that handles a
 * small part of a heavy load would collect garbage in the middle of that load.
 */
const QUIET_PROCESS_SHARE = 0.25
/** A collection runs only if memory use has grown by at least this much since the last one. */
const GROWTH_BYTES = 16 * 1024 * 1024

/**
 * Starts collecting garbage whenever this thread is idle. Requires Node's option `--expose-gc`, and does nothing
 * without it.
 *
 * @returns a function that stops the checks
 */
export function returnMemoryWhenIdle(): () => void {
  const { gc } = globalThis
  if (gc === undefined) return () => undefined
  let lastUse = performance.eventLoopUtilization()
  let lastCpuMs = cpuMs()
  let keptBytes = 0
  let idleChecks = 0
  const timer = setInterval(() => {
    const use = performance.eventLoopUtilization()
    const { utilization } = performance.eventLoopUtilization(use, lastUse)
    lastUse = use
    const isQuiet = cpuMs() - lastCpuMs < QUIET_PROCESS_SHARE * CHECK_INTERVAL_MS
    lastCpuMs = cpuMs()
    idleChecks = isQuiet && utilization <= IDLE_SHARE ? idleChecks + 1 : 0
    if (idleChecks < (keptBytes === 0 ? FIRST_IDLE_CHECKS : IDLE_CHECKS) || heldBytes() < keptBytes + GROWTH_BYTES)
      return
    // Only the `last-resort` flavor also releases the pages of the young generation.
    gc({ type: 'major', execution: 'sync', flavor: 'last-resort' })
    keptBytes = heldBytes()
    idleChecks = 0
  }, CHECK_INTERVAL_MS)
  timer.unref()
  return () => clearInterval(timer)
}

/** Returns the CPU time that all threads of the process have used. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

function heldBytes(): number {
  const { total_heap_size, external_memory } = getHeapStatistics()
  return total_heap_size + external_memory
}
