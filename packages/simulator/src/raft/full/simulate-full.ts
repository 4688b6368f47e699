/**
 * One run of the full mode: the same worlds, judges, workload and nemesis as in `../simulate.ts`, but nodes with the
 * real driver, storage and codec (`full-node.ts`), on disks that fail in more ways (`disk-nemesis.ts`). It is some
 * fifty times slower, so it runs fewer seeds.
 *
 * Everything asynchronous is an event in the world's queue, and after each event all promises settle before the next
 * (`World.runSettled`). There is no other source of time or randomness, so the same seed gives the same run in any
 * process.
 */

import { crc32 } from 'node:zlib'
import type { ClusterConfig } from '../../../../raft/src/core/types.ts'
import { Network } from '../../network.ts'
import { Prng } from '../../prng.ts'
import { EventKind, type SimEvent, World } from '../../world.ts'
import { Admissions } from '../admissions.ts'
import { History, TraceCode } from '../history.ts'
import { Panel } from '../judges/panel.ts'
import { LivenessPhase } from '../liveness.ts'
import { Nemesis } from '../nemesis.ts'
import {
  configReader,
  replayCommand,
  reportOf,
  type SimulationInit,
  type SimulationParts,
  type SimulationReport,
  type SimulationViolation,
  violationOf
} from '../simulation.ts'
import { drawProfile, type FaultFamily } from '../swarm.ts'
import { Workload } from '../workload.ts'
import type { DriverBug } from './bugs.ts'
import { DiskNemesis, type DiskNemesisStats } from './disk-nemesis.ts'
import { FullNode, type FullSurroundings } from './full-node.ts'
import { type DiskFaultFamily, drawFullProfile, type FullProfile } from './full-profile.ts'
import { Service } from './service.ts'
import { type Packet, Switchboard } from './simulated-transport.ts'

/** The default duration of the faults. */
export const DEFAULT_FULL_FAULTS_MS = 6000

/**
 * The longest time for which the driver waits without an event: pauses between two tries of a repair or transfer, and
 * the time limit of a call.
 */
const DRIVER_SLACK_US = 10_000_000

export interface FullSimulationInit extends Omit<SimulationInit, 'without'> {
  /** The duration of the faults, in milliseconds of virtual time. @default 6000 */
  readonly faultsMs?: number
  /** Bugs to plant outside of the core. @default none */
  readonly bugs?: ReadonlySet<DriverBug>
  /** Families of faults, and other properties of the world, to leave out. @default none */
  readonly without?: readonly (FaultFamily | DiskFaultFamily)[]
}

export interface FullSimulationReport extends SimulationReport {
  readonly disks: DiskNemesisStats
  readonly full: FullProfile
}

/**
 * Runs one seed of the full mode to its end or to the first violation. A process can run only one at a time.
 *
 * @example
 * const report = await simulateFull({ seed: 7, nodes: 3 })
 * if (report.violation !== undefined) throw new Error(`${report.violation.message}\n${report.replay}`)
 */
export function simulateFull(init: FullSimulationInit): Promise<FullSimulationReport> {
  return new FullSimulation(init).run()
}

/** Resolves when all promises that an event has affected are settled. */
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

class FullSimulation {
  readonly #init: FullSimulationInit
  readonly #world = new World()
  readonly #history = new History(this.#world)
  readonly #nodes: FullNode[] = []
  readonly #parts: SimulationParts
  readonly #full: FullProfile
  readonly #disks: DiskNemesis
  readonly #service: Service
  #objection: unknown
  /** Whether all faults have ended. */
  #calm = false

