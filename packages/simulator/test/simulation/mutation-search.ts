/**
 * Measures how soon random seeds find each bug that can be planted (`src/raft/bugs/core-patches.ts`, `src/raft/full/bugs.ts`):
 *
 *   npx node --conditions=quorate-source packages/simulator/test/simulation/mutation-search.ts [--seconds=3] [--write] [name …]
 *
 * For each bug it prints the first seed that finds it, the judge, and the CPU time until then: once with all judges, and once with only those of
 * actual harm (`--no-harm` omits this). It stops after `--seconds` of CPU for each bug. `--write` stores the results as known seeds, which
 * `mutations.sim.ts` tests. Bugs outside of the core are searched for by name, or all of them with
 * `--driver`.
 */

import { parseArgs } from 'node:util'
import { MUTATIONS, type Mutation, type SimulationReport, simulate } from '../../src/index.ts'
import { DRIVER_BUGS, type DriverBug } from '../../src/raft/full/bugs.ts'
import { simulateFull } from '../../src/raft/full/simulate-full.ts'
import { type Finding, type KnownSeed, readKnownSeeds, writeKnownSeeds } from '../rules/known-seeds.ts'

const cpuSeconds = (): number => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

type Run = (seed: number) => SimulationReport | Promise<SimulationReport>

/** @returns the first seed from 1 on with a violation, or undefined when the time is over */
async function search(run: Run, seconds: number): Promise<Finding | undefined> {
  const start = cpuSeconds()
  for (let seed = 1; cpuSeconds() - start < seconds; seed++) {
    const { violation } = await run(seed)
    if (violation === undefined) continue
    return { seed, judge: violation.judge, cpuSeconds: Math.round(10 * (cpuSeconds() - start)) / 10 }
  }
  return undefined
}

const isDriverBug = (name: string): name is DriverBug => (DRIVER_BUGS as readonly string[]).includes(name)

const runOf =
  (name: string, consequencesOnly: boolean): Run =>
  (seed) =>
    isDriverBug(name)
      ? simulateFull({ seed, bugs: new Set([name]), consequencesOnly })
      : simulate({ seed, mutations: new Set([name as Mutation]), consequencesOnly })

const cell = (finding: Finding | undefined): string =>
  finding === undefined ? 'not found' : `seed ${finding.seed}, ${finding.judge}, ${finding.cpuSeconds.toFixed(1)} s`

const { values, positionals } = parseArgs({
  allowPositionals: true,
  allowNegative: true,
  options: {
    seconds: { type: 'string', default: '3' },
    harm: { type: 'boolean', default: true },
    driver: { type: 'boolean', default: false },
    write: { type: 'boolean', default: false }
  }
})
const all: readonly string[] = values.driver ? DRIVER_BUGS : MUTATIONS
const unknown = positionals.filter((name) => !isDriverBug(name) && !MUTATIONS.includes(name as Mutation))
if (unknown.length > 0) throw new Error(`There is no bug ${unknown.join(', ')}`)
const seconds = Number(values.seconds)
for (const name of positionals.length === 0 ? all : positionals) {
  const before = readKnownSeeds()[name] ?? {}
  const rule = await search(runOf(name, false), seconds)
  const harm = values.harm ? await search(runOf(name, true), seconds) : before.harm
  console.log(`${name.padEnd(32)} ${cell(rule).padEnd(48)} harm: ${cell(harm)}`)
  if (!values.write) continue
  const found: KnownSeed = { ...(rule === undefined ? {} : { rule }), ...(harm === undefined ? {} : { harm }) }
  const known = { ...readKnownSeeds(), [name]: found }
  // Keeps the order of the lists, and removes bugs that no longer exist.
  writeKnownSeeds(
    Object.fromEntries([...MUTATIONS, ...DRIVER_BUGS].flatMap((bug) => (known[bug] ? [[bug, known[bug]]] : [])))
  )
}
