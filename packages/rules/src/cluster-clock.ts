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
 * clock (`hasPassed`). The same holds for the two sides of a jump that no other server confirms (`trusted-time.ts`).
 *
 * @see docs/decisions/0073-one-clock-for-deadlines.md
 */

import { untilAborted } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { clamp, type TrustedTime } from './trusted-time.ts'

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
  /** If the server doubts its clock, how far its trusted time is ahead of `timeMs`. Negative if it is behind. */
  readonly doubtMs?: number
}

/** The range in which the current time lies, and the best guess within it, as offsets from the system clock. */
interface Offsets {
  readonly earliestMs: number
  readonly likelyMs: number
  readonly latestMs: number
}

export class ClusterClock {
  #readings: readonly ClockReading[] = []
  #countsOwn = true
  #trusted: TrustedTime | undefined
  /**
   * Set while the time is unknown, which is from the start of the node until enough servers have responded. It resolves
   * when the time becomes known.
   */
  #unknown: PromiseWithResolvers<void> | undefined

  /**
   * Forgets all readings. The time is unknown until `set` is called.
   *
   * @param trusted - on a server, the time with which the system clock is compared while no other server confirms it
   */
  forget(trusted?: TrustedTime): void {
    this.#trusted = trusted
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
   * to lie in a range, this is the point in that range that is closest to the system clock. After an unconfirmed jump
   * it is the later of the two times, so that no token outlives its expiry and nothing is dated in the past.
   */
  now(): number {
    const systemMs = Date.now()
    return systemMs + this.#offsets(systemMs).likelyMs
  }

  /** Returns how far `now()` is ahead of the system clock. */
  offsetMs(): number {
    return this.#offsets(Date.now()).likelyMs
  }

  /** Returns a lower bound for the current time, or 0 while the time is unknown. */
  earliest(): number {
    const systemMs = Date.now()
    return this.isKnown ? systemMs + this.#offsets(systemMs).earliestMs : 0
  }

  /** Returns an upper bound for the current time. It is reliable only while the time is known. */
  latest(): number {
    const systemMs = Date.now()
    return systemMs + this.#offsets(systemMs).latestMs
  }

  /** Returns whether this server doubts its clock, as the fields of its consensus status (`RaftPeer`). */
  doubt(): { readonly removalWaitMs: number; readonly trustedClockMs?: number } {
    this.#offsets(Date.now())
    const removalWaitMs = this.isKnown ? Math.ceil(this.#trusted?.waitMs() ?? 0) : 0
    const trustedClockMs = removalWaitMs === 0 ? 0 : Math.round(this.#trusted!.record.timeMs)
    return { removalWaitMs, ...(trustedClockMs !== 0 && { trustedClockMs }) }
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

  /** Returns the range of the medians, widened to include the trusted time while this server doubts its clock. */
  #offsets(systemMs: number): Offsets {
    const { earliestMs, latestMs } = this.#medians()
    const offsets = { earliestMs, likelyMs: clamp(0, earliestMs, latestMs), latestMs }
    if (this.#trusted === undefined || !this.isKnown) return offsets
    // With a reading, each median is backed by at least two clocks. A reading from before a jump confirms nothing.
    if (this.#readings.some((reading) => jumpSince(reading) === 0)) {
      this.#trusted.confirm(systemMs + earliestMs, systemMs + latestMs)
      return offsets
    }
    const trustedMs = Math.round(this.#trusted.check(systemMs)) - systemMs
    if (trustedMs === 0) return offsets
    return {
      earliestMs: Math.min(earliestMs, trustedMs),
      likelyMs: Math.max(offsets.likelyMs, trustedMs),
      latestMs: Math.max(latestMs, trustedMs)
    }
  }

  /** Returns the lower and the upper median of the clocks. */
  #medians(): Omit<Offsets, 'likelyMs'> {
    if (this.#readings.every(agrees)) return { earliestMs: 0, latestMs: 0 }
    const lows = this.#countsOwn ? [0] : []
    const highs = [...lows]
    for (const reading of this.#readings) {
      const exact = (ms: number): number => (Math.abs(ms) <= TOLERANCE_MS + reading.errorMs ? 0 : Math.round(ms))
      const offsetMs = reading.timeMs - reading.systemMs
      // If the system clock has jumped since the reading, the cause is unknown. After a suspend, the old offset is
      // still correct. After the clock was set, it is off by the jump. Allow for both cases.
      const both = [exact(offsetMs), exact(offsetMs - jumpSince(reading))]
      const { doubtMs = 0 } = reading
      lows.push(Math.min(...both) + Math.min(0, doubtMs))
      highs.push(Math.max(...both) + Math.max(0, doubtMs))
    }
    const ascending = (a: number, b: number): number => a - b
    return {
      earliestMs: lows.sort(ascending)[(lows.length - 1) >> 1]!,
      latestMs: highs.sort(ascending)[highs.length >> 1]!
    }
  }
}

/** Whether a server's clock was beyond doubt and equal to the system clock, which has not jumped since. */
const agrees = (reading: ClockReading): boolean =>
  !reading.doubtMs &&
  Math.abs(reading.timeMs - reading.systemMs) <= TOLERANCE_MS + reading.errorMs &&
  jumpSince(reading) === 0

/**
 * Returns how far the system clock has jumped relative to `performance.now()` since a reading. Returns 0 if the jump is
 * within `TOLERANCE_MS`.
 */
export function jumpSince({ systemMs, elapsedMs }: Pick<ClockReading, 'systemMs' | 'elapsedMs'>): number {
  const jumpMs = Date.now() - systemMs - (performance.now() - elapsedMs)
  return Math.abs(jumpMs) <= TOLERANCE_MS ? 0 : jumpMs
}

export const clusterClock = new ClusterClock()
