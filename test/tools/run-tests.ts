/**
 * The commands `npm test`, `npm run test:long` and `npm run test:release`. Runs each test file in a process of its own, and ends with the totals.
 * docs/design/testing.md describes the tiers, the groups and the rules.
 */

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { TIERS } from '../e2e/support/tier.ts'
import { buildPrograms } from './build-programs.ts'
import { deleteSettings } from './runner/environment.ts'
import { GROUPS, type Job, jobsOf, type Selection } from './runner/plan.ts'
import { type FileResult, mayRepeat, runFile } from './runner/run-file.ts'
import { runStaticChecks } from './runner/static-checks.ts'
import { seconds, sumUp } from './runner/totals.ts'

const GROUP_NAMES = ['check', ...GROUPS.map(({ name }) => name)]

const USAGE = `Usage: npm test -- [options] [parts of paths]
  --tier=NAME    one of ${TIERS.join(', ')}
  --only=A,B     some of the groups ${GROUP_NAMES.join(', ')}
  --list         print the files and run nothing
  --root=FOLDER  take the test files from another folder`

const COMPILE_CACHE = fileURLToPath(new URL('../../node_modules/.cache/compiled', import.meta.url))

function refuse(message: string): never {
  console.error(`${message}\n${USAGE}`)
  process.exit(1)
}

function parse(): Selection & { root: string; groups: readonly string[]; checks: boolean; lists: boolean } {
  const string = { type: 'string' } as const
  const options = { tier: string, only: string, root: string, list: { type: 'boolean' } } as const
  try {
    const { values, positionals: words } = parseArgs({ options, allowPositionals: true })
    const named = TIERS.find((name) => name === values.tier)
    if (named === undefined && values.tier !== undefined) refuse(`There is no tier called "${values.tier}"`)
    const only = values.only?.split(',')
    const unknown = only?.find((name) => !GROUP_NAMES.includes(name))
    if (unknown !== undefined) refuse(`There is no group of tests called "${unknown}"`)
    const tier = named ?? (only === undefined && words.length === 0 ? 'quick' : undefined)
    return {
      tier,
      words,
      root: resolve(values.root ?? fileURLToPath(new URL('../..', import.meta.url))),
      groups: only ?? GROUP_NAMES,
      checks: only?.includes('check') ?? (tier === 'quick' && words.length === 0),
      lists: values.list ?? false
    }
  } catch (error) {
    return refuse((error as Error).message)
  }
}

const command = parse()
const { root, words } = command
const plan = GROUPS.filter(({ name }) => command.groups.includes(name)).map((group) => ({
  ...group,
  jobs: jobsOf(root, group, command)
}))
const allJobs = plan.flatMap(({ jobs }) => jobs)
const unused = words.find((word) => !allJobs.some(({ file }) => file.includes(word)))
if (unused !== undefined) refuse(`No selected test file has "${unused}" in its path`)

const results: FileResult[] = []
const repeated: FileResult[] = []

function print(result: FileResult): FileResult {
  console.log(`\n── ${result.file} (${seconds(result.durationMs)})\n${result.output.trimEnd()}`)
  return result
}

async function runGroup(jobs: readonly Job[], concurrency: number): Promise<void> {
  const again: Job[] = []
  const waiting = jobs.values()
  const work = async (): Promise<void> => {
    for (const job of waiting) {
      const result = print(await runFile(root, job))
      if (mayRepeat(result)) {
        repeated.push(result)
        again.push(job)
      } else results.push(result)
    }
  }
  await Promise.all(Array.from({ length: concurrency }, work))
  for (const job of again) {
    console.log(`\n── ${job.file} runs again, alone, because its cluster could not be set up`)
    results.push(print(await runFile(root, job)))
  }
}

if (command.lists) {
  for (const { file, tier } of allJobs) console.log(`${tier} ${file}`)
} else {
  const isCi = !['', '0', 'false'].includes(process.env.CI ?? '')
  deleteSettings(process.env)
  // Most of the checks use one processor, so the first group runs beside them.
  const checked = command.checks ? runStaticChecks(root).then((result) => results.push(print(result))) : undefined
  for (const { name, concurrency, jobs } of plan) {
    // Most of the time of a small test file goes into compiling what it imports. Daemons start as they do for users.
    if (name === 'e2e') delete process.env.NODE_COMPILE_CACHE
    else process.env.NODE_COMPILE_CACHE = COMPILE_CACHE
    if (name === 'e2e' && jobs.length > 0) buildPrograms()
    await runGroup(jobs, command.tier === 'release' ? 1 : concurrency)
    await checked
  }
  await checked
  const { text, hasPassed } = sumUp({ results, repeated, isCi, durationMs: performance.now() })
  console.log(text)
  process.exitCode = hasPassed ? 0 : 1
}
