/** Runs the command `npm test` on small test files. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { run } from '../e2e/support/daemon.ts'
import { deleteSettings } from './runner/environment.ts'
import { Samples } from './runner/samples.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** @returns the exit code, all output, and the number of repeats followed by the last line */
async function runner(t: TestContext, files: Record<string, string>, words: string[], env: NodeJS.ProcessEnv = {}) {
  const samples = new Samples({ 'check:quick': 'exit 3', check: 'exit 4' })
  t.after(() => samples.remove())
  for (const [file, code] of Object.entries(files)) samples.write(`test/${file}`, code)
  return await runIn(samples, words, env)
}

async function runIn(samples: Samples, words: string[], env: NodeJS.ProcessEnv = {}) {
  const { code, stdout, stderr } = await run(
    [process.execPath, '--conditions=quorate-source', join(root, 'test/tools/run-tests.ts'), `--root=${samples.root}`],
    words,
    { env: { NODE_TEST_CONTEXT: undefined, CI: '', QUORATE_TEST_PROGRAMS: samples.root, ...env } }
  )
  return { code, output: stdout + stderr, totals: /(\d+ repeated)\n(.*)\n$/.exec(stdout)?.slice(1).join('; ') }
}

/** A file whose test calls `first` in its first run, and passes in its second run. */
const onlyOnce = (first: string): string => `
  import { existsSync, writeFileSync } from 'node:fs'
  it('t', () => {
    if (existsSync(import.meta.filename + '.ran')) return
    writeFileSync(import.meta.filename + '.ran', '')
    ${first}
  })`

