/**
 * The commands `npm test`, `npm run test:long` and `npm run test:release`. Runs the test files in processes of their own, and ends with the totals.
 * docs/design/testing.md describes the tiers, the groups and the rules.
 */

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { TIERS } from '../e2e/support/tier.ts'
import { buildPrograms } from './build-programs.ts'
import { deleteSettings, WITHOUT_AWS } from './runner/environment.ts'
import { GROUPS, inLanes, type Job, jobsOf, type Selection, shareProcesses } from './runner/plan.ts'
import { runInPool } from './runner/pool.ts'
import { openProgress } from './runner/progress.ts'
import { type FileResult, mayRepeat, runFile } from './runner/run-file.ts'
import { runStaticChecks } from './runner/static-checks.ts'
import { seconds, sumUp } from './runner/totals.ts'

const GROUP_NAMES = ['check', ...GROUPS.map(({ name }) => name)]

const USAGE = `Usage: npm test -- [options] [parts of paths]
  --tier=NAME    one of ${TIERS.join(', ')}
  --only=A,B     some of the groups ${GROUP_NAMES.join(', ')}
  --continue     in the tier release, leave out the files that have passed on this commit
  --allow-skips  do not fail if a test cannot run on this machine
  --list         print the files and run nothing
  --root=FOLDER  take the test files from another folder`

const COMPILE_CACHE = fileURLToPath(new URL('../../node_modules/.cache/compiled', import.meta.url))

function refuse(message: string): never {
  console.error(`${message}\n${USAGE}`)
  process.exit(1)
}

interface Command extends Selection {
  readonly root: string
  readonly groups: readonly string[]
  readonly checks: boolean
  readonly lists: boolean
  readonly continues: boolean
  readonly allowsSkips: boolean
}

function parse(): Command {
  const string = { type: 'string' } as const
  const flag = { type: 'boolean', default: false } as const
  const options = { tier: string, only: string, root: string, list: flag, continue: flag, 'allow-skips': flag }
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
      checks: only?.includes('check') ?? (tier !== 'release' && words.length === 0),
      lists: values.list,
      continues: values.continue,
      allowsSkips: values['allow-skips']
    }
  } catch (error) {
    return refuse((error as Error).message)
  }
}

const command = parse()
const { root, words } = command
const groups = GROUPS.filter(({ name }) => command.groups.includes(name))
const allJobs = groups.flatMap((group) => jobsOf(root, group, command))
const unused = words.find((word) => !allJobs.some(({ file }) => file.includes(word)))
if (unused !== undefined) refuse(`No selected test file has "${unused}" in its path`)

const progress = command.tier === 'release' ? openProgress(root) : undefined
if (command.continues && progress === undefined)
  refuse('--continue needs the tier release, and a checkout without uncommitted changes')

const results: FileResult[] = []
const repeated: FileResult[] = []

function print(result: FileResult): FileResult {
  console.log(`\n── ${result.file} (${seconds(result.durationMs)})\n${result.output.trimEnd()}`)
  return result
}

async function runJob(job: Job): Promise<FileResult> {
  const result = (command.continues && progress?.passed(job.file)) || (await runFile(root, job))
  progress?.note(result)
  return print(result)
}

async function runJobs(jobs: readonly Job[]): Promise<void> {
  const again: Job[] = []
  const runOnce = async (job: Job): Promise<void> => {
    const result = await runJob(job)
    if (mayRepeat(result)) {
      repeated.push(result)
      again.push(job)
    } else results.push(result)
  }
  await runInPool(inLanes(jobs), async (lane) => {
    for (const job of lane) await runOnce(job)
  })
  for (const job of again) {
    console.log(`\n── ${job.file} runs again, alone, because its cluster could not be set up`)
    results.push(await runJob(job))
  }
}

if (command.lists) {
  for (const { file, tier } of allJobs) console.log(`${tier} ${file}`)
} else {
  const isCi = !['', '0', 'false'].includes(process.env.CI ?? '')
  const strictness = command.allowsSkips ? undefined : command.tier === 'release' ? 'release' : isCi ? 'ci' : undefined
  deleteSettings(process.env)
  Object.assign(process.env, WITHOUT_AWS)
  // Most of the time of a small test file or a short command goes into compiling what it imports.
  process.env.NODE_COMPILE_CACHE = COMPILE_CACHE
  const script = command.tier === 'quick' ? 'check:quick' : 'check'
  const checked = command.checks
    ? runStaticChecks(root, script).then((result) => results.push(print(result)))
    : undefined
  if (allJobs.some(({ file }) => file.endsWith('.e2e.ts'))) buildPrograms()
  // The full checks use both processors. Even at a low priority, they slow down the end-to-end tests beside them.
  if (script === 'check') await checked
  await runJobs(shareProcesses(root, allJobs))
  await checked
  const { text, hasPassed } = sumUp({ results, repeated, strictness, durationMs: performance.now() })
  console.log(text)
  process.exitCode = hasPassed ? 0 : 1
}
