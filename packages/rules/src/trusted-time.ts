/**
 * Protects content against a jump of a server's clock that no other server can confirm, for example because there is no
 * other server. Used by `cluster-clock.ts`.
 *
 * The *trusted time* advances with the running time of the process, so setting the system clock does not change it. If
 * the system clock is far from it, the server is *in doubt*: either time may be right. The doubt ends when the clock
 * returns, when another server answers, or when the clock has kept its new time for an hour of running time.
 *
 * @see docs/decisions/0073-one-clock-for-deadlines.md
 */

import { uptime } from 'node:os'

/** The running time after which a jump is accepted. It gives NTP or an operator time to correct the clock. */
const WAIT_MS = 3_600_000
/** The largest jump that is accepted at once. It is well below the hour for which unfinished uploads are kept. */
const SMALL_JUMP_MS = 10 * 60_000
/** A stopped or suspended server cannot measure time. A pause of up to this length is accepted at once. */
const ORDINARY_PAUSE_MS = 24 * 3_600_000

/** What a server stores, so that a restart neither hides a jump nor ends the wait. Times are since the Unix epoch. */
export interface TrustedRecord {
  /** The trusted time, or 0 if the server has none. It then doubts whatever its clock shows. */
  readonly timeMs: number
  readonly doubt?: Doubt | undefined
}

interface Doubt {
  /**
   * The time that is accepted when the wait is over. It advances with the running time, and follows the clock only
   * towards the trusted time. A further jump therefore needs a wait of its own, and does not restart this one.
   */
  readonly timeMs: number
  readonly waitedMs: number
}

export const clamp = (value: number, a: number, b: number): number =>
  Math.min(Math.max(value, Math.min(a, b)), Math.max(a, b))

/** Returns a value that grows by the time for which the machine is suspended, and is otherwise constant. */
const suspendedMs = (): number => uptime() * 1000 - performance.now()

export class TrustedTime {
  #timeMs: number
  #doubt: Doubt | undefined
  /** The value of `performance.now()` to which `#timeMs` and `#doubt` belong. */
  #elapsedMs = performance.now()
  #suspendedMs = suspendedMs()
  /** Whether `#timeMs` is still behind by the unknown time for which the server was stopped. */
  #wasStopped = true

  constructor({ timeMs, doubt }: TrustedRecord) {
    this.#timeMs = timeMs
    this.#doubt = doubt
  }

  /** The state as of the last `check` or `confirm`. */
  get record(): TrustedRecord {
    return { timeMs: this.#timeMs, doubt: this.#doubt }
  }

  /** Returns the running time until the system clock is trusted, or 0 if the last `check` found no doubt. */
  waitMs(): number {
    if (this.#doubt === undefined) return 0
    return WAIT_MS - this.#doubt.waitedMs + (this.#isOrdinary(Date.now() - this.#doubt.timeMs) ? 0 : WAIT_MS)
  }

  /** Ends any doubt, because several servers agree that the time lies between these bounds. */
  confirm(earliestMs: number, latestMs: number): void {
    this.#advance()
    this.#timeMs = clamp(this.#timeMs, earliestMs, latestMs)
    this.#doubt = undefined
    this.#wasStopped = false
  }

  /**
   * Compares the system clock, which shows `nowMs`, with the trusted time.
   *
   * @returns the trusted time while the server is in doubt, and otherwise `nowMs`
   */
  check(nowMs: number): number {
    const ranMs = this.#advance()
    if (this.#doubt !== undefined && this.#doubt.waitedMs >= WAIT_MS) {
      this.#timeMs = clamp(nowMs, this.#timeMs, this.#doubt.timeMs)
      this.#doubt = undefined
    }
    if (this.#doubt === undefined && nowMs - this.#timeMs > SMALL_JUMP_MS) this.#addSuspension(nowMs)
    const jumpMs = nowMs - this.#timeMs
    const doubtedMs = (this.#doubt?.timeMs ?? Infinity) - this.#timeMs
    // A clock has returned only if it has undone most of its jump. Otherwise a restart would turn a jump of a few hours
    // into an ordinary pause.
    if (this.#isOrdinary(jumpMs) && Math.abs(jumpMs) <= Math.abs(doubtedMs) / 2) {
      // Small differences are followed slowly, so that many small jumps in a row add up to a large one.
      const stepMs = this.#wasStopped ? Infinity : (ranMs * SMALL_JUMP_MS) / WAIT_MS
      this.#timeMs += clamp(jumpMs, -stepMs, stepMs)
      this.#doubt = undefined
      this.#wasStopped = false
      return nowMs
    }
    this.#doubt =
      this.#doubt === undefined || jumpMs * doubtedMs < 0
        ? { timeMs: nowMs, waitedMs: 0 }
        : { ...this.#doubt, timeMs: clamp(nowMs, this.#timeMs, this.#doubt.timeMs) }
    return this.#timeMs
  }

  #isOrdinary(jumpMs: number): boolean {
    return jumpMs >= -SMALL_JUMP_MS && jumpMs <= (this.#wasStopped ? ORDINARY_PAUSE_MS : SMALL_JUMP_MS)
  }

  /** Adds the running time since the last call, and returns it. */
  #advance(): number {
    const ranMs = performance.now() - this.#elapsedMs
    this.#elapsedMs += ranMs
    if (this.#timeMs !== 0) this.#timeMs += ranMs
    this.#doubt &&= { timeMs: this.#doubt.timeMs + ranMs, waitedMs: this.#doubt.waitedMs + ranMs }
    return ranMs
  }

  /** Adds the time for which the machine was suspended, which otherwise looks like a jump. */
  #addSuspension(nowMs: number): void {
    const beforeMs = this.#suspendedMs
    this.#suspendedMs = suspendedMs()
    const limitMs = Math.min(nowMs - this.#timeMs, ORDINARY_PAUSE_MS)
    if (this.#timeMs !== 0) this.#timeMs += clamp(this.#suspendedMs - beforeMs, 0, limitMs)
  }
}
