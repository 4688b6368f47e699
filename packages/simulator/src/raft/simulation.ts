/**
 * What both modes share: the options of a run, its parts and the report. Used by `simulate.ts` and
 * `full/simulate-full.ts`, which differ in their nodes.
 */

import type { ClusterConfig } from '../../../raft/src/core/types.ts'
import { checksum } from '../../../raft/src/storage/checksum.ts'
import { Network, type NetworkStats } from '../network.ts'
import { Prng } from '../prng.ts'
import { Violation } from '../violation.ts'
import { World } from '../world.ts'
import type { SimActor, Stage } from './actor.ts'
import { Admissions } from './admissions.ts'
import type { Mutation } from './bugs/mutations.ts'
import { History, TraceCode } from './history.ts'
import { Panel } from './judges/panel.ts'
import { type LivenessComponents, LivenessPhase } from './liveness.ts'
import { Nemesis, type NemesisStats } from './nemesis.ts'
import type { Surroundings } from './surroundings.ts'
import type { FaultFamily, Pace, SwarmProfile } from './swarm.ts'
import { Workload, type WorkloadStats } from './workload.ts'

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

/** The options that both modes have. */
type CommonInit = Omit<SimulationInit, 'without'> & { readonly without?: readonly string[] }

/**
 * The command that repeats a run.
 *
 * @param bugs - the planted bugs of all kinds
 * @param modes - options that come before all others
 */
export function replayCommand(init: CommonInit, bugs: Iterable<string>, ...modes: readonly string[]): string {
  const words = [...modes, `--seed=${init.seed}`, `--nodes=${init.nodes ?? 5}`]
  if (init.faultsMs !== undefined) words.push(`--faults-ms=${init.faultsMs}`)
  for (const bug of bugs) words.push(`--mutation=${bug}`)
  for (const family of init.without ?? []) words.push(`--without=${family}`)
  if (init.consequencesOnly === true) words.push('--consequences-only')
  if (init.pace !== undefined && init.pace !== 'drawn') words.push(`--pace=${init.pace}`)
  return `npm run test:simulation -- ${words.join(' ')}`
}

/** The parts of a run. Each mode adds its nodes to `stage.nodes`, and dispatches the events of the world. */
export class Simulation<Node extends SimActor, Payload> {
  readonly stage: Stage & { readonly nodes: Node[]; readonly network: Network<Payload> }
  readonly around: Surroundings
  /** The first configuration. */
  readonly first: ClusterConfig
  /** The number of machines, including the spare ones. */
  readonly size: number
  readonly nemesis: Nemesis
  readonly workload: Workload
  readonly #seed: number

  /**
   * @param mode - only the core mode judges the timing of elections and reads, and has clients that use sessions and
   *   react to faults
   */
  constructor(mode: 'core' | 'full', init: CommonInit, profile: SwarmProfile) {
    const { seed, nodes: voterCount = 5, mutations = new Set(), consequencesOnly = false } = init
    const isCore = mode === 'core'
    const prng = new Prng(seed)
    this.#seed = seed
    this.size = voterCount + profile.spares
    this.first = { voters: Array.from({ length: voterCount }, (_, slot) => `n${slot}`), outgoing: [], learners: [] }
    const world = new World()
    const history = new History(world)
    const network = new Network<Payload>(world, prng.fork('network'), profile.network, this.size)
    const panel = new Panel(checksum, profile.core.electionTimeoutMs, consequencesOnly, isCore && !consequencesOnly)
    this.stage = { world, network, history, panel, nodes: [], profile }
    this.workload = new Workload(this.stage, prng.fork('workload'), isCore ? profile.workload.sessions : undefined)
    this.nemesis = new Nemesis(this.stage, prng.fork('nemesis'), isCore ? this.workload : undefined)
    this.around = {
      world,
      history,
      panel,
      profile,
      mutations,
      admissions: new Admissions(mutations),
      onElection: (slot, stage) => {
        this.nemesis.electionSeen(slot, stage)
        if (stage === 'leads') this.workload.leaderSeen(slot)
      }
    }
  }

  /** Starts the nodes, the clients and the faults. */
  start(): void {
    for (const node of this.stage.nodes) node.start()
    this.workload.start()
    this.nemesis.start()
  }

  /** Ends all faults, and begins the liveness phase. */
  endFaults(components: Pick<LivenessComponents, 'around' | 'settled' | 'slackUs'>): LivenessPhase {
    this.stage.history.note(TraceCode.phase, -1, 2, 0, 'all faults have ended')
    const phase = new LivenessPhase({ ...this.stage, ...components, nemesis: this.nemesis, workload: this.workload })
    phase.begin()
    return phase
  }

  /** Converts the error that ended the run into a violation. */
  violationOf(error: unknown): SimulationViolation {
    const { world, history } = this.stage
    const judge = error instanceof Violation ? error.judge : 'exception'
    const message = error instanceof Violation ? error.message : String(error instanceof Error ? error.stack : error)
    return { judge, message, atMs: world.nowUs / 1000, lastEvents: history.last(400) }
  }

  /** @param replay - the command that repeats the run */
  report(violation: SimulationViolation | undefined, replay: string): SimulationReport {
    const { world, history, network, panel, profile } = this.stage
    return {
      seed: this.#seed,
      nodes: this.first.voters.length,
      violation,
      traceHash: history.hash(),
      simulatedMs: world.nowUs / 1000,
      events: world.events,
      terms: panel.elections.terms,
      committed: panel.committed.lastIndex,
      level: panel.levels.highest,
      workload: this.workload.stats,
      nemesis: this.nemesis.stats,
      network: network.stats,
      profile,
      replay
    }
  }
}
