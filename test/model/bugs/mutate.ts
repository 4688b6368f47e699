/** The command that measures the simulated model test, or other tests, with random mutations. `test/model/README.md` describes it. */

import { execFile } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { buildPrograms } from '../../tools/build-programs.ts'
import { drawMutations, type Mutation } from './mutations.ts'
import { SIMULATED_BUGS } from './patches.ts'
import { buildWith } from './plant.ts'

const { values, positionals: testFiles } = parseArgs({
  allowPositionals: true,
  options: {
    seed: { type: 'string', default: String(randomInt(2 ** 30)) },
    count: { type: 'string', default: '40' },
    bugs: { type: 'boolean' },
    skip: { type: 'string', default: '0' },
    minutes: { type: 'string', default: '3' },
    jobs: { type: 'string', default: '2' }
  }
})
for (const [option, value] of Object.entries(values))
  if (typeof value === 'string' && !/^\d+(\.\d+)?$/.test(value))
    throw new Error(`--${option} must be a number, not "${value}"`)

const SEARCH = fileURLToPath(new URL('../search.ts', import.meta.url))
const RUN_TESTS = fileURLToPath(new URL('../../tools/run-tests.ts', import.meta.url))
/** Shorter than usual, because a wait in vain is the most expensive way to fail. */
const PATIENCE = '30'

/** Each search has a process of its own, because a process can simulate only one build. @returns its output */
function search(programs: string, limitMs: number, ...words: string[]): Promise<string> {
  const options = ['--simulate', '--jobs', '1', '--shrink-minutes', '0', '--patience', PATIENCE]
  const all = [...process.execArgv, SEARCH, ...options, ...words]
  const env = { ...process.env, QUORATE_TEST_PROGRAMS: programs }
  return new Promise((resolve) =>
    execFile(process.execPath, all, { env, timeout: Math.ceil(limitMs) }, (_error, stdout) => resolve(stdout))
  )
}

/** A failure counts only if its script passes without the mutation. Otherwise the search goes on for the rest of its time. */
async function measure(programs: string, soundPrograms: string): Promise<string | undefined> {
  const limitMs = 60_000 * Number(values.minutes)
  for (let usedMs = 0; usedMs < limitMs; ) {
    const startMs = Date.now()
    const output = await search(programs, limitMs - usedMs)
    usedMs += Date.now() - startMs
    const [, verdict, script] = /.*seed \d+: (\S+) after .* replay: --simulate --script '([^']+)'/s.exec(output) ?? []
    if (script === undefined) continue
    const control = await search(soundPrograms, 0, '--script', script)
    if (/script: (?:passed|undecided)/.test(control))
      return `${verdict} after ${Math.round(usedMs / 1000)} s: ${script}`
    console.log(`This script also fails without a mutation:\n${control.slice(control.indexOf('script: '))}`)
    process.exitCode = 1
  }
  return undefined
}

/** Runs `testFiles` instead of the model. @returns their failures */
function test(mutation: Mutation, programs: string): Promise<string | undefined> {
  const env = { ...process.env, QUORATE_TEST_PROGRAMS: programs, QUORATE_PLANTED_BUG: JSON.stringify(mutation) }
  return new Promise((resolve, reject) =>
    execFile(
      process.execPath,
      [...process.execArgv, RUN_TESTS, ...testFiles],
      { env, maxBuffer: Infinity },
      (error, stdout) => {
        if (error === null) return resolve(undefined)
        const failures = stdout.split('── failed\n')[1]?.match(/^(?:packages|test)\/.*/gm)
        return failures ? resolve(failures.join('\n')) : reject(error)
      }
    )
  )
}

const lastLine = (text: string): string => text.split('\n').at(-1)!.trim()

buildPrograms()
const mutations = values.bugs
  ? Object.values(SIMULATED_BUGS).map((bug) => ({ ...bug, line: 1 }))
  : drawMutations(Number(values.seed))
const waiting = [...mutations.entries()].slice(Number(values.skip), Number(values.count))
const total = waiting.length
let foundCount = 0
console.log(`The mutations have the seed ${values.seed}.`)

async function work(job: number): Promise<void> {
  for (let next: [number, Mutation] | undefined = waiting.shift(); next !== undefined; next = waiting.shift()) {
    const [at, mutation] = next
    const { file, line, text, replacement } = mutation
    const programs = buildWith(mutation, `mutated-${job}`)
    const finding = await (testFiles.length > 0
      ? test(mutation, programs)
      : measure(programs, process.env.QUORATE_TEST_PROGRAMS!))
    if (finding !== undefined) foundCount++
    console.log(
      `${at + 1}. ${file}:${line}\n- ${lastLine(text)}\n+ ${lastLine(replacement)}\n${finding ?? 'not found'}\n`
    )
  }
}

await Promise.all(Array.from({ length: Number(values.jobs) }, (_, job) => work(job)))
console.log(`${foundCount} of ${total} are found.`)
