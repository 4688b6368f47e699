import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { everyBeat, untilBeat } from '../src/beat.ts'

describe('periodic checks', () => {
  it('end on a common beat, and never later than their interval', (context) => {
    let nowMs = 0
    context.mock.method(performance, 'now', () => nowMs)
    const waits = [10_000, 10_003, 10_270, 10_494, 10_498].map((atMs) => {
      nowMs = atMs
      return [untilBeat(500), untilBeat(1000), untilBeat(2000, 2000)]
    })
    assert.deepEqual(waits, [
      [500, 1000, 2000],
      [497, 997, 1997],
      [230, 730, 1730],
      [6, 506, 1506],
      [500, 1000, 1502]
    ])
    assert.deepEqual([untilBeat(0), untilBeat(1)], [0, 1])
  })

  it('stop when they are disposed of, also from within a check', (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    let count = 0
    const checks = everyBeat(1000, () => ++count === 3 && checks[Symbol.dispose]())
    for (let round = 0; round < 6; round++) context.mock.timers.tick(1000)
    assert.equal(count, 3)
  })
})
