/**
 * One run of the full mode: the same worlds, judges, workload and nemesis as in `../simulate.ts`, but nodes with the
 * real driver, storage and codec (`full-node.ts`), on disks that fail in more ways (`disk-nemesis.ts`). It is some
 * fifty times slower, so it runs fewer seeds.
 *
 * Everything asynchronous is an event in the world's queue, and after each event all promises settle before the next
 * (`World.runSettled`). There is no other source of time or randomness, so the same seed gives the same run in any
 * process.
 */

import { Prng } from '../../prng.ts'
import { EventKind, type SimEvent } from '../../world.ts'
import {
  replayCommand,
  Simulation,
  type SimulationInit,
  type SimulationReport,
  type SimulationViolation
} from '../simulation.ts'
import { drawProfile, type FaultFamily } from '../swarm.ts'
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

class FullSimulation {
  readonly #init: FullSimulationInit
  readonly #simulation: Simulation<FullNode, Packet>
  readonly #around: FullSurroundings
  readonly #disks: DiskNemesis
  readonly #service: Service
  #objection: unknown
  /** Whether all faults have ended. */
  #calm = false

  constructor(init: FullSimulationInit) {
    this.#init = init
    const { bugs = new Set<DriverBug>(), consequencesOnly = false, without = [], pace } = init
    const prng = new Prng(init.seed)
    const drawn = drawProfile(prng.fork('profile'), [...(without as FaultFamily[]), 'slowWorld'], pace)
    const { full, profile } = drawFullProfile(prng.fork('full profile'), drawn, without)
    this.#simulation = new Simulation('full', init, profile)
    const { stage, around, first, size, nemesis } = this.#simulation
    const { world, network, nodes } = stage
    const judge = (task: () => void): void => this.#judge(task)
    this.#around = {
      ...around,
      board: new Switchboard(network, around.admissions),
      bugs,
      consequencesOnly,
      full,
      first,
      judge,
      onOpened: (slot) => nemesis.opened(slot),
      onHalt: (slot, message, faulted) => this.#disks.halted(slot, message, faulted),
      onNotStarted: (slot, error, faulted) => this.#disks.notStarted(slot, error, faulted)
    }
    for (let slot = 0; slot < size; slot++) nodes.push(new FullNode(slot, prng.fork(`node ${slot}`), this.#around))
    this.#service = new Service(world, nodes, profile.core.electionTimeoutMs)
    this.#disks = new DiskNemesis(
      {
        ...stage,
        profile: full,
        voterCount: first.voters.length,
        bugs,
        crash: (slot) => this.#crash(slot),
        onRenamed: (slot) => this.#service.returns(slot),
        judge
      },
      prng.fork('disks')
    )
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
    const node = this.#simulation.stage.nodes[slot] as FullNode
    if (this.#calm) {
      node.crash()
      this.#around.world.after(1000, () => {
        if (!node.up) node.start()
      })
      return
    }
    this.#simulation.nemesis.diskFailed(slot)
  }

  async run(): Promise<FullSimulationReport> {
    let violation: SimulationViolation | undefined
    try {
      await this.#phases()
    } catch (error) {
      violation = this.#simulation.violationOf(error)
    }
    for (const node of this.#simulation.stage.nodes) node.crash()
    const { mutations = [], bugs = [] } = this.#init
    const replay = replayCommand(this.#init, [...mutations, ...bugs], '--full')
    return { ...this.#simulation.report(violation, replay), disks: this.#disks.stats, full: this.#around.full }
  }

  async #phases(): Promise<void> {
    this.#simulation.start()
    this.#disks.start()
    this.#service.start()
    await this.#run((this.#init.faultsMs ?? DEFAULT_FULL_FAULTS_MS) * 1000, () => true)
    this.#calm = true
    this.#disks.stop()
    const liveness = this.#simulation.endFaults({
      around: this.#around,
      settled: () => this.#service.idle,
      slackUs: DRIVER_SLACK_US
    })
    await this.#run(Number.MAX_SAFE_INTEGER, () => !liveness.over)
    this.#around.panel.registers.judge()
  }

  async #run(untilUs: number, goesOn: () => boolean): Promise<void> {
    await this.#around.world.runSettled(untilUs, (event) => {
      this.#dispatch(event)
      return this.#objection === undefined && goesOn()
    })
    if (this.#objection !== undefined) throw this.#objection
  }

  #dispatch({ kind, slot, a, b, payload }: SimEvent): void {
    if (kind === EventKind.deliver) this.#simulation.stage.nodes[slot]?.deliver(a, b, payload as Packet)
    else (payload as () => void)()
  }
}
