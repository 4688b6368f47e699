/** Runs each script in a simulation of its own, so that the same script always takes the same course. */

import { freeEndedSimulations } from '../../platform/memory.ts'
import { simulate } from '../../platform/simulate.ts'
import { INPUTS, learnItems, SMALL, UNFETCHABLE, unknownItems, VERSIONS } from '../items.ts'
import { type Platform, type Result, Runner } from '../runner.ts'
import type { Script } from '../script.ts'
import { checkQuiet } from './calm.ts'
import { amidFaults } from './faults.ts'
import { checkHealth } from './health.ts'

const PLATFORM: Platform = {
  async around(world, step, run) {
    const hasApplied = await amidFaults(world, step, run)
    checkQuiet(world)
    return hasApplied
  },
  afterwards: checkHealth
}

export class SimulatedRunner {
  readonly #patienceMs: number
  readonly #trace: ((line: string) => void) | undefined

  /** @param patienceMs - how long the cluster may take to keep a promise, in simulated time */
  constructor(patienceMs: number, trace?: (line: string) => void) {
    this.#patienceMs = patienceMs
    this.#trace = trace
  }

  /** The option `seed` of the step `cluster` is the seed of the simulation. */
  async run(script: Script): Promise<Result & { readonly trace: string }> {
    // Otherwise the first sequence that needs an item would take another course than its replay.
    const words = script.flatMap(({ args }) => Object.values(args).map(String))
    const unknown = unknownItems([...Object.keys({ ...INPUTS, ...VERSIONS, ...SMALL }), UNFETCHABLE, ...words])
    if (unknown.length > 0) await simulate(0, () => learnItems(unknown))
    const run = () => new Runner(this.#patienceMs, this.#trace, PLATFORM).run(script)
    const { value, trace } = await simulate(Number(script[0]?.args.seed ?? 0), run)
    this.#trace?.(`the trace of the simulation is ${trace}`)
    await freeEndedSimulations()
    return { ...value, trace }
  }

  /** A simulation leaves nothing behind. */
  async close(): Promise<void> {}
}
