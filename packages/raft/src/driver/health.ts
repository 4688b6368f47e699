/**
 * Judges how fit this node is to lead, from how long writes to the log take, how late the event loop runs its timers,
 * and how much space is left on the disk. The driver passes each change on to the core, which considers it in elections
 * and hand-overs (`core/fitness.ts`).
 *
 * Each measure becomes a score, where 1 is the limit: a write that takes an election timeout, or an event loop that is
 * late by half of one on average. The worst score counts. Single slow writes and pauses should not matter, so write
 * latency is a high quantile that fades with time, and lateness an average. A better class counts only once it has
 * lasted, so that leadership does not move back and forth.
 *
 * A late event loop alone never makes a node unfit, and the time for which it was late is subtracted from the disk's.
 * An overloaded machine slows all nodes that run on it, so a hand-over would not help.
 *
 * A leader whose timeouts adapt has a higher limit for its disk than a node that might become the leader. With one
 * limit for both, every burst of writes on an ordinary hard disk would move the leadership.
 */

import type { Health } from '../core/types.ts'
import type { Clock, LogStorage, SpaceLeft } from '../ports.ts'

/** The lowest score of each class. */
const DEGRADED_SCORE = 0.5
const UNFIT_SCORE = 0.8
/** A node leaves a class when its score falls below this part of the class's threshold. */
const RELIEF = 0.7
/** A better class must last for this many election timeouts before it counts. */
const RELIEF_TIMEOUTS = 10
/** After this time a measurement counts half. Milliseconds. */
const HALF_LIFE_MS = 5000
/** A late event loop alone can make a node at most `degraded`. */
const WORST_LATE_SCORE = DEGRADED_SCORE
/** An average lateness of this part of an election timeout has the score 1. */
const LATE_SHARE = 0.5

const SPACE_SCORE: Readonly<Record<SpaceLeft, number>> = { enough: 0, low: DEGRADED_SCORE, none: 1 }
const RANK: Readonly<Record<Health, number>> = { good: 0, degraded: 1, unfit: 2 }
const THRESHOLD: Readonly<Record<Health, number>> = { good: 0, degraded: DEGRADED_SCORE, unfit: UNFIT_SCORE }

/**
 * Buckets for latencies from a quarter of a millisecond to about half a minute, each half as wide again as the one
 * before.
 */
const BUCKETS = 30
const SMALLEST_MS = 0.25
const GROWTH = 1.5

/**
 * The part of all weight above the quantile, but at least the weight of one and a half writes, so that a single slow
 * write does not count.
 */
const TAIL = 0.01
const LEAST_TAIL_WEIGHT = 1.5

/** The 99th percentile of recent latencies. */
class FadingLatencies {
  readonly #weights = new Float64Array(BUCKETS)

  add(ms: number): void {
    const bucket = Math.ceil(Math.log(Math.max(ms, SMALLEST_MS) / SMALLEST_MS) / Math.log(GROWTH))
    const at = Math.min(bucket, BUCKETS - 1)
    this.#weights[at] = this.#weights[at]! + 1
  }

  fade(factor: number): void {
    for (let at = 0; at < BUCKETS; at++) this.#weights[at] = this.#weights[at]! * factor
  }

  get p99(): number {
    const total = this.#weights.reduce((sum, weight) => sum + weight, 0)
    const tail = Math.max(total * TAIL, LEAST_TAIL_WEIGHT)
    let above = 0
    for (let at = BUCKETS - 1; at > 0; at--) {
      above += this.#weights[at]!
      if (above >= tail) return SMALLEST_MS * GROWTH ** at
    }
    return 0
  }
}

export interface HealthMonitorInit {
  readonly clock: Clock
  readonly electionTimeoutMs: number
  /** From the previous call of `tick` to the next, if nothing holds it up. It may change. Milliseconds. */
  readonly tickMs: number
  /** Returns the higher limit for a leader's writes in milliseconds, or undefined if the usual limit applies. */
  readonly toleratedWriteMs?: () => number | undefined
  /** Returns a reason of the application why this node is unfit, or undefined. */
  readonly handicap?: (() => string | undefined) | undefined
  /** @param cause - the measure with the worst score, in words */
  readonly onChanged: (health: Health, cause: string) => void
}

export class HealthMonitor {
  readonly #init: HealthMonitorInit
  readonly #writes = new FadingLatencies()
  /** The write that is under way: when it began, and how much lateness there had been. */
  #writing: { readonly sinceMs: number; readonly lateMs: number } | undefined
  /** All lateness so far. */
  #lateMs = 0
  #meanLateMs = 0
  #space: SpaceLeft = 'enough'
  #lastTickMs: number | undefined
  #health: Health = 'good'
  /** Since when the score would allow a better class. */
  #betterSinceMs: number | undefined

