/**
 * Draws the part of a seed's world that only the full mode has: how machines crash, and how their disks fail. As in
 * `../swarm.ts`, each family is off with probability one half. Times are microseconds, probabilities millionths, unless
 * named otherwise.
 */

import type { Prng } from '../../prng.ts'
import type { SwarmProfile } from '../swarm.ts'

/** Families of faults that only the full mode has. */
export const DISK_FAULT_FAMILIES = ['kill', 'rot', 'wipe', 'rollback', 'foreign', 'fullDisk'] as const
export type DiskFaultFamily = (typeof DISK_FAULT_FAMILIES)[number]

/** What can happen to the data of a machine. */
export type Disaster = 'rot' | 'wipe' | 'rollback' | 'foreign'

export interface FullProfile {
  /** The probability that only the process dies, so that the page cache survives. */
  readonly kill: number
  /** The disasters that may happen. Empty if there are none. */
  readonly disasters: readonly Disaster[]
  readonly disasterEveryUs: number
  readonly fullDiskEveryUs: number
  readonly fullDiskUs: number
  readonly segmentBytes: number
  readonly markDelayMs: number
  /** The number of entries that are applied between two checkpoints. */
  readonly checkpointEveryEntries: number
  /** The time between the request for a turn of the event loop and the turn. */
  readonly turnUs: number
}

const MS = 1000
const S = 1_000_000

/**
 * Draws the part of the world that the core mode does not have. If data can be lost permanently, the voters do not
 * change, except for machines that return under a new name. Up to a minority of the first voters can lose data, and any
 * other membership change could make these a majority.
 *
 * @returns the two profiles, adapted to each other
 */
export function drawFullProfile(
  prng: Prng,
  profile: SwarmProfile,
  without: readonly string[]
): { readonly full: FullProfile; readonly profile: SwarmProfile } {
  const families = prng.fork('families')
  const on = new Set<DiskFaultFamily>()
  for (const family of DISK_FAULT_FAMILIES) {
    const drawn = families.below(2) === 0 && !profile.calm
    if (drawn && !without.includes(family)) on.add(family)
  }
  const churns = profile.nemesis.churnEveryUs > 0 && families.below(2) === 0
  const disasters = churns ? [] : (['rot', 'wipe', 'rollback', 'foreign'] as const).filter((family) => on.has(family))
  const draws = prng.fork('draws')
  const full: FullProfile = {
    kill: on.has('kill') ? draws.pick([200_000, 500_000, 900_000]) : 0,
    disasters,
    disasterEveryUs: draws.logUniform(700 * MS, 6 * S),
    fullDiskEveryUs: on.has('fullDisk') ? draws.logUniform(1 * S, 8 * S) : 0,
    fullDiskUs: draws.logUniform(50 * MS, 2 * S),
    segmentBytes: draws.logUniform(256, 16_384),
    markDelayMs: draws.logUniform(5, 500),
    checkpointEveryEntries: profile.node.flushEveryEntries,
    turnUs: draws.pick([1, 1, 5, 200])
  }
  if (disasters.length === 0) return { full, profile }
  const nemesis = { ...profile.nemesis, churnEveryUs: 0, churnAtElection: 0, insistence: 0 }
  return { full, profile: { ...profile, nemesis, spares: 0 } }
}
