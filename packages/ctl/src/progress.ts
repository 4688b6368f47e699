/**
 * Shows the progress of an upload, with the transfer rate and the remaining time. A terminal gets a progress bar, and
 * any other output gets a line every few seconds. `cli-progress` is loaded only when a bar is drawn.
 */

import { formatBytes } from '@quorate/base/format-bytes'
import type { Io } from './io.ts'

/** Interval between progress lines when the output is not a terminal. An upload that finishes sooner prints none. */
const LINE_INTERVAL_MS = 5_000
/** The transfer rate is averaged over about this period, so that it reflects the current network speed. */
const RATE_WINDOW_MS = 5_000

export interface ProgressBar {
  /** @param sentBytes - bytes sent so far */
  update(sentBytes: number): void
  /** Removes the bar, so that a result can be printed. The next update draws it again below the result. */
  clear(): void
}

/**
 * Creates a progress bar on a terminal. The caller must call `clear` when the upload is finished.
 *
 * @param totalBytes - the size of the upload, or 0 if it is unknown
 */
async function showProgress(stream: NodeJS.WritableStream, totalBytes: number): Promise<ProgressBar> {
  const { default: cliProgress } = await import('cli-progress')
  const bar = new cliProgress.SingleBar({
    format: (_options, params) =>
      params.total > 0
        ? `${drawBar(params.progress)} ${describe(params.value, params.total, rate.bytesPerSecond)}`
        : describe(params.value, 0, rate.bytesPerSecond),
    stream,
    clearOnComplete: true,
    hideCursor: false,
    fps: 10
  })
  let drawn = false
  const rate = new Rate()
  return {
    update: (sentBytes) => {
      rate.update(sentBytes, performance.now())
      if (drawn) bar.update(sentBytes)
      else bar.start(totalBytes, sentBytes)
      drawn = true
    },
    // When the bar stops, it moves the cursor back to where it started. So it must stop before anything else is
    // written to the terminal.
    clear: () => {
      if (drawn) bar.stop()
      drawn = false
    }
  }
}

/**
 * Reports progress as plain lines, for output that is not a terminal.
 *
 * @param nowMs - returns the time of a monotonic clock
 */
export function showLines(io: Pick<Io, 'writeErr'>, totalBytes: number, nowMs = () => performance.now()): ProgressBar {
  const rate = new Rate()
  let lastMs = nowMs()
  rate.update(0, lastMs)
  return {
    update: (sentBytes) => {
      const now = nowMs()
      rate.update(sentBytes, now)
      if (now - lastMs < LINE_INTERVAL_MS) return
      lastMs = now
      io.writeErr(`${describe(sentBytes, totalBytes, rate.bytesPerSecond)}\n`).catch(() => undefined)
    },
    clear: () => undefined
  }
}

/** Measures the transfer rate over a sliding window. */
class Rate {
  readonly #samples: { readonly atMs: number; readonly bytes: number }[] = []

  update(bytes: number, atMs: number): void {
    const last = this.#samples.at(-1)
    // Ten samples a second are enough.
    if (last !== undefined && atMs - last.atMs < 100) return
    this.#samples.push({ atMs, bytes })
    while (this.#samples.length > 2 && atMs - this.#samples[1]!.atMs > RATE_WINDOW_MS) this.#samples.shift()
  }

  /** The current rate, or 0 if there are too few samples. */
  get bytesPerSecond(): number {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)]
    if (first === undefined || last === undefined || last.atMs === first.atMs) return 0
    return ((last.bytes - first.bytes) * 1000) / (last.atMs - first.atMs)
  }
}

/** Formats the progress, for example `24% | 12 MB of 50 MB | 3.4 MB/s | 11s left`. */
function describe(sentBytes: number, totalBytes: number, bytesPerSecond: number): string {
  const parts =
    totalBytes > 0
      ? [
          `${Math.floor((Math.min(sentBytes, totalBytes) / totalBytes) * 100)}%`,
          `${formatBytes(sentBytes)} of ${formatBytes(totalBytes)}`
        ]
      : [`sent ${formatBytes(sentBytes)}`]
  if (bytesPerSecond > 0) parts.push(`${formatBytes(bytesPerSecond)}/s`)
  if (bytesPerSecond > 0 && sentBytes < totalBytes)
    parts.push(`${formatSeconds((totalBytes - sentBytes) / bytesPerSecond)} left`)
  return parts.join(' | ')
}

/** Formats a duration, for example `11s`, `3m20s` or `2h05m`. */
export function formatSeconds(seconds: number): string {
  const whole = Math.ceil(seconds)
  const two = (value: number): string => String(value).padStart(2, '0')
  if (whole < 60) return `${whole}s`
  if (whole < 3600) return `${Math.floor(whole / 60)}m${two(whole % 60)}s`
  return `${Math.floor(whole / 3600)}h${two(Math.floor((whole % 3600) / 60))}m`
}

const barWidth = 30

function drawBar(share: number): string {
  const done = Math.round(Math.min(1, Math.max(0, share)) * barWidth)
  return `[${'='.repeat(done)}${' '.repeat(barWidth - done)}]`
}

/** Starts to show the progress of an upload: as a bar on a terminal, and otherwise as occasional lines. */
export async function openBar({ io }: { readonly io: Io }, totalBytes: number): Promise<ProgressBar> {
  return io.stderrIsTty ? await showProgress(io.stderr, totalBytes) : showLines(io, totalBytes)
}
