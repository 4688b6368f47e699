/** The command that measures the model test: it plants each bug in turn, and searches with fresh seeds. `test/model/README.md` describes it. */

import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { buildPrograms } from '../../tools/build-programs.ts'
import { sharedItems, stopItems } from '../items.ts'
import { isFailure, type Result, Runner } from '../runner.ts'
import { formatScript, parseScript } from '../script.ts'
import { runSeeds } from '../seeds.ts'
import { KNOWN_SCRIPTS } from './known-scripts.ts'
import { BUGS } from './patches.ts'
import { buildWith } from './plant.ts'

/** A busy machine can cause these verdicts without any bug, so they never count. */
const INCONCLUSIVE = ['error', 'no-cluster', 'refused', 'stuck', 'not-fetched', 'not-followed', 'mirror-behind']
const isBrokenPromise = (result: Result): boolean => isFailure(result) && !INCONCLUSIVE.includes(result.verdict)
const PATIENCE_MS = 30_000

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '5' },
    jobs: { type: 'string', default: '3' },
    only: { type: 'string' },
    script: { type: 'string' },
    known: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false }
  }
})
for (const option of ['minutes', 'jobs'] as const)
  if (!(Number(values[option]) > 0)) throw new Error(`--${option} must be a number above 0, not "${values[option]}"`)
const names = values.only?.split(',') ?? Object.keys(BUGS)
for (const name of names)
  if (!Object.hasOwn(BUGS, name))
    throw new Error(`There is no bug "${name}". Choose from ${Object.keys(BUGS).join(', ')}`)

const open = new Set<Runner>()

/** Runs work on clusters of these programs. */
async function withRunners<T>(programs: string, count: number, work: (runners: Runner[]) => Promise<T>): Promise<T> {
  process.env.QUORATE_TEST_PROGRAMS = programs
  const runners = Array.from({ length: count }, () => new Runner(PATIENCE_MS))
  for (const runner of runners) open.add(runner)
  try {
    return await work(runners)
  } finally {
    await Promise.all(runners.map((runner) => runner.close()))
    open.clear()
  }
}

interface Finding {
  readonly seed: number | 'known'
  readonly result: Result
  readonly afterMs: number
}

/** The search knows only the programs, and not which bug they have. @returns the first broken promise */
function search(programs: string, limitMs: number): Promise<Finding | undefined> {
  return withRunners(programs, Math.ceil(Number(values.jobs)), async (runners) => {
    const startMs = Date.now()
    const found = new AbortController()
    const signal = AbortSignal.any([found.signal, AbortSignal.timeout(Math.ceil(limitMs))])
    let finding: Finding | undefined
    function onResult(seed: number, result: Result): void {
      if (signal.aborted) return
      if (values.verbose || isFailure(result))
        console.log(`  seed ${seed}: ${result.verdict}. ${result.message.split('\n')[0]}`)
      if (!isBrokenPromise(result)) return
      finding = { seed, result, afterMs: Date.now() - startMs }
      found.abort()
    }
    await runSeeds({ runners, firstSeed: randomInt(2 ** 30), endMs: startMs + limitMs, signal, onResult })
    return finding
  })
}

/** Like `search`, with the known script of a bug. */
async function runKnown(programs: string, name: string): Promise<Finding | undefined> {
  const startMs = Date.now()
  const result = await withRunners(programs, 1, ([runner]) => runner!.run(parseScript(KNOWN_SCRIPTS[name]!)))
  console.log(`  ${result.verdict}. ${result.message.split('\n')[0]}`)
  return isBrokenPromise(result) ? { seed: 'known', result, afterMs: Date.now() - startMs } : undefined
}

/** A finding counts only if its steps do not fail without the bug too. Otherwise the search goes on for the rest of its time. */
async function measure(name: string, soundPrograms: string): Promise<Finding | undefined> {
  const programs = buildWith(BUGS[name]!)
  const limitMs = 60_000 * Number(values.minutes)
  for (let usedMs = 0; usedMs < limitMs; ) {
    const finding = await (values.known ? runKnown(programs, name) : search(programs, limitMs - usedMs))
    if (finding === undefined) break
    usedMs += finding.afterMs
    const { script } = finding.result
    console.log(`  replay: --script '${formatScript(script)}'`)
    const control = await withRunners(soundPrograms, 1, ([runner]) => runner!.run(script))
    if (!isFailure(control)) return { ...finding, afterMs: usedMs }
    console.log(`  These steps also fail without the bug: ${control.verdict}. ${control.message}`)
    process.exitCode = 1
    if (values.known) break
  }
  return undefined
}

/** Runs the steps of `--script` with a bug. */
async function replay(name: string, script: string): Promise<void> {
  const { verdict, message } = await withRunners(buildWith(BUGS[name]!), 1, ([runner]) =>
    runner!.run(parseScript(script))
  )
  console.log(`${name}: ${verdict}. ${message}`)
}

const close = async (): Promise<unknown> =>
  await Promise.all([...[...open].map((runner) => runner.close()), stopItems()])
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void close().finally(() => process.exit(125)))
buildPrograms()
const soundPrograms = process.env.QUORATE_TEST_PROGRAMS!
const rows: string[] = []
let foundCount = 0
try {
  // The items come from programs without a bug.
  await sharedItems()
  for (const name of names) {
    if (values.script !== undefined) {
      await replay(name, values.script)
      continue
    }
    const { area, isRace } = BUGS[name]!
    console.log(name)
    const finding = await measure(name, soundPrograms)
    const outcome =
      finding && `${Math.round(finding.afterMs / 1000)} s | ${finding.seed}: \`${finding.result.verdict}\``
    rows.push(`| \`${name}\` | ${area}${isRace ? ', race' : ''} | ${outcome ?? 'not found | –'} |`)
    console.log(`  ${rows.at(-1)}`)
    if (finding !== undefined) foundCount++
  }
} finally {
  await close()
}
if (values.script === undefined) {
  console.log(
    ['', '| Bug | Kind | Found after | Seed and verdict |', '| --- | --- | --- | --- |', ...rows, ''].join('\n')
  )
  console.log(`${foundCount} of ${names.length} are found.`)
  // The goal of a search is 13 of 15.
  if (15 * foundCount < (values.known ? 15 : 13) * names.length) process.exitCode = 1
}
