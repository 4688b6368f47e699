/**
 * Makes a garbage collection wait until this peer's pinset names every copy that the peer has confirmed. The pinset may
 * lack some after a start, and after an *early copy*, which is confirmed before its pin is committed (decision 0092).
 */

import { type AbortOptions, pauseOrThrow } from '@quorate/base'
import type { Pins } from '@quorate/ports'

/** The leader counts an early copy only if its pin is committed within this time after the offer was sent. */
export const EARLY_COPY_MS = 1000
/** The margin allows for clocks that run at different rates. */
const DECIDED_MS = 1.2 * EARLY_COPY_MS

export class ConfirmedPinset {
  readonly #pins: Pick<Pins, 'refresh'>
  readonly #pending = new Set<Promise<void>>()
  /** A read barrier must begin after this `performance.now()`. An earlier process may have made early copies too. */
  #neededMs = DECIDED_MS
  #confirmedMs = 0

  constructor(pins: Pick<Pins, 'refresh'>) {
    this.#pins = pins
  }

  /** Call it before an early copy is made. `isPinned` says within a second whether its pin has followed. */
  noteEarlyCopy(isPinned: Promise<boolean>): void {
    const decidedMs = performance.now() + DECIDED_MS
    const pending = isPinned.then((hasPin) => {
      if (!hasPin) this.#neededMs = Math.max(this.#neededMs, decidedMs)
      this.#pending.delete(pending)
    })
    this.#pending.add(pending)
  }

  /**
   * Later early copies are not waited for, because a collection keeps the blocks that are used while it runs.
   *
   * @throws if it has to ask a leader, and none responds
   */
  readonly caughtUp = async (options: AbortOptions): Promise<void> => {
    await Promise.all(this.#pending)
    const neededMs = this.#neededMs
    if (this.#confirmedMs >= neededMs) return
    if (performance.now() < neededMs) await pauseOrThrow(neededMs - performance.now(), options.signal)
    await this.#pins.refresh('linearizable', options)
    this.#confirmedMs = Math.max(this.#confirmedMs, neededMs)
  }
}
