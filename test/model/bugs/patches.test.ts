/** The planted bugs must follow the sources, or the measurement would stop at them. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { KNOWN_SCRIPTS } from './known-scripts.ts'
import { applyBug, BUGS, SIMULATED_BUGS } from './patches.ts'

for (const [name, bug] of Object.entries({ ...BUGS, ...SIMULATED_BUGS }))
  it(`changes exactly one line for the bug ${name}`, () => {
    const source = readFileSync(new URL(`../../../${bug.file}`, import.meta.url), 'utf8')
    const [before, after] = [source.split('\n'), applyBug(source, bug).split('\n')]
    assert.equal(after.length, before.length)
    assert.equal(after.filter((line, at) => line !== before[at]).length, 1)
  })

it('has a script for each bug', () => assert.deepEqual(Object.keys(KNOWN_SCRIPTS), Object.keys(BUGS)))

it('has at least 15 bugs in all six areas, and five races among them', () => {
  const bugs = Object.values(BUGS)
  assert.ok(bugs.length >= 15)
  assert.ok(bugs.filter(({ isRace }) => isRace).length >= 5)
  assert.deepEqual(
    new Set(bugs.map(({ area }) => area)),
    new Set(['claims', 'mirrors', 'trash', 'gate', 'trees', 'privacy'])
  )
})
