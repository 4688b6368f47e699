/**
 * Runs 500 seeds of five nodes, and checks that the faults really happened. It takes a minute of CPU, so it is separate from the unit tests.
 */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { describeViolation, findViolation } from './support.ts'

/** Only the tier `release`, and a start without the test runner, take all seeds. */
const SHARE = process.env.QUORATE_TESTS === 'long' ? 0.1 : 1
const SEEDS = 500 * SHARE

it(`keeps every invariant over ${SEEDS} seeds of 5 nodes`, (t) => {
  const seen = { simulatedMs: 0, events: 0, terms: 0, writes: 0, reads: 0, lost: 0 }
  const faults = {
    crashes: 0,
    pauses: 0,
    partitions: 0,
    changes: 0,
    transfers: 0,
    strikes: 0,
    diskFailures: 0,
    dropped: 0,
    duplicated: 0
  }
  const found = findViolation(
    1,
    SEEDS,
    { nodes: 5, faultsMs: 60_000 },
    ({ simulatedMs, events, terms, workload, nemesis, network }) => {
      seen.simulatedMs += simulatedMs
      seen.events += events
      seen.terms += terms
      seen.writes += workload.acknowledged
      seen.reads += workload.readsServed
      seen.lost += workload.lost
      faults.crashes += nemesis.crashes
      faults.pauses += nemesis.pauses
      faults.partitions += nemesis.partitions
      faults.changes += nemesis.changes
      faults.transfers += nemesis.transfers
      faults.strikes += nemesis.strikes
      faults.diskFailures += nemesis.diskFailures
      faults.dropped += network.dropped
      faults.duplicated += network.duplicated
    }
  )
  t.diagnostic(
    `${(seen.simulatedMs / 3_600_000).toFixed(2)} simulated hours: ${JSON.stringify({ ...seen, ...faults })}`
  )
  assert(found === undefined, found && describeViolation(found))
  // Runs without faults or without work would prove nothing.
  // The rarest fault happens 1.4 times for each seed, which a few seeds need not reach.
  const least = SEEDS < 100 ? SEEDS / 2 : SEEDS
  for (const [fault, count] of Object.entries(faults)) assert(count > least, `${fault} happened ${count} times`)
  assert(seen.writes > 200 * SEEDS, `${seen.writes} writes were acknowledged`)
  assert(seen.reads > 100 * SEEDS, `${seen.reads} reads were served`)
  assert(seen.terms > 10 * SEEDS, `there were ${seen.terms} terms with a leader`)
})

// A change of the simulator changes what a seed does, so the transcript `slow-disk-after-a-pause.txt` has this case too.
it('lets a leader whose disk hangs right after a pause step down in time', () => {
  const found = findViolation(592_308_952, 1, { nodes: 5 })
  assert(found === undefined, found && describeViolation(found))
})
