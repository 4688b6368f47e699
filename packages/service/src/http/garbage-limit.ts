/**
 * Collects garbage early while readers are many. V8 lets the heap grow to three times its live data, keeps the pages afterwards, and dropped requests
 * fill that room within a second. Needs Node's option `--expose-gc`. Used by `read-budget.ts`.
 */

import { getHeapStatistics } from 'node:v8'

const MAX_GARBAGE_BYTES = 48 * 1024 * 1024
const LOOK_INTERVAL_MS = 20

/** The least memory of the thread since the last collection. */
let leastBytes = Number.POSITIVE_INFINITY
/** The largest heap since V8 last returned its empty pages. */
let peakBytes = 0
let lookAtMs = 0

export function limitGarbage(): void {
  const nowMs = performance.now()
  if (nowMs < lookAtMs) return
  const { used_heap_size, total_heap_size, external_memory } = getHeapStatistics()
  const bytes = used_heap_size + external_memory
  leastBytes = Math.min(leastBytes, bytes)
  peakBytes = Math.max(peakBytes, total_heap_size)
  lookAtMs = nowMs + LOOK_INTERVAL_MS
  if (bytes < leastBytes + MAX_GARBAGE_BYTES) return
  // This flavor also returns those pages, and takes twice as long.
  const isThorough = peakBytes > total_heap_size + MAX_GARBAGE_BYTES
  globalThis.gc?.({ type: 'major', execution: 'sync', flavor: isThorough ? 'last-resort' : 'regular' })
  if (isThorough) peakBytes = 0
  leastBytes = Number.POSITIVE_INFINITY
  // Collections get at most half of the time.
  lookAtMs = 2 * performance.now() - nowMs
}
