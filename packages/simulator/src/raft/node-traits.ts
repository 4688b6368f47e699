/**
 * The differences between the nodes of a world that are not faults: priority, health and version. They decide which
 * node should lead. `swarm.ts` draws them, and the nodes of both modes and `nemesis.ts` use them. Times are in
 * microseconds and probabilities in millionths, unless the name says otherwise.
 */

import type { CoreOptions } from '../../../raft/src/core/types.ts'
import type { Prng } from '../prng.ts'

export interface NodeTraitsProfile {
  /** The mean time between two changes of a node's health. 0 if it never changes. */
  readonly healthEveryUs: number
  /** Priorities range from the negative of this number to this number. */
  readonly maxPriority: number
  /** The probability that a node has the next version after a restart. */
  readonly upgrade: number
}

export interface NodeTraitsSwitches {
  readonly health: boolean
  readonly priorities: boolean
  readonly upgrades: boolean
}

/** The highest version. Version n knows the feature levels up to n. */
const NEWEST_VERSION = 3

export function drawNodeTraits(prng: Prng, on: NodeTraitsSwitches): NodeTraitsProfile {
  return {
    healthEveryUs: on.health ? prng.logUniform(300_000, 6_000_000) : 0,
    maxPriority: on.priorities ? prng.between(1, 4) : 0,
    upgrade: on.upgrades ? prng.pick([200_000, 500_000, 900_000]) : 0
  }
}

/** The version of a node after a restart: the same or the next one. So a group is upgraded one node at a time. */
export function upgraded(version: number, prng: Prng, { upgrade }: NodeTraitsProfile): number {
  return prng.chance(upgrade) ? Math.min(version + 1, NEWEST_VERSION) : version
}

/** The options of one node. */
export function drawOptions(prng: Prng, core: CoreOptions, { maxPriority }: NodeTraitsProfile): CoreOptions {
  return { ...core, priority: maxPriority === 0 ? 0 : prng.between(-maxPriority, maxPriority) }
}
