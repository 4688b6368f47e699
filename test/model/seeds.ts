/** Runs consecutive seeds on several clusters at once. Daemons mostly wait, so that uses the processors better than one cluster does. */

import { SetupError } from '../e2e/support/setup-error.ts'
import { draw, SEEDS_PER_SETUP } from './draw.ts'
import type { Result, Runner } from './runner.ts'
import type { Args, Script } from './script.ts'

export type AnyRunner = Pick<Runner, 'run' | 'close'>

export interface SeedRun {
  /** One for each cluster. */
  readonly runners: readonly AnyRunner[]
  readonly firstSeed: number
  /** For all seeds, in place of the drawn one. */
  readonly setup?: Args | undefined
  /** Changes each drawn script. */
  readonly adapt?: ((script: Script, seed: number) => Script) | undefined
  /** Whether each seed gets another setup than the one before. That costs nothing where no cluster is shared. */
  readonly isVaried?: boolean
  /** No sequence but the first begins after this time. */
  readonly endMs: number
  /** Ends the running sequences as `undecided`. */
  readonly signal: AbortSignal
  readonly onResult: (seed: number, result: Result, runner: AnyRunner) => Promise<void> | void
}

/** It has no common factor with the number of seeds after which the layouts repeat, so that a search meets them all. */
const VARIED_STRIDE = 7

export async function runSeeds(run: SeedRun): Promise<void> {
  const { runners, firstSeed, setup, adapt = (script) => script, endMs, signal, onResult } = run
  let nextSeed = firstSeed
  const goesOn = (seed: number): boolean => seed === firstSeed || (Date.now() < endMs && !signal.aborted)
  async function work(runner: AnyRunner): Promise<void> {
    while (goesOn(nextSeed)) {
      // The seeds with the same setup stay on one cluster.
      const first = nextSeed
      const end = run.isVaried ? first + 1 : SEEDS_PER_SETUP * (Math.floor(first / SEEDS_PER_SETUP) + 1)
      nextSeed = run.isVaried ? first + VARIED_STRIDE : end
      for (let seed = first; seed < end && goesOn(seed); seed++) {
        const script = adapt(draw(seed, setup), seed)
        const result = await runner.run(script, signal).catch((error: unknown): Result => {
          if (!(error instanceof SetupError)) throw error
          return { verdict: 'no-cluster', message: error.message, script: script.slice(0, 1), logs: '' }
        })
        await onResult(seed, result, runner)
      }
    }
  }
  await Promise.all(runners.map(work))
}
