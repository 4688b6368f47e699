/** Runs small test files that fail in each way. */

import assert from 'node:assert/strict'
import { after, describe, it } from 'node:test'
import { type FileResult, mayRepeat, runFile } from './run-file.ts'
import { Samples } from './samples.ts'

const samples = new Samples()
after(() => samples.remove())

// Node refuses to run test files from a process that has this variable. It has read the variable in the call of `after`.
delete process.env.NODE_TEST_CONTEXT

let count = 0
const resultOf = (code: string, timeoutMs = 60_000): Promise<FileResult> =>
  runFile(samples.root, { file: samples.write(`${count++}.test.ts`, code), tier: 'quick', timeoutMs })

const SETUP_FAILS = `describe('new', () => { before(failSetup); it('a', pass); describe('inner', () => it('b', pass)) })`

describe('a file fails and is not repeated', { concurrency: 2 }, () => {
  const cases: readonly (readonly [fact: string, code: string, failures: RegExp, timeoutMs?: number])[] = [
    ['if a test fails', `describe('s', () => it('t', fail))`, /^s > t: wrong$/],
    ['if it waits in vain', `it('t', () => until('the pin is there', () => false, 0))`, /^t: Waited 0 ms in vain/],
    ['if a test takes too long', `it('t', { timeout: 1 }, () => delay(200))`, /^t: test timed out/],
    ['if a hook before a suite fails', `describe('s', () => { before(fail); it('t', pass) })`, /^s: wrong$/],
    ['if a hook after a suite fails', `describe('s', () => { after(fail); it('t', pass) })`, /^s: wrong$/],
    ['if a hook after the file fails', `after(fail); it('t', pass)`, /: wrong$/],
    ['if a hook after a test fails', `afterEach(fail); it('t', pass)`, /^t: wrong$/],
    ['if a suite throws while it is defined', `describe('s', fail); it('t', pass)`, /^s: wrong$/],
    ['if a test that is marked as todo fails', `it('t', { todo: true }, fail)`, /^t: wrong$/],
    ['if it cannot be loaded', `import './absent.ts'`, /^the process: /],
    ['if it has no tests', ``, /^the process: it has no tests/],
    ['if it has only an empty suite', `describe('s', pass)`, /^the process: it has no tests/],
    ['if it exits with 0 in a test', `it('a', () => delay(20)); it('b', () => process.exit(0))`, /^the process: /],
    ['if it is killed', `it('t', () => process.kill(process.pid, 'SIGKILL'))`, /^the process: /],
    ['if it sets an exit code', `it('t', () => { process.exitCode = 3 })`, /^the process: /],
    ['if it throws after its last test', `it('t', () => { setTimeout(fail, 20) })`, /^the process: .*wrong/],
    ['if it hangs', `it('t', () => { Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0) })`, /it hangs/, 700],
    ['if a test fails before a set-up fails', `it('t', fail); ${SETUP_FAILS}`, /^t: wrong\nnew: The cluster/],
    ['if a test fails after a set-up has failed', `${SETUP_FAILS}; it('t', fail)`, /^new: The cluster.*\nt: wrong$/],
    [
      'if it crashes after a set-up has failed',
      `${SETUP_FAILS}; it('t', () => delay(20).then(() => process.exit(1)))`,
      /the process: /
    ],
    [
      'if it throws late after a set-up has failed',
      `${SETUP_FAILS}; it('t', () => { setTimeout(fail, 20) })`,
      /the process: .*wrong/
    ],
    ['if a set-up fails inside of a wait', `it('t', () => until('it is up', failSetup, 0))`, /^t: Waited/],
    [
      'if an error only has the text of a set-up error',
      `it('t', () => { throw new Error(new SetupError('x').message) })`,
      /^t: The cluster/
    ]
  ]
  for (const [fact, code, expected, timeoutMs] of cases) {
    it(fact, async () => {
      const imports = code.includes('until(')
        ? `import { until } from '${new URL('../../e2e/support/daemon.ts', import.meta.url)}'\n`
        : ''
      const result = await resultOf(imports + code, timeoutMs)
      assert.match(result.failures.map(({ name, message }) => `${name}: ${message}`).join('\n'), expected)
      assert.equal(mayRepeat(result), false)
    })
  }
})

describe('a file may be repeated if only its set-up failed', { concurrency: 2 }, () => {
  const cases = {
    'in a hook of a suite': `it('t', pass); ${SETUP_FAILS}`,
    'in a hook of the file': `before(failSetup); it('a', pass); describe('s', () => it('b', pass))`,
    'in a test': `describe('s', () => it('t', failSetup))`
  }
  for (const [fact, code] of Object.entries(cases)) {
    it(fact, async () => {
      const result = await resultOf(code)
      assert.equal(mayRepeat(result), true, JSON.stringify(result.failures))
    })
  }
})

it('keeps the hooks and failures of the files in a shared process apart, and loads each after the previous one', async () => {
  const members = [
    `it('t', () => delay(50, 0, { ref: false })); after(() => { globalThis.hasEnded = true })`,
    `assert.ok(globalThis.hasEnded); await delay(1); afterEach(fail); it('t', pass)`,
    `describe('s', pass)`,
    `import './absent.ts'`,
    `describe('s', () => it('t', pass)); describe('u', { skip: 'no tool' }, pass)`,
    `it('t', () => delay(50).then(() => process.exit(0)))`,
    `it('t', pass)`
  ].map((code, at) => samples.write(`shared/${at}.ts`, code))
  const job = { file: 'shared/', members, tier: 'quick', timeoutMs: 60_000 } as const
  const { passed, failures, skips } = await runFile(samples.root, job)
  assert.deepEqual([passed, skips], [2, [{ name: 'shared/4.ts > u', reason: 'no tool' }]])
  assert.deepEqual(
    failures.map(({ name }) => name),
    ['shared/1.ts > t', 'shared/3.ts', 'shared/2.ts', 'shared/5.ts', 'shared/6.ts']
  )
})

it('counts skipped tests and suites with their reasons, and not as passed', async () => {
  const { passed, failures, skips } = await resultOf(`
    describe('s', { skip: 'no tool' }, () => it('a', fail))
    describe('u', () => { it('b', (t) => t.skip('no disk')); it('c', { skip: false }, pass) })
    it.skip('d', fail)
    it.todo('e')`)
  assert.deepEqual([passed, failures], [1, []])
  assert.deepEqual(skips, [
    { name: 's', reason: 'no tool' },
    { name: 'u > b', reason: 'no disk' },
    { name: 'd', reason: 'no reason is given' },
    { name: 'e', reason: 'it is marked as todo' }
  ])
})
