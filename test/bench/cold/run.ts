/**
 * Ordinary work on clusters that have just started: Quorate, then IPFS Cluster, then the limit of the machine, in each repetition. Only one of them runs at
 * a time. `docs/benchmarks.md` explains the rows and their options. `test/bench/run.ts` calls `runColdBench`.
 */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { startIpfsCluster } from '../cluster/ipfs-cluster.ts'
import { startQuorate, startQuorateWithKubo } from '../cluster/quorate.ts'
import { printCell, printRow, textOf, verdict } from '../cluster/rows.ts'
import { printMachine } from '../support/machine.ts'
import { peakResidentMb } from '../support/process.ts'
import { pinsBesideReads } from './beside-reads.ts'
import { copies } from './copies.ts'
import { farInputs, measureFar } from './far.ts'
import { innerReadWithoutCopy, readNames, reads, readsWithoutCopy } from './reads.ts'
import type { MeasuredRow, Options, Scenario } from './scenario.ts'
import { wrkReads } from './wrk.ts'

const MEMORY_GOAL_MB = 512

const ownCluster = {
  'gateway-wrk': wrkReads,
  'no-copy': readsWithoutCopy,
  'no-copy-inner': innerReadWithoutCopy,
  'pins-beside-reads': pinsBesideReads,
  ...copies
}

export const coldNames: readonly string[] = [...readNames, ...Object.keys(ownCluster), ...Object.keys(farInputs)]

export interface ColdInit extends Omit<Options, 'scratch'> {
  readonly runs: number | undefined
  readonly profileFolder: string | undefined
}

/** Returns the rows that it has printed, except those of long links. */
export async function runColdBench(names: readonly string[], init: ColdInit): Promise<MeasuredRow[]> {
  const measured: MeasuredRow[] = []
  const runs = init.runs ?? (init.short ? 1 : 5)
  const chosenReads = readNames.filter((name) => names.includes(name))
  const scenarios = [
    ...(chosenReads.length > 0
      ? [[chosenReads.join(', '), (options: Options) => reads(chosenReads, options)] as const]
      : []),
    ...Object.entries(ownCluster).filter(([name]) => names.includes(name))
  ]
  for (const [name, scenarioOf] of scenarios) {
    console.log(`${name}: a fresh cluster of three peers for each repetition`)
    measured.push(...(await withScratch((scratch) => repeat(scenarioOf({ ...init, scratch }), { ...init, runs }))))
  }
  for (const [name, inputOf] of Object.entries(farInputs)) {
    if (!names.includes(name)) continue
    console.log(`${name}: two fresh peers for each repetition, with a long link between them`)
    await withScratch(async (scratch) => {
      const options = { ...init, runs, scratch }
      const peakMb = await measureFar(name, inputOf(options), options)
      if (peakMb !== undefined) printPeak(peakMb, init.short)
    })
  }
  return measured
}

async function withScratch<T>(use: (scratch: string) => Promise<T>): Promise<T> {
  const scratch = await mkdtemp(join(tmpdir(), 'quorate-bench-'))
  try {
    await printMachine(scratch)
    return await use(scratch)
  } finally {
    await rm(scratch, { recursive: true, force: true })
  }
}

async function repeat(
  scenario: Scenario,
  { short, runs, profileFolder }: ColdInit & { runs: number }
): Promise<MeasuredRow[]> {
  const { rows, limit, withKubo, withoutThird = false } = scenario
  /** For each system and each run, the value of each row. */
  const results = new Map<string, (readonly number[])[]>()
  const peaksMb: number[] = []
  // A failure of one system, such as a wrong answer or an input that it refuses, leaves the figures of the others.
  const record = async (name: string, measuring: Promise<readonly number[]>): Promise<void> => {
    const values = await measuring.catch((error: unknown) => {
      console.error(`  ${name} failed: ${String(error)}`)
      process.exitCode = 1
      return rows.map(() => Number.NaN)
    })
    const all = [...(results.get(name) ?? []), values]
    results.set(name, all)
    console.log(
      `  run ${all.length} of ${runs}, ${name}: ${rows.map(({ unit }, at) => textOf([values[at]!], unit)).join(', ')}`
    )
  }
  for (let run = 0; run < runs; run++) {
    for (const start of [withKubo ? startQuorateWithKubo : startQuorate, startIpfsCluster]) {
      const peers = await start({ withoutThird, profileFolder })
      if (peers === undefined) continue
      try {
        await record(peers.name, scenario.measure(peers))
        peaksMb.push(...(await Promise.all(peers.quoratePids().map(peakResidentMb))))
      } finally {
        await peers.stop()
      }
    }
    if (limit !== undefined) await record(limit.name, limit.measure())
  }
  if (results.size === 0) return []
  const peakMb = Math.max(...peaksMb)
  const measured: MeasuredRow[] = []
  for (const [at, row] of rows.entries()) {
    const { what, unit, goal } = row
    const columns = [...results].map(([name, all]) => ({ name, values: all.map((values) => values[at]!) }))
    const machine = limit === undefined ? undefined : columns.pop()
    printRow(what, unit, columns, goal === undefined || short ? undefined : { ratio: goal })
    if (machine !== undefined) printCell(`limit: ${machine.name}`, textOf(machine.values, unit))
    const [ours = [], theirs = []] = columns.map(({ values }) => values)
    measured.push({ ...row, ours, theirs, limit: machine?.values ?? [], peakMb })
  }
  printPeak(peakMb, short)
  return measured
}

export function printPeak(peakMb: number, short: boolean): void {
  const goal = short || Number.isNaN(peakMb) ? '' : `, goal ${MEMORY_GOAL_MB} MB: ${verdict(peakMb < MEMORY_GOAL_MB)}`
  console.log(`  peak resident memory of the largest peer of Quorate, in any run: ${peakMb} MB${goal}`)
}
