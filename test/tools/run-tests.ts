/**
 * Runs the tests of the whole repository, each file in a process of its own, and ends with one line of totals.
 *
 * `npm test` runs everything: the static checks, then the groups below in order of cost. `--only=unit,e2e` picks groups,
 * further words pick files by a part of their path.
 *
 * If the first failure in a file is that something did not happen in time, the file runs once more, alone, and the output says so: the machine may have been
 * busy. All other failures are final, above all wrong data.
 */
import { spawnSync } from 'node:child_process'
import { globSync } from 'node:fs'
import { join, relative } from 'node:path'
import { run } from 'node:test'
import { spec } from 'node:test/reporters'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { buildPrograms } from './build-programs.ts'

interface Group {
  readonly name: string
  /** Patterns, in the order in which their files run. */
  readonly files: readonly string[]
  /** Files at a time. */
  readonly concurrency: number
  /** Most milliseconds for one test. */
  readonly timeoutMs: number
}

const groups: readonly Group[] = [
  {
    name: 'unit',
    files: ['packages/*/test/**/*.test.ts', 'test/conformance/**/*.test.ts', 'test/nemesis/**/*.test.ts'],
    concurrency: 2,
    timeoutMs: 180_000
  },
  {
    name: 'simulation',
    // The longest one first, so that it does not run alone at the end.
    files: ['packages/simulator/test/simulation/seeds.sim.ts', 'packages/*/test/**/*.sim.ts'],
    concurrency: 2,
    timeoutMs: 900_000
  },
  {
    name: 'e2e',
    files: ['test/e2e/**/*.e2e.ts', 'test/attacks/**/*.e2e.ts', 'test/nemesis/**/*.e2e.ts'],
    // Most of them wait for daemons most of the time. What is late because of the other file runs again, alone.
    concurrency: 2,
    timeoutMs: 600_000
  }
]

interface Totals {
  passed: number
  failed: number
  skipped: number
}

/** The results of one file. */
interface FileResult extends Totals {
  /** The first failure: `late` may go away on a machine that is less busy. */
  first: 'late' | 'final' | undefined
}

const isLate = (error: unknown): boolean =>
  error instanceof Error &&
  (/waited .*in vain/i.test(error.message) || /timed out after/.test(error.message) || isLate(error.cause))

/** The test did not run, because its suite failed. */
const isCancelled = (error: unknown): boolean => error instanceof Error && /was cancelled/.test(error.message)

const root = fileURLToPath(new URL('../..', import.meta.url))

async function runGroup(group: Group, words: readonly string[], totals: Totals): Promise<void> {
  const found = new Set(group.files.flatMap((pattern) => globSync(pattern, { cwd: root }).sort()))
  const files = [...found]
    .filter(
      (file) => !file.includes('node_modules') && (words.length === 0 || words.some((word) => file.includes(word)))
    )
    .map((file) => join(root, file))
  if (files.length === 0) return
  if (group.name === 'e2e') buildPrograms()
  console.log(`\n── ${group.name}: ${files.length} files`)
  const results = await runFiles(files, group)
  const late = [...results].filter(([, { first }]) => first === 'late').map(([file]) => file)
  if (late.length > 0) {
    console.log(
      `\n── again, because something did not happen in time: ${late.map((file) => relative(root, file)).join(', ')}`
    )
    for (const [file, result] of await runFiles(late, { ...group, concurrency: 1 })) results.set(file, result)
  }
  for (const { passed, failed, skipped } of results.values()) {
    totals.passed += passed
    totals.failed += failed
    totals.skipped += skipped
  }
}

async function runFiles(files: readonly string[], group: Group): Promise<Map<string, FileResult>> {
  const results = new Map<string, FileResult>()
  const resultOf = ({ file = '' }: { readonly file?: string | undefined }): FileResult => {
    const result = results.get(file) ?? { passed: 0, failed: 0, skipped: 0, first: undefined }
    results.set(file, result)
    return result
  }
  // Each process enforces the time limit itself, which it cannot do in an endless loop.
  const hung = new AbortController()
  const watchdog = setTimeout(() => hung.abort(new Error('the test process hangs')), 1.5 * group.timeoutMs)
  const stream = run({
    files,
    signal: hung.signal,
    concurrency: group.concurrency,
    timeout: group.timeoutMs,
    execArgv: ['--conditions=quorate-source', '--enable-source-maps']
  })
  stream.on('test:complete', () => watchdog.refresh())
  stream.on('test:pass', (event) => {
    if (event.details.type === 'suite') return
    if (event.skip === undefined || event.skip === false) resultOf(event).passed++
    else resultOf(event).skipped++
  })
  stream.on('test:fail', (event) => {
    const result = resultOf(event)
    const { error, type } = event.details
    if (isLate(error)) result.first ??= 'late'
    else if (type !== 'suite' && !isCancelled(error)) result.first ??= 'final'
    if (type !== 'suite') result.failed++
  })
  const report = stream.compose(spec)
  report.pipe(process.stdout, { end: false })
  await new Promise<void>((resolve, reject) => {
    report.on('end', resolve)
    report.on('error', reject)
  })
  clearTimeout(watchdog)
  return results
}

const { values, positionals: words } = parseArgs({ options: { only: { type: 'string' } }, allowPositionals: true })
const only = values.only?.split(',')
const unknown = only?.find((name) => name !== 'check' && !groups.some((group) => group.name === name))
if (unknown !== undefined) {
  console.error(
    `There is no group of tests called ${unknown}; there are: check, ${groups.map((group) => group.name).join(', ')}`
  )
  process.exit(1)
}

const totals: Totals = { passed: 0, failed: 0, skipped: 0 }
if (only === undefined ? words.length === 0 : only.includes('check')) {
  const { status } = spawnSync('npm', ['run', '--silent', 'check'], { cwd: root, stdio: 'inherit' })
  if (status === 0) totals.passed++
  else totals.failed++
}
for (const group of groups) {
  if (only === undefined || only.includes(group.name)) await runGroup(group, words, totals)
}
console.log(`\n${totals.passed} passed, ${totals.failed} failed, ${totals.skipped} skipped`)
process.exit(totals.failed > 0 || totals.passed === 0 ? 1 : 0)
