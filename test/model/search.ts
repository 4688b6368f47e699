/** The command that runs the model test with fresh seeds, or replays a script. `test/model/README.md` describes it. */

import { randomInt } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { buildPrograms } from '../tools/build-programs.ts'
import { stopItems } from './items.ts'
import { isFailure, type Result, Runner, spentMs } from './runner.ts'
import { formatScript, parseScript } from './script.ts'
import { type AnyRunner, runSeeds } from './seeds.ts'
import { shrink } from './shrink.ts'
import { withFaults } from './simulated/faults.ts'
import { ForkedRunner } from './simulated/forked-runner.ts'
import { Pairs } from './simulated/pairs.ts'
import { SimulatedRunner } from './simulated/runner.ts'

/** An undecided sequence finds no bug after the step at which it ends. */
const MAX_UNDECIDED = 0.02

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    seed: { type: 'string', default: String(randomInt(2 ** 30)) },
    jobs: { type: 'string', default: '2' },
    cluster: { type: 'string' },
    simulate: { type: 'boolean', default: false },
    'no-faults': { type: 'boolean', default: false },
    script: { type: 'string' },
    'keep-going': { type: 'boolean', default: false },
    'shrink-minutes': { type: 'string', default: '5' },
    patience: { type: 'string', default: '60' },
    logs: { type: 'string' }
  }
})

function numberOf(option: 'minutes' | 'seed' | 'jobs' | 'shrink-minutes' | 'patience'): number {
  if (!/^\d+(\.\d+)?$/.test(values[option])) throw new Error(`--${option} must be a number, not "${values[option]}"`)
  return Number(values[option])
}

const endMs = Date.now() + 60_000 * numberOf('minutes')
const shrinkMs = 60_000 * numberOf('shrink-minutes')
/** The real time, also inside a simulation. */
const say = (line: string): void => console.log(`${process.uptime().toFixed(1).padStart(7)} s  ${line}`)
const trace = values.script === undefined ? undefined : say
const patienceMs = 1000 * numberOf('patience')
const jobs = values.script === undefined ? Math.max(1, numberOf('jobs')) : 1
const newRunner = (): AnyRunner => {
  if (!values.simulate) return new Runner(patienceMs, trace)
  return values.script === undefined ? new ForkedRunner(patienceMs) : new SimulatedRunner(patienceMs, trace)
}
const runners = Array.from({ length: jobs }, newRunner)
const adapt = values.simulate && !values['no-faults'] ? withFaults : undefined
const scriptOption = values.simulate ? '--simulate --script' : '--script'
const stopping = new AbortController()
const close = async (): Promise<unknown> => await Promise.all([...runners.map((runner) => runner.close()), stopItems()])
const setup = values.cluster === undefined ? undefined : parseScript(`cluster ${values.cluster}`)[0]!.args
const verdicts = new Map<string, number>()
const pairs = new Pairs()
const operations = new Map<string, number>()
const count = (counts: Map<string, number>, key: string): unknown => counts.set(key, (counts.get(key) ?? 0) + 1)

async function report(title: string, result: Result, runner: AnyRunner): Promise<void> {
  count(verdicts, result.verdict)
  for (const { name } of result.script.slice(1)) count(operations, name)
  if (result.verdict === 'passed') pairs.add(result.script)
  say(`${title}: ${result.verdict} after ${result.script.length - 1} steps. ${result.message}`)
  if (!isFailure(result)) return
  if (!values['keep-going']) stopping.abort()
  process.exitCode = 1
  if (values.logs !== undefined) {
    mkdirSync(values.logs, { recursive: true })
    writeFileSync(join(values.logs, `${title.replace(' ', '-')}.log`), result.logs)
  }
  say(`  replay: ${scriptOption} '${formatScript(result.script)}'`)
  if (shrinkMs === 0) return
  const { script, message } = await shrink(runner, result, Date.now() + shrinkMs)
  say(`  shrunk: ${scriptOption} '${formatScript(script)}'\n${message}`)
}

function printCounts(what: string, counts: Map<string, number>): void {
  const total = [...counts.values()].reduce((sum, each) => sum + each, 0)
  console.log(`${total} ${what}: ${[...counts].map(([name, times]) => `${times} ${name}`).join(', ')}`)
}

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => {
    stopping.abort()
    void close().finally(() => process.exit(125))
  })
buildPrograms(process.env.QUORATE_CHECKOUT && resolve(process.env.QUORATE_CHECKOUT))
try {
  if (values.script !== undefined)
    await report('script', await runners[0]!.run(parseScript(values.script)), runners[0]!)
  else {
    const onResult = (seed: number, result: Result, runner: AnyRunner) => report(`seed ${seed}`, result, runner)
    await runSeeds({
      runners,
      firstSeed: numberOf('seed'),
      setup,
      adapt,
      isVaried: values.simulate,
      endMs,
      signal: stopping.signal,
      onResult
    })
  }
} finally {
  await close()
  const seconds = [...spentMs]
    .map(([name, ms]) => [name, Math.round(ms / 1000)] as const)
    .filter(([, time]) => time > 0)
  if (seconds.length > 0) printCounts('seconds', new Map(seconds.sort(([, one], [, other]) => other - one)))
  printCounts('operations', operations)
  if (adapt !== undefined && values.script === undefined)
    console.log(['Never combined in a sequence that has passed:', ...pairs.missing()].join('\n  '))
  printCounts('sequences', verdicts)
  const total = verdicts.values().reduce((sum, times) => sum + times, 0)
  // In a shorter search, a single undecided sequence would exceed the share.
  if (total * MAX_UNDECIDED >= 1 && (verdicts.get('undecided') ?? 0) > total * MAX_UNDECIDED) {
    console.log(`More than ${100 * MAX_UNDECIDED} % of the sequences are undecided`)
    process.exitCode = 1
  }
}
