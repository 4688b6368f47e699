import assert from 'node:assert/strict'
import { it } from 'node:test'
import { untilAborted } from '@quorate/base'
import { LineageTurns } from '../../../src/embedded/pinning/lineage-turns.ts'

for (const expected of ['no room', 'no progress for 60 seconds'])
  it(`a waiting pin learns that the fetch of a cancelled version has ended with "${expected}"`, async (t) => {
    let nowMs = 0
    t.mock.method(performance, 'now', () => nowMs)
    t.mock.timers.enable({ apis: ['setInterval'] })
    const [turns, cancel, fetch] = [new LineageTurns(t.signal), new AbortController(), Promise.withResolvers<boolean>()]
    const failures: unknown[] = []
    const first = turns.run(
      'files',
      cancel.signal,
      () => () => undefined,
      ({ signal, onRequest }) => {
        onRequest?.(1)
        return untilAborted(fetch.promise, signal)
      }
    )
    const second = turns.run(
      'files',
      t.signal,
      () =>
        ({ earlierFailure }) =>
          failures.push(earlierFailure),
      async () => true
    )
    cancel.abort()
    await assert.rejects(first)
    if (expected === 'no room') fetch.reject(new Error(expected))
    else {
      nowMs = 60_000
      t.mock.timers.tick(250)
    }
    assert.deepEqual([await second, failures], [true, [expected]])
  })
