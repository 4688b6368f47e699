/** Checks which tests of this repository run in which tier. */

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { guides } from '../../docs/promises-data.ts'
import { shownBy } from '../../docs/promises-tests.ts'
import { TIERS, type Tier } from '../../e2e/support/tier.ts'
import { GROUPS, jobsOf, shareProcesses } from './plan.ts'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const jobsIn = (...tiers: Tier[]) =>
  GROUPS.flatMap((group) => tiers.flatMap((tier) => jobsOf(root, group, { tier, words: [] })))
const exclude = (path: string): boolean => /(node_modules|dist)$/.test(path)
const files = globSync('{config,packages,test}/**/*.{test,sim,e2e}.ts', { cwd: root, exclude })

describe('the tiers', () => {
  it('contain each test file', () => {
    assert.deepEqual(new Set(jobsIn(...TIERS).map(({ file }) => join(file))), new Set(files))
  })

  it('keep for a release only what needs a bed, a package, an older release or a large search', () => {
    const only = files.filter((file) => file.includes('.release.') && !file.startsWith('packages/simulator/'))
    assert.deepEqual(only.map((file) => basename(file, '.release.e2e.ts')).sort(), [
      'archive',
      'compose',
      'kubernetes',
      'package',
      'systemd',
      'upgrade-datacenters'
    ])
  })

  it('lose no file when files share processes', () => {
    const jobs = jobsIn('quick')
    const shared = shareProcesses(root, jobs)
    assert.ok(shared.length < jobs.length / 2)
    assert.deepEqual(shared.flatMap(({ file, members }) => members ?? file).sort(), jobs.map(({ file }) => file).sort())
  })
})

describe('CI', () => {
  const inCi = new Set(jobsIn('quick', 'long').map(({ file }) => file))
  const assertRuns = (required: string[]) =>
    assert.deepEqual(
      required.filter((file) => !inCi.has(file)),
      []
    )
  const e2e = (...names: string[]) => names.map((name) => `test/e2e/${name}.e2e.ts`)

  it('consists of the tiers quick and long', () => {
    assert.match(readFileSync(join(root, '.ci/run'), 'utf8'), /^npm test\nnpm run test:long$/m)
  })

  it('runs every unit test', () => assertRuns(files.filter((file) => file.endsWith('.test.ts'))))

  it('runs the five guides', () => {
    const names = ['manual-bootstrap', 'bootstrap-expect', 'two-agents', 'datacenters', 'starting-a-cluster']
    assertRuns(e2e(...names.map((name) => `guides/${name}`)))
  })

  it('runs a test of each promise', () => {
    for (const [promise, tests] of guides.flatMap(({ promises }) => promises))
      assert.ok(
        tests.some((name) => inCi.has(shownBy[name][0])),
        promise
      )
  })

  it('checks the interfaces of the last release, the upgrade from it, and the stored data of all releases', () => {
    assertRuns([
      'test/surface/surface.slow.test.ts',
      ...e2e('upgrade/upgrade', 'upgrade/backups', 'upgrade/rolling-upgrade')
    ])
  })

  it('runs a total loss, a voter that lost its data, a damaged log, a restart and the web page', () => {
    assertRuns(e2e('backup/total-loss', 'cluster/identity', 'faults/damage', 'cluster/restart', 'web/ui'))
  })
})
