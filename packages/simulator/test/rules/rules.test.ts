/** Checks that every file, function, test and bug in the table of rules exists, and that every bug is in the table. */

import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { MUTATIONS } from '../../src/raft/bugs/mutations.ts'
import { DRIVER_BUGS } from '../../src/raft/full/bugs.ts'
import { readKnownSeeds } from './known-seeds.ts'
import { RULES } from './rules.ts'
import { rulesTable, writtenTable } from './table.ts'

const here = new URL('../../../raft/test/', import.meta.url)
const root = new URL('../../../', here)

/** @param below - the folder of a path that does not begin at the root */
const fileOf = (path: string, below: string): URL =>
  /^(packages|test)\//.test(path) ? new URL(path, root) : new URL(below + path, here)

const scenarioFile = (path: string): URL =>
  path.endsWith('.txt') && !path.includes('/') ? new URL(`core/interaction/${path}`, here) : fileOf(path, './')

/** Whether the text contains a name as a whole word. The name of a private member includes its `#`. */
const holdsName = (text: string, name: string): boolean =>
  new RegExp(`(?<![\\w#])${name.replace('$', '\\$')}(?!\\w)`).test(text)

const bugs: readonly string[] = [...MUTATIONS, ...DRIVER_BUGS]

describe('the table of rules', () => {
  for (const { rule, places, scenarios, bugs: planted } of RULES) {
    it(`refers to existing code and tests: ${rule}`, () => {
      assert.ok(places.length > 0 && scenarios.length > 0)
      for (const text of places) {
        const [path = '', ...names] = text.split(' ')
        const file = fileOf(path, '../src/')
        assert.ok(existsSync(file), `there is no ${path}`)
        const source = readFileSync(file, 'utf8')
        for (const name of names) assert.ok(holdsName(source, name), `${path} has no ${name}`)
      }
      for (const text of scenarios) {
        const [path = '', name] = text.replace(/"$/, '').split(' "')
        const file = scenarioFile(path)
        assert.ok(existsSync(file), `there is no ${path}`)
        const source = readFileSync(file, 'utf8')
        if (name !== undefined) assert.ok(source.includes(name), `${path} has no test "${name}"`)
      }
      for (const bug of planted) assert.ok(bugs.includes(bug), `there is no bug ${bug}`)
    })
  }

  it('names every bug once', () => {
    const named = RULES.flatMap((row) => row.bugs)
    assert.deepEqual(named.toSorted(), bugs.toSorted())
  })

  it('knows a seed for at least 50 bugs, each found within ten minutes', () => {
    const findings = Object.values(readKnownSeeds()).flatMap(({ rule }) => rule ?? [])
    assert.ok(findings.length >= 50, `${findings.length} are found`)
    for (const { cpuSeconds } of findings) assert.ok(cpuSeconds < 600)
  })

  it('is up to date in docs/design/raft.md; if not, run packages/simulator/test/simulation/write-tables.ts', () => {
    assert.deepEqual(writtenTable()?.split('\n'), rulesTable().split('\n'))
  })
})