describe('the runner', () => {
  it('repeats a file whose set-up failed, and says so in the totals', async (t) => {
    const { code, output, totals } = await runner(t, { 'a.e2e.ts': onlyOnce('failSetup()') }, [
      '--tier=long',
      '--only=e2e'
    ])
    assert.deepEqual([code, totals], [0, '1 repeated; 1 passed, 0 failed, 0 skipped'])
    assert.match(output, /── repeated\ntest\/a\.e2e\.ts: t: .*the port is taken/)
    assert.match(output, /── slowest files\n +[\d.]+ s {2}test\/a\.e2e\.ts/)
  })

  it('repeats it only once', async (t) => {
    const { code, totals } = await runner(t, { 'a.e2e.ts': `it('t', failSetup)` }, ['--tier=long', '--only=e2e'])
    assert.deepEqual([code, totals], [1, '1 repeated; 0 passed, 1 failed, 0 skipped'])
  })

  it('fails after a wait for a lost pin, although a second run would pass', async (t) => {
    const lost = onlyOnce(`throw new Error('Waited 60000 ms in vain until peer1 has every acknowledged pin')`)
    const { code, totals } = await runner(t, { 'kill.e2e.ts': lost }, ['kill'])
    assert.deepEqual([code, totals], [1, '0 repeated; 0 passed, 1 failed, 0 skipped'])
  })

  it('fails if the static checks fail', async (t) => {
    const { code, totals } = await runner(t, { 'a.test.ts': `it('t', pass)` }, [])
    assert.deepEqual([code, totals], [1, '0 repeated; 1 passed, 1 failed, 0 skipped'])
  })

  it('runs all static checks in the long tier', async (t) => {
    const { code, output } = await runner(t, {}, ['--tier=long'])
    assert.equal(code, 1)
    assert.match(output, /they ended with 4/)
  })

  it('allows any skip outside of CI, and only the listed ones in CI', async (t) => {
    const files = {
      'a.test.ts': `it('t', pass); describe('u', { skip: 'ipfs is not installed' }, pass)
        describe('v', { skip: 'ipfs-cluster-ctl is not installed' }, pass)`
    }
    const outside = await runner(t, files, ['--only=unit'])
    assert.deepEqual([outside.code, outside.totals], [0, '0 repeated; 1 passed, 0 failed, 2 skipped'])
    assert.match(outside.output, /── skipped\ntest\/a\.test\.ts: u: ipfs is not installed/)
    const inside = await runner(t, files, ['--only=unit'], { CI: 'true' })
    assert.deepEqual([inside.code, inside.totals], [1, '0 repeated; 1 passed, 1 failed, 1 skipped'])
  })

  it('allows a skip in the release tier only on request', async (t) => {
    const files = { 'a.release.e2e.ts': `it('t', pass); it('u', { skip: 'ipfs-cluster-ctl is not installed' }, pass)` }
    assert.equal((await runner(t, files, ['--tier=release'])).totals, '0 repeated; 1 passed, 1 failed, 0 skipped')
    assert.equal((await runner(t, files, ['--tier=release', '--allow-skips'])).code, 0)
  })

  it('continues the release tier with the files that have not passed on the same commit', async (t) => {
    const samples = new Samples()
    t.after(() => samples.remove())
    const git = (...words: string[]) =>
      execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.org', ...words], {
        cwd: samples.root,
        stdio: 'pipe'
      })
    for (const name of ['a', 'b'])
      samples.write(`test/${name}.release.e2e.ts`, `it('t', () => assert.notEqual(process.env.FAILING, '${name}'))`)
    const go = (FAILING: string) => runIn(samples, ['--tier=release', '--continue'], { FAILING })
    writeFileSync(join(samples.root, '.gitignore'), 'node_modules')
    git('init')
    git('add', '.')
    git('commit', '--message=one')
    for (const _run of [1, 2]) assert.equal((await go('b')).totals, '0 repeated; 1 passed, 1 failed, 0 skipped')
    assert.equal((await go('a')).totals, '0 repeated; 2 passed, 0 failed, 0 skipped')
    samples.write('test/b.release.e2e.ts', `it('t', pass)`)
    assert.match((await go('a')).output, /^--continue needs .* without uncommitted changes/)
    git('commit', '--all', '--message=two')
    assert.equal((await go('a')).totals, '0 repeated; 1 passed, 1 failed, 0 skipped')
  })

  it('gives tests their tier, a fixed seed, and no setting of the caller', async (t) => {
    const test = `import * as fc from '${import.meta.resolve('fast-check')}'
      const { QUORATE_TESTS, CLUSTER_SECRET, IPFS_CLUSTER_PATH } = process.env
      it('t', () => assert.deepEqual(
        [QUORATE_TESTS, CLUSTER_SECRET, IPFS_CLUSTER_PATH, fc.readConfigureGlobal().seed], ['quick', undefined, undefined, 1]))
      it('aws', () => assert.deepEqual([process.env.AWS_EC2_METADATA_DISABLED, process.env.AWS_ROLE_ARN], ['true', undefined]))`
    const env = {
      QUORATE_TESTS: 'release',
      CLUSTER_SECRET: 'x',
      IPFS_CLUSTER_PATH: 'x',
      AWS_ROLE_ARN: 'x',
      QUORATE_SEED: undefined
    }
    const { code, output } = await runner(t, { 'a.test.ts': test }, ['a.test'], env)
    assert.equal(code, 0, output)
  })

  it('refuses a word that selects nothing, and unknown options', async (t) => {
    for (const word of ['absent', '--tier=absent', '--only=absent', '--absent']) {
      const { code, output } = await runner(t, { 'a.test.ts': `it('t', pass)` }, ['a.test', word])
      assert.equal(code, 1)
      assert.match(output, /^[^\n]*absent.*Usage: /s)
    }
  })
})

it('hides each variable that the programs read from the tests', () => {
  const names = globSync('packages/*/src/**/*.ts', { cwd: root }).flatMap(
    (file) => readFileSync(join(root, file), 'utf8').match(/(?<=env\.)(QUORATE|CLUSTER|IPFS)_\w+/g) ?? []
  )
  assert.ok(names.includes('QUORATE_PATH'))
  const env = Object.fromEntries([...names, 'QUORATE_SEED'].map((name) => [name, '1']))
  deleteSettings(env)
  assert.deepEqual(env, { QUORATE_SEED: '1' })
})
