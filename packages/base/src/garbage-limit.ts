/**
 * Triggers JavaScript garbage collection early while the peer is under load, to keep the process small. V8 lets the
 * heap grow to three times its live data and does not return the pages afterwards. The garbage of dropped requests can
 * fill that space within a second, and so can an upload of small blocks. Each thread checks its own heap.
 */

import { getHeapStatistics } from 'node:v8'

const MAX_GARBAGE_BYTES = 48 * 1024 * 1024
const LOOK_INTERVAL_MS = 20

/** The lowest memory use of this thread since the last collection. Anything above it is assumed to be garbage. */
let leastBytes = Number.POSITIVE_INFINITY
/** The largest heap size since V8 last returned its empty pages to the operating system. */
let peakBytes = 0
let lookAtMs = 0

/**
 * Runs a full, blocking garbage collection if memory use has grown by `MAX_GARBAGE_BYTES` since the last collection.
 * Has no effect unless Node runs with `--expose-gc`.
 */
export function limitGarbage(): void {
  const nowMs = performance.now()
  if (nowMs < lookAtMs) return
  const { used_heap_size, total_heap_size, external_memory } = getHeapStatistics()
  const bytes = used_heap_size + external_memory - ballastBytes
  if (bytes > 0) leastBytes = Math.min(leastBytes, bytes)
  peakBytes = Math.max(peakBytes, total_heap_size)
  lookAtMs = nowMs + LOOK_INTERVAL_MS
  if (bytes < leastBytes + MAX_GARBAGE_BYTES) return
  // A `last-resort` collection also returns empty pages to the operating system, but takes twice as long.
  const isThorough = peakBytes > total_heap_size + MAX_GARBAGE_BYTES
  globalThis.gc?.({ type: 'major', execution: 'sync', flavor: isThorough ? 'last-resort' : 'regular' })
  if (isThorough) peakBytes = 0
  leastBytes = Number.POSITIVE_INFINITY
  // Wait as long as this collection took before checking again, so that collections use at most half of the time.
  lookAtMs = 2 * performance.now() - nowMs
}

/**
 * Size of the dummy buffer (the *ballast*) that is allocated to provoke a collection. V8 starts a collection when this
 * much memory is allocated outside its heap. The buffer is never written to, so it uses no physical memory.
 */
const BALLAST_BYTES = 256 * 1024 * 1024
const BALLAST_INTERVAL_MS = 250
/**
 * Amount of garbage that triggers an incremental collection. It is lower than `MAX_GARBAGE_BYTES`, because more garbage
 * accumulates while an incremental collection runs.
 */
const STEPS_GARBAGE_BYTES = 32 * 1024 * 1024

let ballastBytes = 0
let ballastAtMs = 0
const ballasts = new FinalizationRegistry<undefined>(() => (ballastBytes -= BALLAST_BYTES))

/**
 * Like `limitGarbage`, but makes V8 collect incrementally, between other work. Memory is freed later than with a
 * blocking collection. In exchange, a large heap cannot block the thread for so long that a leader loses its
 * leadership. Used by `request-budget.ts`, and by long uploads, scans and repairs.
 */
export function limitGarbageInSteps(): void {
  const nowMs = performance.now()
  if (nowMs < ballastAtMs) return
  const { used_heap_size, external_memory } = getHeapStatistics()
  const bytes = used_heap_size + external_memory - ballastBytes
  // `bytes` can be negative for a moment, because `ballastBytes` is reduced only shortly after a ballast was collected.
  if (bytes > 0) leastBytes = Math.min(leastBytes, bytes)
  if (bytes < leastBytes + STEPS_GARBAGE_BYTES) return
  try {
    ballasts.register(Buffer.allocUnsafeSlow(BALLAST_BYTES), undefined)
    ballastBytes += BALLAST_BYTES
  } catch {
    // The allocation fails if the address space of the process is limited. V8 then collects on its own schedule.
  }
  leastBytes = Number.POSITIVE_INFINITY
  ballastAtMs = nowMs + BALLAST_INTERVAL_MS
}
