/**
 * The cluster clock, whose time is the median of the servers' clocks. Every deadline in the replicated state is set and
 * checked with this clock, so that one wrong system clock cannot cause content to be released early.
 *
 * There is one instance per process, because a process belongs to one cluster.
 * `service/src/cluster/consensus/clock-watch.ts` supplies it with readings of the servers' clocks. Without readings,
 * for example in an offline command, it uses the system clock.
 *
 * If two servers disagree and there is no third, the time is only known to lie between their clocks. A deadline until
 * which content must be kept is then computed from the later clock (`after`), and expires only according to the earlier
 * clock (`hasPassed`).
 *
 * @see docs/decisions/0073-one-clock-for-deadlines.md
 */

import { untilAborted } from '@quorate/base'
import { ApiError } from '@quorate/client/api'

/**
 * Two clocks are treated as equal if they differ by at most this much plus the measurement error. In a healthy cluster,
 * each peer therefore uses its system clock unchanged.
 */
const TOLERANCE_MS = 1_000

/** One reading of a server's clock (`timeMs`), together with this process's own two clocks at the same moment. */
export interface ClockReading {
  readonly timeMs: number
  /** The value of `Date.now()`, which jumps when the system clock is set. */
  readonly systemMs: number
  /** The value of `performance.now()`, which does not advance while the machine is suspended. */
  readonly elapsedMs: number
  /** The maximum measurement error, which is half of the round-trip time. */
  readonly errorMs: number
}

export class ClusterClock {
  #readings: readonly ClockReading[] = []
  #countsOwn = true
  /**
   * Set while the time is unknown, which is from the start of the node until enough servers have responded. It resolves
   * when the time becomes known.
   */
  #unknown: PromiseWithResolvers<void> | undefined

  /** Forgets all readings. The time is unknown until `set` is called. */
  forget(): void {
    this.#readings = []
    this.#countsOwn = true
    this.#unknown ??= Promise.withResolvers()
  }

  /**
   * Replaces the readings and marks the time as known.
   *
   * @param countsOwn - whether this machine's system clock is included in the median. It must be true if there are no
   *   readings
   */
  set(readings: readonly ClockReading[], countsOwn: boolean): void {
    this.#readings = readings
    this.#countsOwn = countsOwn
    this.#unknown?.resolve()
    this.#unknown = undefined
  }

  get isKnown(): boolean {
    return this.#unknown === undefined
  }

  /**
   * Waits until the time is known.
   *
   * @throws the abort reason if the signal aborts first
   */
  async whenKnown(signal: AbortSignal | undefined): Promise<void> {
    if (this.#unknown !== undefined) await untilAborted(this.#unknown.promise, signal)
  }

  /**
   * Returns the current time, for timestamps and for deadlines that do not protect content. If the time is only known
   * to lie in a range, this is the point in that range that is closest to the system clock.
   */
  now(): number {
    return Date.now() + this.offsetMs()
  }

  /** Returns how far `now()` is ahead of the system clock. */
  offsetMs(): number {
    const { earliestMs, latestMs } = this.#offsets()
    return Math.min(Math.max(0, earliestMs), latestMs)
  }

  /** Returns a lower bound for the current time, or 0 while the time is unknown. */
  earliest(): number {
    return this.isKnown ? Date.now() + this.#offsets().earliestMs : 0
  }

  /** Returns an upper bound for the current time. It is reliable only while the time is known. */
  latest(): number {
    return Date.now() + this.#offsets().latestMs
  }

  /** Whether a deadline has certainly passed. Use this for deadlines until which content must be kept. */
  hasPassed(deadlineMs: number): boolean {
    return deadlineMs <= this.earliest()
  }

  /**
   * Returns a deadline that is certainly at least `durationMs` in the future. Use this for deadlines until which
   * content must be kept.
   *
   * @throws {ApiError} `not-ready` while the time is unknown
   */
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

  /** Returns the lower and the upper median of the clocks, as offsets from the system clock. */
  #offsets(): { readonly earliestMs: number; readonly latestMs: number } {
    if (this.#readings.every(agrees)) return { earliestMs: 0, latestMs: 0 }
    const lows = this.#countsOwn ? [0] : []
    const highs = [...lows]
    for (const reading of this.#readings) {
      const exact = (ms: number): number => (Math.abs(ms) <= TOLERANCE_MS + reading.errorMs ? 0 : Math.round(ms))
      const offsetMs = reading.timeMs - reading.systemMs
      // If the system clock has jumped since the reading, the cause is unknown. After a suspend, the old offset is
      // still correct. After the clock was set, it is off by the jump. Allow for both cases.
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

/** Whether a server's clock was equal to the system clock, and the system clock has not jumped since. */
const agrees = (reading: ClockReading): boolean =>
  Math.abs(reading.timeMs - reading.systemMs) <= TOLERANCE_MS + reading.errorMs && jumpSince(reading) === 0

/**
 * Returns how far the system clock has jumped relative to `performance.now()` since a reading. Returns 0 if the jump is
 * within `TOLERANCE_MS`.
 */
export function jumpSince({ systemMs, elapsedMs }: Pick<ClockReading, 'systemMs' | 'elapsedMs'>): number {
  const jumpMs = Date.now() - systemMs - (performance.now() - elapsedMs)
  return Math.abs(jumpMs) <= TOLERANCE_MS ? 0 : jumpMs
}

export const clusterClock = new ClusterClock()
