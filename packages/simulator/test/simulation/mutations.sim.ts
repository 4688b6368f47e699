/**
 * Plants bugs in the core, to check that the simulator finds them. For each bug of `src/raft/bugs/mutations.ts`, a search from seed 1 on found a seed
 * (`../rules/known-seeds.json`). Here the same judge must find a violation with that seed, and there must be none without the bug. "Harm" means that
 * only the judges of actual harm are active: two leaders, a lost write, a stale read, a group that does not recover.
 *
 * After a change of the core or the simulator, every seed gives a different run. Then search again, which takes a few minutes of CPU:
 *
 *   npx node --conditions=quorate-source packages/simulator/test/simulation/mutation-search.ts --write
 */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MUTATIONS, type Mutation, simulate } from '../../src/index.ts'
import { type Finding, readKnownSeeds } from '../rules/known-seeds.ts'
import { describeViolation } from './support.ts'

const known = readKnownSeeds()
/** The runs that have passed without a bug. Many bugs are found with the same seed. */
const soundRuns = new Set<string>()

function finds(mutation: Mutation, { seed, judge }: Omit<Finding, 'cpuSeconds'>, consequencesOnly: boolean): string {
  const report = simulate({ seed, consequencesOnly, mutations: new Set([mutation]) })
  const { violation } = report
  assert(
    violation !== undefined,
    `seed ${seed} no longer finds ${mutation}; search again with mutation-search.ts --write ${mutation}`
  )
  assert.equal(violation.judge, judge, describeViolation(report))
  const run = `${seed} ${consequencesOnly}`
  if (!soundRuns.has(run)) {
    const without = simulate({ seed, consequencesOnly })
    assert(without.violation === undefined, describeViolation(without))
    soundRuns.add(run)
  }
  return `seed ${seed}: ${judge}: ${violation.message.split('\n')[0]}`
}

describe('with a planted bug', () => {
  for (const mutation of MUTATIONS) {
    const finding = known[mutation]?.rule
    it(`finds ${mutation}`, (t) => {
      assert(finding !== undefined, `there is no known seed that finds ${mutation}`)
      t.diagnostic(finds(mutation, finding, false))
    })
  }
})

describe('with a planted bug, and only the judges of actual harm', () => {
  for (const mutation of MUTATIONS) {
    const finding = known[mutation]?.harm
    if (finding === undefined) continue
    it(`finds the harm of ${mutation}`, (t) => {
      t.diagnostic(finds(mutation, finding, true))
    })
  }
})
