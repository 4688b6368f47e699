/** The timers of a source of faults or requests, which all stop together when the liveness phase begins. */

import type { Prng } from '../prng.ts'
import type { World } from '../world.ts'

export class Timers {
  /** Once this is set, no timer fires any more. */
  stopped = false
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  after(delayUs: number, happen: () => void): void {
    this.#world.after(delayUs, () => {
      if (!this.stopped) happen()
    })
  }

  /** Calls `happen` again and again, after exponentially distributed pauses. A mean of 0 turns it off. */
  repeat(meanUs: number, prng: Prng, happen: (prng: Prng) => void): void {
    if (meanUs <= 0) return
    const again = (): void => {
      happen(prng)
      this.after(1 + prng.exponential(meanUs), again)
    }
    this.after(1 + prng.exponential(meanUs), again)
  }
}
