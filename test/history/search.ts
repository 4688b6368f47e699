/** `npm run test:history -- [--minutes N] [--seed N] [--keep-going] [--script STEPS]`: compares the product's trees with the reference. */

import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { compare, type Outcome, shrink } from './comparison.ts'
import { drawSteps } from './steps.ts'

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '1' },
    seed: { type: 'string', default: String(randomInt(2 ** 30)) },
    script: { type: 'string' },
    'keep-going': { type: 'boolean', default: false }
  }
})
for (const name of ['minutes', 'seed'] as const)
  if (!/^\d+(\.\d+)?$/.test(values[name])) throw new Error(`--${name} must be a number, not "${values[name]}"`)

const report = ({ steps, failure }: Outcome): string =>
  `${failure?.message ?? 'passed'}\n  npm run test:history -- --script '${steps.join('; ')}'`

const failures = new Map<string, number>()
if (values.script !== undefined) {
  const outcome = await compare(values.script.split(/\s*;\s*/))
  console.log(report(outcome))
  process.exitCode = outcome.failure === undefined ? 0 : 1
} else {
  const endMs = performance.now() + 60_000 * Number(values.minutes)
  const applied = new Map<string, number>()
  let count = 0
  do {
    const seed = Number(values.seed) + count++
    const outcome = await compare(drawSteps(seed))
    for (const [kind] of outcome.steps.map((step) => step.split(' '))) applied.set(kind!, (applied.get(kind!) ?? 0) + 1)
    if (outcome.failure === undefined) continue
    const { kind } = outcome.failure
    failures.set(kind, (failures.get(kind) ?? 0) + 1)
    if (failures.get(kind)! <= 3) console.log(`seed ${seed}: ${report(await shrink(outcome))}`)
  } while (performance.now() < endMs && (failures.size === 0 || values['keep-going']))
  const { user, system } = process.cpuUsage()
  const list = (counts: Map<string, number>): string => [...counts].map((entry) => entry.join(' ')).join(', ') || 'none'
  console.log(`${count} sequences from seed ${values.seed} in ${Math.round((user + system) / 1e6)} s of processor time`)
  console.log(`Steps: ${list(applied)}\nFailures: ${list(failures)}`)
  process.exitCode = failures.size === 0 ? 0 : 1
}
