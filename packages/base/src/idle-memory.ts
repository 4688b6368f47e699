/**
 * Returns memory to the system when a thread becomes idle. V8 collects garbage only when new objects need space, so without this a daemon keeps
 * the memory of its busiest moment, and of its start. Each thread has a heap of its own: `service/src/agent/run.ts` calls this on the main thread, and
 * `ipfs/src/embedded/thread/worker.ts` in the thread of the IPFS node. `docs/decisions/0024-a-small-heap.md` has the reasons.
 */

import { performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'

const CHECK_INTERVAL_MS = 2000
/**
 * The thread must be idle at so many checks in a row, and at fewer for its first collection. A collection makes V8 discard much of its compiled code, which
 * would slow down clients that only pause between their requests.
 */
const IDLE_CHECKS = 15
const FIRST_IDLE_CHECKS = 5
/** A thread is idle if it has used less than this part of the last interval. A collection blocks it for about 50 ms. */
const IDLE_SHARE = 0.1
/**
 * The whole process must have used less than this part of a processor. Otherwise a thread that does a small part of a heavy load would collect in the
 * middle of it.
 */
const QUIET_PROCESS_SHARE = 0.25
/** Less is not worth a collection. */
const GROWTH_BYTES = 16 * 1024 * 1024

/** Needs Node's option `--expose-gc`, and does nothing without it. Returns a function that ends it. */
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
    // Other flavors keep the pages of the young generation.
    gc({ type: 'major', execution: 'sync', flavor: 'last-resort' })
    keptBytes = heldBytes()
    idleChecks = 0
  }, CHECK_INTERVAL_MS)
  timer.unref()
  return () => clearInterval(timer)
}

/** The processor time of all threads. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

function heldBytes(): number {
  const { total_heap_size, external_memory } = getHeapStatistics()
  return total_heap_size + external_memory
}
