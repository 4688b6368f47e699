/**
 * Finds a smaller world with the same failure: it leaves out families of faults, nodes and time, as long as the same
 * judge still objects. Each attempt is a run of its own, because a change of the world changes the whole run. The
 * result contains little more than the failure needs.
 *
 * The command line calls it; it takes a few dozen runs.
 */

import { DISK_FAULT_FAMILIES, type DiskFaultFamily } from './full/full-profile.ts'
import {
  DEFAULT_FULL_FAULTS_MS,
  type FullSimulationInit,
  type FullSimulationReport,
  simulateFull
} from './full/simulate-full.ts'
import { DEFAULT_FAULTS_MS, simulate } from './simulate.ts'
import type { SimulationInit, SimulationReport } from './simulation.ts'
import { FAULT_FAMILIES, type FaultFamily } from './swarm.ts'

type Family = FaultFamily | DiskFaultFamily

export interface Shrunk<Report extends SimulationReport = SimulationReport, Left extends Family = FaultFamily> {
  /** The smallest world that still causes the violation, with the report of its run. */
  readonly report: Report
  /** The families of faults that are not needed. */
  readonly without: readonly Left[]
  /** The number of runs that this took. */
  readonly runs: number
}

/** The options that both modes have in common. */
interface Init<Left extends Family> {
  readonly nodes?: number
  readonly faultsMs?: number
  readonly without?: readonly Left[]
}

/**
 * @param init - the options of a run that ends with a violation
 * @returns undefined if the run does not end with a violation
 */
export function shrink(init: SimulationInit): Shrunk | undefined {
  const attempts = shrinking<SimulationInit, SimulationReport, FaultFamily>(init, FAULT_FAMILIES, DEFAULT_FAULTS_MS)
  let step = attempts.next()
  while (step.done !== true) step = attempts.next(simulate(step.value))
  return step.value
}

/** Like `shrink`, for the full mode. */
export async function shrinkFull(init: FullSimulationInit): Promise<Shrunk<FullSimulationReport, Family> | undefined> {
  const families = [...FAULT_FAMILIES, ...DISK_FAULT_FAMILIES]
  const attempts = shrinking<FullSimulationInit, FullSimulationReport, Family>(init, families, DEFAULT_FULL_FAULTS_MS)
  let step = attempts.next()
  while (step.done !== true) step = attempts.next(await simulateFull(step.value))
  return step.value
}

/** Yields the options of one run after the other, and receives their reports. */
function* shrinking<I extends Init<F>, R extends SimulationReport, F extends Family>(
  init: I,
  families: readonly F[],
  defaultMs: number
): Generator<I, Shrunk<R, F> | undefined, R> {
  const first = yield init
  if (first.violation === undefined) return undefined
  const { judge } = first.violation
  let smallest = endAtViolation(init, first, defaultMs)
  let runs = 1
  function* attempt(smaller: I): Generator<I, boolean, R> {
    runs++
    const report = yield smaller
    if (report.violation?.judge !== judge) return false
    smallest = endAtViolation(smaller, report, defaultMs)
    return true
  }
  let without = smallest.without ?? []
  // A family that was needed before may not be needed any more after another one was left out. So this repeats until
  // nothing changes.
  for (let before = -1; before !== without.length; ) {
    before = without.length
    for (const family of families) {
      if (without.includes(family)) continue
      if (yield* attempt({ ...smallest, without: [...without, family] })) without = [...without, family]
    }
  }
  for (let nodes = 1; nodes < (smallest.nodes ?? 5); nodes++) {
    if (yield* attempt({ ...smallest, nodes })) break
  }
  // Halves the duration of the faults, for violations that the liveness phase finds.
  for (let tries = 0; tries < 12 && (smallest.faultsMs ?? defaultMs) > 1; tries++) {
    if (!(yield* attempt({ ...smallest, faultsMs: Math.ceil((smallest.faultsMs ?? defaultMs) / 2) }))) break
  }
  return { report: yield smallest, without, runs: runs + 1 }
}

/**
 * Ends the faults at the violation, because later ones do not matter. The liveness phase needs the full duration of the
 * faults before it.
 */
function endAtViolation<I extends Init<Family>>(init: I, { violation }: SimulationReport, defaultMs: number): I {
  const faultsMs = init.faultsMs ?? defaultMs
  const endMs = Math.ceil(violation?.atMs ?? faultsMs)
  return endMs < faultsMs ? { ...init, faultsMs: endMs } : init
}
