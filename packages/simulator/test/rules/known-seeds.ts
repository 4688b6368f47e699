/**
 * The seeds that last found each bug (`known-seeds.json`). `../simulation/mutation-search.ts` writes them, and `../simulation/mutations.sim.ts` tests
 * them. After a change of the core or the simulator, every seed gives a different run. Then search for
 * them again.
 */

import { readFileSync, writeFileSync } from 'node:fs'

/** The first seed of five nodes that finds a bug. */
export interface Finding {
  readonly seed: number
  readonly judge: string
  /** The CPU time of the search from seed 1 up to this seed. */
  readonly cpuSeconds: number
}

/** Undefined if nothing was found within the time limit. */
export interface KnownSeed {
  /** Found with all judges. */
  readonly rule?: Finding
  /** Found with only the judges of actual harm. */
  readonly harm?: Finding
}

export type KnownSeeds = Readonly<Record<string, KnownSeed>>

const file = new URL('./known-seeds.json', import.meta.url)

export const readKnownSeeds = (): KnownSeeds => JSON.parse(readFileSync(file, 'utf8')) as KnownSeeds

export const writeKnownSeeds = (seeds: KnownSeeds): void =>
  writeFileSync(file, `${JSON.stringify(seeds, undefined, 2)}\n`)
