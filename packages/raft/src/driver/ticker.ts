/**
 * Tells the core that time has passed. Created by `parts.ts`.
 *
 * After a pause of the event loop (garbage collection, SIGSTOP) the timer fires before the network is read. A follower
 * would then campaign although its leader's heartbeats are waiting in the kernel. So a late tick first lets the event
 * loop read the network.
 *
 * A calm node (`calm.ts`) ticks slowly. A leader sends heartbeats only in ticks, so a calm leader sends fewer of them.
 */

import type { Clock } from '../ports.ts'
import type { Calm } from './calm.ts'

/** Turns of the event loop from bytes in the kernel to a message in the inbox: reading, decrypting, dispatching. */
const TURNS_TO_DRAIN = 3

export interface SlowTicks {
  readonly intervalMs: number
  readonly calm: Pick<Calm, 'isCalm' | 'disturb'>
}

export class Ticker {
  readonly #clock: Clock
  readonly #intervalMs: number
  readonly #stallMs: number
  readonly #tick: () => void
  readonly #slow: SlowTicks | undefined
  #cancel: (() => void) | undefined
  #lastMs = 0
  #plannedMs: number
  /** Whether the timer of a slow tick is running. */
  #isSlow = false
  /** The time of the last quick tick that the current slow interval leaves out. */
  #skippedMs: number | undefined
  #stopped = false

  /** @param stallMs - if more time than this has passed since the previous tick, the event loop was blocked */
  constructor(clock: Clock, intervalMs: number, stallMs: number, tick: () => void, slow?: SlowTicks) {
    this.#clock = clock
    this.#intervalMs = intervalMs
    this.#plannedMs = intervalMs
    this.#stallMs = stallMs
    this.#tick = tick
    this.#slow = slow
  }

  /** The time from the previous tick to the next one, if nothing holds it up. */
  get plannedMs(): number {
    return this.#plannedMs
  }

  start(): void {
    this.#lastMs = this.#clock.now()
    this.#afterTurns(0)
  }

  stop(): void {
    this.#stopped = true
    this.#cancel?.()
  }

  /**
   * Replaces a pending slow tick by the next quick one. That tick is counted from the previous tick and not from now,
   * so that followers that lose their leader at the same moment do not tick, and campaign, in step.
   */
  hurry(): void {
    if (!this.#isSlow || this.#stopped) return
    this.#isSlow = false
    const sinceMs = this.#clock.now() - this.#lastMs
    const plannedMs = (Math.floor(sinceMs / this.#intervalMs) + 1) * this.#intervalMs
    if (plannedMs >= this.#plannedMs) return
    this.#cancel?.()
    this.#schedule(plannedMs, plannedMs - sinceMs)
  }

  /** Notes that the core has processed a tick. */
  onProcessed(nowMs: number): void {
    this.#skippedMs = this.#isSlow ? nowMs + this.#plannedMs - this.#intervalMs : undefined
  }

  /**
   * Returns the time of a tick that the core must be given first, if a slow tick is late. The core takes a long gap
   * between two ticks for a pause of the process, and then restarts its timeouts. The planned part of the gap must not
   * count, or a short delay would postpone an election.
   */
  takeSkipped(nowMs: number): number | undefined {
    const skippedMs = this.#skippedMs
    if (skippedMs === undefined || nowMs <= skippedMs + 3 * this.#intervalMs) return undefined
    this.#skippedMs = undefined
    return skippedMs
  }

  #schedule(plannedMs: number, delayMs = plannedMs): void {
    this.#plannedMs = plannedMs
    this.#cancel = this.#clock.after(delayMs, () => {
      const nowMs = this.#clock.now()
      const sinceMs = nowMs - this.#lastMs
      this.#lastMs = nowMs
      this.#isSlow = false
      // On an overloaded machine, a late slow tick would soon count as a pause, and late heartbeats as silence.
      if (sinceMs > plannedMs + 2 * this.#intervalMs) this.#slow?.calm.disturb(nowMs)
      this.#afterTurns(sinceMs > this.#stallMs ? TURNS_TO_DRAIN : 0)
    })
  }

  #afterTurns(turns: number): void {
    if (this.#stopped) return
    if (turns > 0) {
      this.#clock.soon(() => this.#afterTurns(turns - 1))
      return
    }
    this.#tick()
    if (this.#stopped) return
    const slowMs = this.#slow?.calm.isCalm(this.#lastMs) === true ? this.#slow.intervalMs : undefined
    this.#isSlow = slowMs !== undefined
    this.#schedule(slowMs ?? this.#intervalMs)
  }
}
