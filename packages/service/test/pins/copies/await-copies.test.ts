import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { pause } from '@quorate/base'
import type { TrackerStatus } from '@quorate/client/api'
import type { CopyStatus } from '@quorate/ports'
import { type AwaitCopiesInit, awaitCopies, awaitCopy } from '../../../src/pins/copies/await-copies.ts'

const answer = (status: TrackerStatus, blockCount = 0, error = '') => ({ status, blockCount, error }) as CopyStatus

/** Runs `wait` with a mocked clock that starts at 0. Returns its result, and its duration in whole seconds. */
async function timed<T>(t: TestContext, wait: () => Promise<T>): Promise<[T, number]> {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  const now = t.mock.method(performance, 'now', () => Date.now())
  let result: [T, number] | undefined
  void wait().then((value) => (result = [value, Math.floor(Date.now() / 1000)]))
  for (await nextTurn(); result === undefined && Date.now() < 100_000; await nextTurn()) t.mock.timers.tick(50)
  t.mock.timers.reset()
  now.mock.restore()
  return result ?? assert.fail('the wait has not ended')
}

describe('the wait for one copy', () => {
  const cases: Record<string, [statusAt: (nowMs: number) => Promise<CopyStatus> | CopyStatus, boolean, number]> = {
    'has it': [() => answer('pinned'), true, 0],
    'keeps failing': [() => answer('pin_error'), false, 5],
    'never learns of the pin': [() => answer('unpinned'), false, 15],
    'never starts': [() => answer('pin_queued'), false, 15],
    'never starts, and answers slowly': [() => pause(5000).then(() => answer('pin_queued')), false, 15],
    'gets its last block after ten seconds': [(ms) => answer('pinning', ms < 10_000 ? 1 : 2), false, 75],
    'reports no number of blocks': [() => ({ ...answer('pinning'), blockCount: undefined }), false, 65],
    'recovers in time': [(ms) => answer(ms < 4000 ? 'pin_error' : ms < 20_000 ? 'pinning' : 'pinned'), true, 20],
    'recovers and fails again': [(ms) => answer(ms > 3000 && ms < 4000 ? 'pinning' : 'pin_error'), false, 9]
  }
  for (const [title, [statusAt, hasCopy, seconds]] of Object.entries(cases))
    it(`takes ${seconds} seconds if the peer ${title}`, async (t) => {
      const [cause, took] = await timed(t, () => awaitCopy('a', async () => statusAt(Date.now()), t.signal))
      assert.deepEqual([cause === undefined, took], [hasCopy, seconds])
    })

  it('returns the last error of the peer', async (t) => {
    const statusOf = async () => answer('pin_error', 0, Date.now() < 1000 ? 'FIRST' : 'LAST')
    assert.match((await timed(t, () => awaitCopy('a', statusOf, t.signal)))[0]!, /LAST/)
  })
})

describe('the wait for several copies', () => {
  const wait = (t: TestContext, init: Partial<AwaitCopiesInit>) =>
    timed(t, () =>
      awaitCopies({ holders: ['a'], count: 1, statusOf: async () => answer('pinning'), signal: t.signal, ...init })
    )

  it('counts each holder once, and no longer hopes for a holder that has its copy', async (t) => {
    const statusOf = async (peer: string) => answer(peer === 'a' ? 'pinned' : 'pin_error')
    assert.deepEqual(await wait(t, { holders: ['a', 'b'], count: 2, statusOf }), [1, 5])
  })

  it('ends without an answer if no copy is needed, if there are too few holders, or if it was aborted', async (t) => {
    const statusOf = () => new Promise<never>(() => {})
    assert.deepEqual(await wait(t, { count: 0, statusOf }), [0, 0])
    assert.deepEqual(await wait(t, { count: 2, statusOf }), [0, 5])
    await assert.rejects(awaitCopies({ holders: ['a'], count: 1, statusOf, signal: AbortSignal.abort() }))
  })

  it('cancels the remaining requests when there are enough copies, and ignores their answers', async (t) => {
    const heard: unknown[] = []
    let last: AbortSignal | undefined
    await wait(t, {
      holders: ['a', 'b'],
      async statusOf(peer, signal) {
        last = signal
        if (peer === 'b') await pause(1000, signal)
        return answer('pinned')
      },
      onStatus: (...status) => heard.push(status)
    })
    assert.deepEqual([heard, last?.aborted], [[['a', undefined, false]], true])
  })

  it('tests the ports after two seconds without a block and then every fifteen, even if a test fails', async (t) => {
    const seconds: number[] = []
    const blockerTo = async () => assert.fail(`test ${seconds.push(Math.floor(Date.now() / 1000))}`)
    assert.deepEqual(await wait(t, { blockerTo }), [0, 65])
    assert.deepEqual(seconds, [2, 17, 32, 47, 62])
  })

  it('ignores a blocked port if a block arrives during or after the test', async (t) => {
    const statusOf = async () => answer(Date.now() < 15_000 ? 'pinning' : 'pinned', Date.now() < 3000 ? 0 : 1)
    for (const testMs of [0, 4000]) {
      const blockerTo = () => pause(testMs).then(() => 'blocked')
      assert.deepEqual(await wait(t, { statusOf, blockerTo }), [1, 15])
    }
  })
})