  constructor(init: HealthMonitorInit) {
    this.#init = init
  }

  get health(): Health {
    return this.#health
  }

  /** The same storage, with its writes watched. */
  watch(storage: Pick<LogStorage, 'persist'>): Pick<LogStorage, 'persist'> {
    const { clock } = this.#init
    return {
      persist: async (batch) => {
        this.#writing = { sinceMs: clock.now(), lateMs: this.#lateUntil(clock.now()) }
        await storage.persist(batch)
        this.#writes.add(this.#writingMs(clock.now()))
        this.#writing = undefined
      }
    }
  }

  /** Sets the free disk space. The class changes with the next tick. */
  setSpace(space: SpaceLeft): void {
    this.#space = space
  }

  /** Judges the node again. */
  tick(): void {
    const nowMs = this.#init.clock.now()
    const sinceMs = nowMs - (this.#lastTickMs ?? nowMs)
    if (this.#lastTickMs !== undefined) this.#noteLateness(sinceMs)
    this.#lastTickMs = nowMs
    this.#writes.fade(0.5 ** (sinceMs / HALF_LIFE_MS))
    this.#judge(nowMs)
  }

  /** Averages over time. A late timer weighs as much as the time it took. */
  #noteLateness(sinceMs: number): void {
    const lateMs = Math.max(0, sinceMs - this.#init.tickMs)
    this.#lateMs += lateMs
    const kept = 0.5 ** (sinceMs / HALF_LIFE_MS)
    this.#meanLateMs = this.#meanLateMs * kept + lateMs * (1 - kept)
  }

  /** All lateness, that of the next tick included. */
  #lateUntil(nowMs: number): number {
    return this.#lateMs + Math.max(0, nowMs - (this.#lastTickMs ?? nowMs) - this.#init.tickMs)
  }

  /** The duration of the current write, without the time in which the event loop was late. */
  #writingMs(nowMs: number): number {
    if (this.#writing === undefined) return 0
    return Math.max(0, nowMs - this.#writing.sinceMs - (this.#lateUntil(nowMs) - this.#writing.lateMs))
  }

  #diskMs(nowMs: number): number {
    return Math.max(this.#writingMs(nowMs), this.#writes.p99)
  }

  #diskScore(nowMs: number): number {
    const score = this.#diskMs(nowMs) / this.#init.electionTimeoutMs
    if (score <= DEGRADED_SCORE) return score
    // The write under way is left out, because the core steps down if that one hangs.
    return this.#writes.p99 < UNFIT_SCORE * (this.#init.toleratedWriteMs?.() ?? 0) ? DEGRADED_SCORE : score
  }

  #score(nowMs: number): number {
    const { electionTimeoutMs } = this.#init
    return Math.max(
      this.#diskScore(nowMs),
      Math.min(this.#meanLateMs / (LATE_SHARE * electionTimeoutMs), WORST_LATE_SCORE),
      SPACE_SCORE[this.#space],
      this.#init.handicap?.() === undefined ? 0 : 1
    )
  }

  #cause(nowMs: number): string {
    const handicap = this.#init.handicap?.()
    if (handicap !== undefined) return handicap
    const score = this.#score(nowMs)
    const diskMs = this.#diskMs(nowMs)
    if (score === SPACE_SCORE[this.#space]) return `its disk is ${this.#space === 'none' ? 'full' : 'nearly full'}`
    if (score === this.#diskScore(nowMs)) return `its disk is slow: a write takes about ${Math.round(diskMs)} ms`
    return `its processor is overloaded: timers run ${Math.round(this.#meanLateMs)} ms late on average`
  }

  #judge(nowMs: number): void {
    const score = this.#score(nowMs)
    const wanted: Health = score >= UNFIT_SCORE ? 'unfit' : score >= DEGRADED_SCORE ? 'degraded' : 'good'
    if (RANK[wanted] >= RANK[this.#health]) {
      this.#betterSinceMs = undefined
      this.#change(wanted, nowMs)
      return
    }
    if (score > THRESHOLD[this.#health] * RELIEF) {
      this.#betterSinceMs = undefined
      return
    }
    this.#betterSinceMs ??= nowMs
    if (nowMs - this.#betterSinceMs >= RELIEF_TIMEOUTS * this.#init.electionTimeoutMs) {
      this.#betterSinceMs = undefined
      this.#change(wanted, nowMs)
    }
  }

  #change(health: Health, nowMs: number): void {
    if (health === this.#health) return
    this.#health = health
    this.#init.onChanged(health, health === 'good' ? '' : this.#cause(nowMs))
  }
}
