/**
 * A simulated process. Everything asynchronous in the full mode goes through it: callbacks run only while the process
 * is alive, and wait while it is paused. After its death no promise is settled and no timer fires. Created by
 * `full-node.ts`.
 */

import type { World } from '../../world.ts'

export class SimulatedProcess {
  alive = true
  #paused = false
  #held: (() => void)[] = []
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  /**
   * Calls `happen` after `delayUs`, once the process is not paused. Never calls it after the end of the
   * process. @returns a function that cancels the call
   */
  after(delayUs: number, happen: () => void): () => void {
    let cancelled = false
    const run = (): void => {
      if (!cancelled) happen()
    }
    this.#world.after(delayUs, () => this.happens(run))
    return () => {
      cancelled = true
    }
  }

  /** Handles an external event: now, or after the pause, or never if the process ends first. */
  happens(happen: () => void): void {
    if (!this.alive) return
    if (this.#paused) this.#held.push(happen)
    else happen()
  }

  /** Resolves after `delayUs`. Never resolves if the process ends first. */
  delay(delayUs: number): Promise<void> {
    return new Promise((resolve) => this.after(delayUs, resolve))
  }

  die(): void {
    this.alive = false
    this.#held = []
  }

  pause(): void {
    this.#paused = true
  }

  /** Ends a pause. Each waiting call becomes an event of its own, in order. */
  resume(): void {
    this.#paused = false
    const held = this.#held
    this.#held = []
    held.forEach((happen, n) => {
      this.#world.after(n, () => this.happens(happen))
    })
  }
}
