/** When the leader sweeps the trash. `state/trash.test.ts` covers the deadline of an entry. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { OldEntries } from '../../../src/pins/trash/old-entries.ts'
import { encodeOperation, type Operation } from '../../../src/state/log/ops.ts'
import { silent, turn } from '../../cluster/consensus/fakes.ts'
import { A, B, C, claim, openWrites, REMOVAL, replace, unpin } from '../../state/pins/write-fixtures.ts'
import { HOUR_MS } from '../single-server.ts'

const DUE_MS = REMOVAL.removedAtMs + 7 * 24 * HOUR_MS

async function open(t: TestContext, ...operations: readonly Operation[]) {
  const server = await openWrites(t)
  await server.apply(...operations)
  const world = { isLeader: true, commits: true, nowMs: DUE_MS }
  const commit = async (operation: Operation) =>
    world.commits ? server.raft.propose(encodeOperation(operation)) : Promise.reject(new Error('no quorum'))
  const warn = t.mock.fn()
  const worker = new OldEntries(
    {
      state: server.state,
      consensus: { commit },
      isLeader: () => world.isLeader,
      commonTime: async () => world.nowMs,
      logger: { ...silent, warn }
    },
    1
  )
  const reads = t.mock.method(server.state, 'trashPages').mock
  t.mock.method(performance, 'now', () => world.nowMs)
  t.mock.timers.enable({ apis: ['setTimeout'] })
  worker.start()
  t.after(() => worker.stop())
  /** Lets the time pass and the worker wake up once. Returns whether it has swept the trash. */
  async function sweepsAfter(ms: number): Promise<boolean> {
    const [before, warnings] = [reads.callCount(), warn.mock.callCount()]
    world.nowMs += ms
    t.mock.timers.tick(1)
    await turn()
    // `until` cannot time out here, because `performance.now` is mocked.
    const endMs = Date.now() + 30_000
    while (reads.callCount() > before && worker.status().detail === '' && warn.mock.callCount() === warnings) {
      assert.ok(Date.now() < endMs, 'the sweep does not end')
      await turn()
    }
    return reads.callCount() > before
  }
  return { ...server, world, worker, sweepsAfter }
}

it('sweeps only on the leader, and tries again after a failure', async (t) => {
  const { world, worker, sweepsAfter, entry } = await open(t, claim(A), unpin(A))
  for (const [lacking, sweeps, state] of [
    ['isLeader', false, 'standby'],
    ['commits', true, 'failing']
  ] as const) {
    world[lacking] = false
    assert.deepEqual([await sweepsAfter(0), worker.status().state, (await entry(A))?.by], [sweeps, state, 'x'])
    world[lacking] = true
  }
  assert.deepEqual([await sweepsAfter(0), worker.status().state, await entry(A)], [true, 'idle', undefined])
})

it('keeps the entry of a replaced pin while the replacement waits, and looks again each hour', async (t) => {
  const { apply, sweepsAfter, entry } = await open(
    t,
    claim(A),
    replace(A, B),
    claim(A, {}, 'upload'),
    claim(C),
    unpin(C),
    claim(C)
  )
  await sweepsAfter(0)
  assert.deepEqual([(await entry(A))?.by, await entry(C)], ['x', undefined])
  await apply(unpin(A, `superseded:${B}`))
  assert.deepEqual([await sweepsAfter(HOUR_MS - 1), await sweepsAfter(1), await entry(A)], [false, true, undefined])
})

it('sweeps again when the next entry is due, and at least once a day', async (t) => {
  const { sweepsAfter } = await open(t, claim(A), unpin(A, 'operators', { keptUntilMs: DUE_MS + 5 * HOUR_MS }))
  await sweepsAfter(0)
  for (const hours of [5, 24])
    assert.deepEqual([await sweepsAfter(hours * HOUR_MS - 1), await sweepsAfter(1)], [false, true])
})
