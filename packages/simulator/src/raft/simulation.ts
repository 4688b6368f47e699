/**
 * What both modes share: the options of a run, its parts and the report. Used by `simulate.ts` and
 * `full/simulate-full.ts`, which differ in their nodes.
 */

import { decodeConfig } from '../../../raft/src/core/members.ts'
import { payloadOf } from '../../../raft/src/core/record.ts'
import type { ClusterConfig, Entry } from '../../../raft/src/core/types.ts'
import type { NetworkStats } from '../network.ts'
import { Violation } from '../violation.ts'
import type { Stage } from './actor.ts'
import type { Mutation } from './bugs/mutations.ts'
import type { DecodeConfig } from './judges/view.ts'
import type { LivenessPhase } from './liveness.ts'
import type { Nemesis, NemesisStats } from './nemesis.ts'
import type { FaultFamily, Pace, SwarmProfile } from './swarm.ts'
import type { Workload, WorkloadStats } from './workload.ts'

export interface SimulationInit {
  /** Determines everything in the run. Unsigned 32 bit. */
  readonly seed: number
  /** The number of first voters. @default 5 */
  readonly nodes?: number
  /** The duration of the faults, in milliseconds of virtual time. @default 20000 */
  readonly faultsMs?: number
  /** Bugs to plant in every node. @default none */
  readonly mutations?: ReadonlySet<Mutation>
  /**
   * Omits the judges of rules that only prevent harm, such as durability before sending and the membership barrier.
   * Every violation is then actual harm. @default false
   */
  readonly consequencesOnly?: boolean
  /** Families of faults, and other properties of the world, to leave out. @default none */
  readonly without?: readonly FaultFamily[]
  /** The frequency of timers and client requests. @default 'drawn' */
  readonly pace?: Pace
}

export interface SimulationViolation {
  /** The judge that found it, which is the name of the invariant. */
  readonly judge: string
  readonly message: string
  /** Milliseconds of virtual time. */
  readonly atMs: number
  /** The last events in words, oldest first. */
  readonly lastEvents: readonly string[]
}

export interface SimulationReport {
  readonly seed: number
  readonly nodes: number
  readonly violation: SimulationViolation | undefined
  /** The hash of all events. Equal for equal options. 16 hexadecimal digits. */
  readonly traceHash: string
  /** The duration in virtual time. */
  readonly simulatedMs: number
  readonly events: number
  /** The number of terms that had a leader. */
  readonly terms: number
  /** The length of the committed history. */
  readonly committed: number
  /** The highest active feature level. 1 if it was never raised. */
  readonly level: number
  readonly workload: WorkloadStats
  readonly nemesis: NemesisStats
  readonly network: NetworkStats
  readonly profile: SwarmProfile
  /** The command that repeats the run. */
  readonly replay: string
}

/** Returns a function that decodes the configuration of an entry. Nodes share entries, so it decodes each only once. */
export function configReader(): DecodeConfig {
  const known = new WeakMap<Entry, ClusterConfig>()
  return (entry) => {
    let config = known.get(entry)
    if (config === undefined) {
      config = decodeConfig(payloadOf(entry))
      if (config === undefined) throw new Violation('config', `entry ${entry.index} holds no configuration`)
      known.set(entry, config)
    }
    return config
  }
}

/** The options that the command of a run contains. */
type Named = Pick<SimulationInit, 'seed' | 'nodes' | 'faultsMs' | 'consequencesOnly' | 'pace'> & {
  readonly without?: readonly string[]
}

/**
 * The command that repeats a run.
 *
 * @param bugs - the planted bugs of all kinds
 * @param modes - options that come before all others
 */
export function replayCommand(init: Named, bugs: Iterable<string>, ...modes: readonly string[]): string {
  const words = [...modes, `--seed=${init.seed}`, `--nodes=${init.nodes ?? 5}`]
  if (init.faultsMs !== undefined) words.push(`--faults-ms=${init.faultsMs}`)
  for (const bug of bugs) words.push(`--mutation=${bug}`)
  for (const family of init.without ?? []) words.push(`--without=${family}`)
  if (init.consequencesOnly === true) words.push('--consequences-only')
  if (init.pace !== undefined && init.pace !== 'drawn') words.push(`--pace=${init.pace}`)
  return `npm run test:simulation -- ${words.join(' ')}`
}

/** The parts of a run. */
export interface SimulationParts extends Stage {
  readonly nemesis: Nemesis
  readonly workload: Workload
  readonly liveness: LivenessPhase
}

/** Converts the error that ended a run into a violation. */
export function violationOf(error: unknown, { world, history }: SimulationParts): SimulationViolation {
  const judge = error instanceof Violation ? error.judge : 'exception'
  const message = error instanceof Violation ? error.message : String(error instanceof Error ? error.stack : error)
  return { judge, message, atMs: world.nowUs / 1000, lastEvents: history.last(400) }
}

/** @param replay - the command that repeats the run */
export function reportOf(
  { seed, nodes = 5 }: Pick<SimulationInit, 'seed' | 'nodes'>,
  { world, history, network, panel, profile, nemesis, workload }: SimulationParts,
  violation: SimulationViolation | undefined,
  replay: string
): SimulationReport {
  return {
    seed,
    nodes,
    violation,
    traceHash: history.hash(),
    simulatedMs: world.nowUs / 1000,
    events: world.events,
    terms: panel.elections.terms,
    committed: panel.committed.lastIndex,
    level: panel.levels.highest,
    workload: workload.stats,
    nemesis: nemesis.stats,
    network: network.stats,
    profile,
    replay
  }
}
