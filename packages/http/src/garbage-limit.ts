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
  const bytes = used_heap_size + external_memory - ballastBytes
  if (bytes > 0) leastBytes = Math.min(leastBytes, bytes)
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

/** V8 begins a collection when this much memory outside its heap is allocated. The buffer is never written, so the system gives it no pages. */
const BALLAST_BYTES = 256 * 1024 * 1024
const BALLAST_INTERVAL_MS = 250
/** Less than `MAX_GARBAGE_BYTES`, because more garbage is made during such a collection. */
const STEPS_GARBAGE_BYTES = 32 * 1024 * 1024

let ballastBytes = 0
let ballastAtMs = 0
const ballasts = new FinalizationRegistry<undefined>(() => (ballastBytes -= BALLAST_BYTES))

/**
 * Like `limitGarbage`, but lets V8 collect in small steps between other work. That frees the memory later, but a large heap does not stop the thread for
 * so long that a leader would lose its role. Used by `request-budget.ts`.
 */
export function limitGarbageInSteps(): void {
  const nowMs = performance.now()
  if (nowMs < ballastAtMs) return
  const { used_heap_size, external_memory } = getHeapStatistics()
  const bytes = used_heap_size + external_memory - ballastBytes
  // The registry hears of a collected buffer a moment late.
  if (bytes > 0) leastBytes = Math.min(leastBytes, bytes)
  if (bytes < leastBytes + STEPS_GARBAGE_BYTES) return
  try {
    ballasts.register(Buffer.allocUnsafeSlow(BALLAST_BYTES), undefined)
    ballastBytes += BALLAST_BYTES
  } catch {
    // The address space of the process is limited. V8 then collects when it chooses to.
  }
  leastBytes = Number.POSITIVE_INFINITY
  ballastAtMs = nowMs + BALLAST_INTERVAL_MS
}
