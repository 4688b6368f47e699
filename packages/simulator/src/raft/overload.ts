/**
 * Simulates an overloaded machine: for a while the event loops of all nodes pause again and again, together or each for
 * itself. No node is broken, so commits must continue. If the world has no other fault, this is checked during the
 * overload. The liveness phase could not check it, because it begins only after all faults have ended.
 *
 * `nemesis.ts` starts and stops it, `swarm.ts` draws its profile. Times are microseconds.
 */

import type { Prng } from '../prng.ts'
import { Violation } from '../violation.ts'
import type { SimActor, Stage } from './actor.ts'
import type { Timers } from './timers.ts'

/** During an overload without other faults, a write must commit at least once in this many election timeouts. */
const PATIENCE_TIMEOUTS = 40

export class Overload {
  readonly #c: Stage
  readonly #prng: Prng
  readonly #timers: Timers
  #endUs = 0
  #committed = 0
  #committedAtUs = 0

  /** @param timers - stopping them does not end pauses that have begun. The nemesis does that when all faults end. */
  constructor(stage: Stage, timers: Timers, prng: Prng) {
    this.#timers = timers
    this.#c = stage
    this.#prng = prng
  }

  start(): void {
    const { everyUs } = this.#c.profile.overload
    if (everyUs > 0) this.#after(this.#prng.exponential(everyUs), () => this.#begin())
  }

  #after(delayUs: number, happen: () => void): void {
    this.#timers.after(1 + delayUs, happen)
  }

  #begin(): void {
    const { spellUs, everyUs, together } = this.#c.profile.overload
    this.#endUs = this.#c.world.nowUs + spellUs
    this.#committed = this.#c.panel.committed.lastIndex
    this.#committedAtUs = this.#c.world.nowUs
    if (together) this.#stall(this.#c.nodes)
    else for (const node of this.#c.nodes) this.#after(this.#prng.below(everyUs), () => this.#stall([node]))
    this.#after(spellUs + this.#prng.exponential(everyUs), () => this.#begin())
  }

  /** Pauses these nodes again and again, with short breaks, until the overload ends. */
  #stall(nodes: readonly SimActor[]): void {
    this.#judge()
    if (this.#c.world.nowUs >= this.#endUs) return
    const { stallUs, awakeUs } = this.#c.profile.overload
    const asleep = nodes.filter((node) => node.up && !node.paused)
    for (const node of asleep) node.pause()
    const forUs = Math.floor((stallUs * this.#prng.between(50, 150)) / 100)
    this.#after(forUs, () => {
      for (const node of asleep) if (node.paused) node.resume()
      this.#after(awakeUs, () => this.#stall(nodes))
    })
  }

  #judge(): void {
    const { lastIndex } = this.#c.panel.committed
    if (lastIndex > this.#committed) {
      this.#committed = lastIndex
      this.#committedAtUs = this.#c.world.nowUs
    }
    const { core, overload } = this.#c.profile
    const forMs = (this.#c.world.nowUs - this.#committedAtUs) / 1000
    if (!overload.isAlone || forMs <= PATIENCE_TIMEOUTS * core.electionTimeoutMs) return
    const who = this.#c.nodes.filter(({ view }) => view.alive && view.role === 'leader').map(({ id }) => id)
    throw new Violation(
      'liveness',
      `the machines are only slow, but nothing was committed for ${forMs} ms; the leader is ${who.join(', ') || 'unknown'}`
    )
  }
}
