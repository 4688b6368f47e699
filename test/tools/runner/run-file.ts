/** Runs one job in a process of its own, and judges the events of Node's test runner. Called by `run-tests.ts`. */

import { join } from 'node:path'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { run } from 'node:test'
import { spec, type TestEvent } from 'node:test/reporters'
import { fileURLToPath } from 'node:url'
import { SetupError } from '../../e2e/support/setup-error.ts'
import type { Job } from './plan.ts'

export interface Failure {
  /** The names of the suites and the test. */
  readonly name: string
  readonly message: string
  readonly isSetup: boolean
}

/** A skipped test, or a skipped suite, whose tests are unknown. */
export interface Skip {
  readonly name: string
  readonly reason: string
}

export interface FileResult {
  readonly file: string
  readonly passed: number
  readonly failures: readonly Failure[]
  readonly skips: readonly Skip[]
  readonly durationMs: number
  /** The report of each test, with all that the process printed. */
  readonly output: string
}

/** Node wraps what a test or a hook throws, and says in `failureType` where it came from. */
type TestError = Error & { readonly failureType?: string }

const PRELOAD = new URL('preload.ts', import.meta.url).href
const SHARED_PROCESS = fileURLToPath(new URL('shared-process.ts', import.meta.url))

export async function runFile(root: string, job: Job): Promise<FileResult> {
  const startMs = performance.now()
  const { members } = job
  const path = members === undefined ? join(root, job.file) : SHARED_PROCESS
  // The process enforces the time limit of a test itself, which it cannot do in an endless loop or after its last test.
  const hung = new AbortController()
  const watchdog = setTimeout(() => hung.abort(new Error('the process hangs')), 1.5 * job.timeoutMs)
  const events: TestEvent[] = []
  try {
    const stream = run({
      files: [path],
      signal: hung.signal,
      timeout: job.timeoutMs,
      env: {
        ...process.env,
        QUORATE_TESTS: job.tier,
        QUORATE_SHARED_PROCESS: JSON.stringify({ root, members })
      },
      execArgv: ['--conditions=quorate-source', `--import=${PRELOAD}`]
    })
    for await (const event of stream as AsyncIterable<TestEvent>) {
      if (event.type === 'test:complete') watchdog.refresh()
      events.push(event)
    }
  } finally {
    clearTimeout(watchdog)
  }
  const durationMs = performance.now() - startMs
  const output = await text(Readable.from(events.filter((event) => !isCount(event))).compose(spec))
  return { file: job.file, ...judge(events, path, members ?? [], hung.signal.aborted), durationMs, output }
}

/** Node's own totals leave out failed and skipped suites, so they are not printed. */
const isCount = (event: TestEvent): boolean =>
  event.type === 'test:diagnostic' &&
  /^(tests|suites|pass|fail|cancelled|skipped|todo|duration_ms) [\d.]+$/.test(event.data.message)

function judge(
  events: readonly TestEvent[],
  path: string,
  members: readonly string[],
  isHung: boolean
): Pick<FileResult, 'passed' | 'failures' | 'skips'> {
  let passed = 0
  const failures: Failure[] = []
  const skips: Skip[] = []
  /** The test that is being reported and the suites around it, each with the number of failures before it. */
  const open: { readonly name: string; readonly failureCount: number }[] = []
  const cancelled = new Set<Failure>()
  let hasEnded = false
  const withoutTests = new Set(members)
  const failProcess = (message: string): void => void failures.push({ name: 'the process', message, isSetup: false })

  for (const { type, data } of events) {
    if (type === 'test:start') open.splice(data.nesting, Infinity, { name: data.name, failureCount: failures.length })
    // Only the process itself names the file in its summary, after its last test.
    if (type === 'test:summary' && data.file !== undefined) hasEnded = true
    // This is how Node reports an exception that belongs to no running test.
    if (type === 'test:diagnostic' && /^Error: .* asynchronous activity after/s.test(data.message)) {
      failProcess(data.message)
    }
    if (type !== 'test:pass' && type !== 'test:fail') continue
    const isProcess = data.name === path
    const name = [
      ...open.slice(0, data.nesting).map((suite) => suite.name),
      isProcess ? 'the process' : data.name
    ].join(' > ')
    if (type === 'test:fail' || data.details.type !== 'suite' || data.skip) withoutTests.delete(open[0]?.name ?? '')
    if (type === 'test:pass') {
      const reason = reasonOf(data.skip, 'no reason is given') ?? reasonOf(data.todo, 'it is marked as todo')
      if (reason !== undefined) skips.push({ name, reason })
      else if (data.details.type !== 'suite' && !isProcess) passed++
      continue
    }
    const error: TestError = data.details.error
    const inside = failures.slice(open[data.nesting]?.failureCount ?? failures.length)
    if (error.failureType === 'subtestsFailed' && inside.length > 0) continue
    const failure = { name, message: messageOf(error), isSetup: isSetupError(error) }
    if (error.failureType === 'cancelledByParent') cancelled.add(failure)
    // Tests that never ran because of this failure are no failures of their own.
    else for (const each of inside) if (cancelled.has(each)) failures.splice(failures.indexOf(each), 1)
    failures.push(failure)
  }

  if (isHung) failProcess('it hangs, and was ended')
  else if (!hasEnded && failures.every(({ isSetup }) => isSetup))
    failProcess('it has no tests, or ended before its last test')
  else if (passed + failures.length + skips.length === 0) failProcess('it has no tests')
  for (const name of withoutTests) failures.push({ name, message: 'it has no tests, or did not run', isSetup: false })
  return { passed, failures, skips }
}

function reasonOf(mark: string | boolean | undefined, otherwise: string): string | undefined {
  if (mark === undefined || mark === false) return undefined
  return mark === true || mark === '' ? otherwise : mark
}

/** Only what the test or the hook threw counts. An error that has a `SetupError` as its cause does not. */
const isSetupError = ({ cause }: TestError): boolean =>
  (cause as { readonly code?: unknown } | null | undefined)?.code === SetupError.code

const messageOf = (error: TestError): string => (error.cause instanceof Error ? error.cause : error).message

/** True if a second run may replace this one. */
export const mayRepeat = ({ failures }: FileResult): boolean =>
  failures.length > 0 && failures.every(({ isSetup }) => isSetup)