  constructor(init: FullSimulationInit) {
    this.#init = init
    const { bugs = new Set<DriverBug>(), consequencesOnly = false, without = [], pace } = init
    const prng = new Prng(init.seed)
    const voterCount = init.nodes ?? 5
    const drawn = drawProfile(prng.fork('profile'), [...(without as FaultFamily[]), 'slowWorld'], pace)
    const { full, profile } = drawFullProfile(prng.fork('full profile'), drawn, without)
    this.#full = full
    const size = voterCount + profile.spares
    const ids = Array.from({ length: size }, (_, slot) => `n${slot}`)
    const first: ClusterConfig = { voters: ids.slice(0, voterCount), outgoing: [], learners: [] }
    const network = new Network<Packet>(this.#world, prng.fork('network'), profile.network, size)
    const checksum = (bytes: Uint8Array, seed: number): number => crc32(bytes, seed)
    const panel = new Panel([], configReader(), checksum, profile.core.electionTimeoutMs, consequencesOnly, false)
    const judge = (task: () => void): void => this.#judge(task)
    const around: FullSurroundings = {
      world: this.#world,
      board: new Switchboard(network, new Admissions(init.mutations)),
      history: this.#history,
      panel,
      mutations: init.mutations ?? new Set(),
      bugs,
      consequencesOnly,
      full,
      profile,
      first,
      judge,
      onElection: (slot, stage) => {
        nemesis.electionSeen(slot, stage)
        if (stage === 'leads') workload.leaderSeen(slot)
      },
      onOpened: (slot) => nemesis.opened(slot),
      onHalt: (slot, message, faulted) => this.#disks.halted(slot, message, faulted),
      onNotStarted: (slot, error, faulted) => this.#disks.notStarted(slot, error, faulted)
    }
    for (let slot = 0; slot < size; slot++) this.#nodes.push(new FullNode(slot, prng.fork(`node ${slot}`), around))
    const components = {
      world: this.#world,
      network,
      history: this.#history,
      panel,
      nodes: this.#nodes,
      profile
    }
    const nemesis = new Nemesis(components, prng.fork('nemesis'))
    this.#service = new Service(this.#world, this.#nodes, profile.core.electionTimeoutMs)
    this.#disks = new DiskNemesis(
      {
        world: this.#world,
        history: this.#history,
        nodes: this.#nodes,
        profile: full,
        voterCount,
        bugs,
        crash: (slot) => this.#crash(slot),
        onRenamed: (slot) => this.#service.returns(slot),
        judge
      },
      prng.fork('disks')
    )
    const workload = new Workload(components, prng.fork('workload'))
    const liveness = new LivenessPhase({
      ...components,
      around,
      nemesis,
      workload,
      settled: () => this.#service.idle,
      slackUs: DRIVER_SLACK_US
    })
    this.#parts = { ...components, nemesis, workload, liveness }
  }

  /** Runs a judge within a call of the driver, and keeps its error, which the driver would catch. */
  #judge(task: () => void): void {
    if (this.#objection !== undefined) return
    try {
      task()
    } catch (error) {
      this.#objection = error
    }
  }

  /** Crashes a node and restarts it later, or at once if the faults have ended. */
  #crash(slot: number): void {
    const node = this.#nodes[slot] as FullNode
    if (this.#calm) {
      node.crash()
      this.#world.after(1000, () => {
        if (!node.up) node.start()
      })
      return
    }
    this.#parts.nemesis.diskFailed(slot)
  }

  async run(): Promise<FullSimulationReport> {
    let violation: SimulationViolation | undefined
    try {
      await this.#phases()
    } catch (error) {
      violation = violationOf(error, this.#parts)
    }
    for (const node of this.#nodes) node.crash()
    const { mutations = [], bugs = [] } = this.#init
    const replay = replayCommand(this.#init, [...mutations, ...bugs], '--full')
    return { ...reportOf(this.#init, this.#parts, violation, replay), disks: this.#disks.stats, full: this.#full }
  }

  async #phases(): Promise<void> {
    const { nemesis, workload, liveness, panel } = this.#parts
    for (const node of this.#nodes) node.start()
    workload.start()
    nemesis.start()
    this.#disks.start()
    this.#service.start()
    await this.#run((this.#init.faultsMs ?? DEFAULT_FULL_FAULTS_MS) * 1000, () => true)
    this.#history.note(TraceCode.phase, -1, 2, 0, 'all faults have ended')
    this.#calm = true
    this.#disks.stop()
    liveness.begin()
    await this.#run(Number.MAX_SAFE_INTEGER, () => !liveness.over)
    panel.registers.judge()
  }

  async #run(untilUs: number, goesOn: () => boolean): Promise<void> {
    await this.#world.runSettled(
      untilUs,
      (event) => {
        this.#dispatch(event)
        return this.#objection === undefined && goesOn()
      },
      settled
    )
    if (this.#objection !== undefined) throw this.#objection
  }

  #dispatch({ kind, slot, a, b, payload }: SimEvent): void {
    if (kind === EventKind.deliver) this.#nodes[slot]?.deliver(a, b, payload as Packet)
    else (payload as () => void)()
  }
}
