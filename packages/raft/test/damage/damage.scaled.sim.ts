/**
 * Damages five thousand disks, and checks that the suite finds a planted mistake. It takes a minute of CPU, so it is separate from the
 * unit tests. `run.ts` runs more or other cases.
 */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { faultsAsEnd, runCases } from './suite.ts'

/** Only the tier `release`, and a start without the test runner, take all seeds. */
const SHARE = process.env.QUORATE_TESTS === 'long' ? 0.1 : 1
const CASES = 5_000 * SHARE

it(`loses nothing and recovers in ${CASES} cases of damage to a minority of 3 and 5 nodes`, async (t) => {
  const totals = await runCases({ firstSeed: 1, cases: CASES })
  t.diagnostic(JSON.stringify(totals))
  // Damage without a repair, or power failures without an effect, would prove nothing.
  assert(totals.repaired > CASES / 5, `${totals.repaired} nodes were repaired`)
  assert(totals.quarantined > CASES / 20, `${totals.quarantined} nodes took a new name`)
  assert(totals.powerCuts > CASES / 20, `the power went ${totals.powerCuts} times`)
  assert(totals.ledByVictim > CASES / 5, `a damaged node led ${totals.ledByVictim} times`)
})

it('finds lost writes when the log ends at a fault instead of reporting it', async () => {
  await assert.rejects(runCases({ firstSeed: 1, cases: 500, around: faultsAsEnd }), /lacks what was acknowledged/)
})

it('gives the same result for the same seed', async () => {
  assert.deepEqual(await runCases({ firstSeed: 40, cases: 20 }), await runCases({ firstSeed: 40, cases: 20 }))
})
