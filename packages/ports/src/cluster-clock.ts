/**
 * The time of the cluster: the median of the servers' clocks. Every deadline in the replicated state is written and judged with it, so that one wrong
 * clock releases no content early. A process belongs to one cluster, so it has one such clock. `cluster/consensus/clock-watch.ts` supplies the readings.
 * Without readings, for example in an offline command, it is the system clock. See `docs/decisions/0073-one-clock-for-deadlines.md`.
 *
 * If two servers disagree and there is no third, the time is only known to lie between their clocks. A deadline that keeps content is then counted from
 * the later clock (`after`), and has passed only by the earlier clock (`hasPassed`).
 */

import { untilAborted } from '@quorate/base'
import { ApiError } from '@quorate/client/api'

/** Clocks that differ by less than this, plus the error of the reading, count as equal. A healthy cluster thus uses its system clocks unchanged. */
const TOLERANCE_MS = 1_000

/** What the clock of a server showed, and what the two clocks of this process showed at that moment. */
export interface ClockReading {
  readonly timeMs: number
  /** By `Date.now()`, which jumps when the system clock is set. */
  readonly systemMs: number
  /** By `performance.now()`, which stands still while the machine is suspended. */
  readonly elapsedMs: number
  /** Half of the time that the answer took. */
  readonly errorMs: number
}

export class ClusterClock {
  #readings: readonly ClockReading[] = []
  #countsOwn = true
  /** Set from the start of a node until enough servers have answered. */
  #unknown: PromiseWithResolvers<void> | undefined

  /** Forgets all readings. The time is unknown until `set` is called. */
  forget(): void {
    this.#readings = []
    this.#countsOwn = true
    this.#unknown ??= Promise.withResolvers()
  }

  /** @param countsOwn - whether the system clock is one of the clocks. It must be if there are no readings */
  set(readings: readonly ClockReading[], countsOwn: boolean): void {
    this.#readings = readings
    this.#countsOwn = countsOwn
    this.#unknown?.resolve()
    this.#unknown = undefined
  }

  get isKnown(): boolean {
    return this.#unknown === undefined
  }

  /** @throws the reason of the signal */
  async whenKnown(signal: AbortSignal | undefined): Promise<void> {
    if (this.#unknown !== undefined) await untilAborted(this.#unknown.promise, signal)
  }

  /** For timestamps, and for deadlines that keep no content. In doubt, it is the possible time that is nearest to the system clock. */
  now(): number {
    return Date.now() + this.offsetMs()
  }

  /** How far `now` is ahead of the system clock. */
  offsetMs(): number {
    const { earliestMs, latestMs } = this.#offsets()
    return Math.min(Math.max(0, earliestMs), latestMs)
  }

  /** The time has certainly reached this value. It is 0 while the time is unknown. */
  earliest(): number {
    return this.isKnown ? Date.now() + this.#offsets().earliestMs : 0
  }

  /** The time is certainly not beyond this value, provided that it is known. */
  latest(): number {
    return Date.now() + this.#offsets().latestMs
  }

  /** Whether a deadline that keeps content has certainly passed. */
  hasPassed(deadlineMs: number): boolean {
    return deadlineMs <= this.earliest()
  }

  /** The deadline that keeps content for at least `durationMs`. @throws {ApiError} `not-ready` while the time is unknown */
  after(durationMs: number): number {
    this.requireKnown()
    return this.latest() + durationMs
  }

  /** @throws {ApiError} `not-ready` while the time is unknown */
  requireKnown(): void {
    if (this.isKnown) return
    throw new ApiError(
      'not-ready',
      'this peer cannot set a deadline yet: it has not compared its clock with the servers of the cluster since it started'
    )
  }

  /** The lower and the upper median of the clocks, as distances from the system clock. */
  #offsets(): { readonly earliestMs: number; readonly latestMs: number } {
    if (this.#readings.length === 0) return { earliestMs: 0, latestMs: 0 }
    const lows = this.#countsOwn ? [0] : []
    const highs = [...lows]
    for (const reading of this.#readings) {
      const exact = (ms: number): number => (Math.abs(ms) <= TOLERANCE_MS + reading.errorMs ? 0 : Math.round(ms))
      const offsetMs = reading.timeMs - reading.systemMs
      // After a jump, the offset is still right if the machine was suspended, and wrong by the jump if its clock was set.
      const both = [exact(offsetMs), exact(offsetMs - jumpSince(reading))]
      lows.push(Math.min(...both))
      highs.push(Math.max(...both))
    }
    const ascending = (a: number, b: number): number => a - b
    return {
      earliestMs: lows.sort(ascending)[(lows.length - 1) >> 1]!,
      latestMs: highs.sort(ascending)[highs.length >> 1]!
    }
  }
}

/** By how much the system clock has jumped since a reading, or 0 if that is within the tolerance. */
export function jumpSince({ systemMs, elapsedMs }: Pick<ClockReading, 'systemMs' | 'elapsedMs'>): number {
  const jumpMs = Date.now() - systemMs - (performance.now() - elapsedMs)
  return Math.abs(jumpMs) <= TOLERANCE_MS ? 0 : jumpMs
}

export const clusterClock = new ClusterClock()
