/** An idle node ticks slowly, but ticks quickly whenever a timeout can end. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Effect, Input } from '../../src/core/types.ts'
import { Calm } from '../../src/driver/calm.ts'
import { Ticker } from '../../src/driver/ticker.ts'
import { ManualClock } from '../support/manual-clock.ts'

const [QUICK_MS, SLOW_MS, TIMEOUT_MS] = [25, 135, 450]
const position = { term: 1, prevIndex: 1, prevTerm: 1, prevChain: 0, commitIndex: 1, readPosition: 0 }
const heartbeatOf = (from: string): Input => ({
  type: 'receive',
  from,
  message: { type: 'append-entries-request', ...position, entries: [] }
})

function start() {
  const clock = new ManualClock()
  const ticks: number[] = []
  const calm = new Calm(TIMEOUT_MS, SLOW_MS)
  const ticker = new Ticker(clock, QUICK_MS, TIMEOUT_MS / 2, () => ticks.push(clock.now()), {
    intervalMs: SLOW_MS,
    calm
  })
  ticker.start()
  const step = (input: Input, ...effects: Effect[]): void => {
    if (calm.note(input, clock.now(), effects, 0)) ticker.hurry()
  }
  /** Lets time pass, with a heartbeat from each of `peers` now and then, and at the end. */
  const pass = (ms: number, ...peers: string[]): void => {
    for (let left = ms - 1; left >= 0; left--) {
      clock.jump(1)
      if (left % SLOW_MS === 0) for (const peer of peers) step(heartbeatOf(peer))
    }
  }
  /** The pauses before the ticks after `fromMs`. */
  const gaps = (fromMs: number) => new Set(ticks.flatMap((ms, at) => (ms > fromMs ? ms - ticks[at - 1]! : [])))
  return { clock, ticker, ticks, step, pass, gaps }
}

describe('the ticks of a node', () => {
  it('are slow while it hears its leader, and quick while it has none', () => {
    const { pass, gaps } = start()
    pass(5000)
    assert.deepEqual(gaps(0), new Set([QUICK_MS]))
    pass(5000, 'a')
    assert.deepEqual(gaps(5200), new Set([SLOW_MS]))
  })

  it('are quick before the timeout of a silent peer ends, whenever the silence begins', () => {
    for (const others of [[], ['b']]) {
      for (let heardMs = 1000; heardMs < 1000 + SLOW_MS; heardMs += 7) {
        const { pass, gaps } = start()
        pass(heardMs, 'a', ...others)
        pass(3 * TIMEOUT_MS, ...others)
        assert.deepEqual(gaps(heardMs + TIMEOUT_MS), new Set([QUICK_MS]))
      }
    }
  })

  it('become quick at any other event, and slow again later', () => {
    const { ticks, step, pass, gaps } = start()
    pass(1003, 'a')
    step({ type: 'peer-down', peer: 'b' })
    pass(QUICK_MS)
    assert.ok(ticks.at(-1)! > 1003)
    pass(1500, 'a')
    assert.deepEqual(gaps(1003 + QUICK_MS), new Set([QUICK_MS]))
    pass(2000, 'a')
    assert.deepEqual(gaps(3200), new Set([SLOW_MS]))
  })

  it('become quick when the event loop is late', () => {
    const { clock, pass, gaps } = start()
    pass(1000, 'a')
    clock.jump(SLOW_MS + 60)
    for (let turn = 0; turn < 3; turn++) clock.turn()
    const lateMs = clock.now()
    pass(1000, 'a')
    assert.deepEqual(gaps(lateMs), new Set([QUICK_MS]))
  })

  it('that were left out are made up for once, if a slow tick is late', () => {
    const { clock, ticker, pass } = start()
    ticker.onProcessed(0)
    assert.equal(ticker.takeSkipped(300), undefined)
    pass(1000, 'a')
    const tickMs = clock.now()
    ticker.onProcessed(tickMs)
    assert.equal(ticker.takeSkipped(tickMs + SLOW_MS), undefined)
    assert.equal(ticker.takeSkipped(tickMs + TIMEOUT_MS / 2), tickMs + SLOW_MS - QUICK_MS)
    assert.equal(ticker.takeSkipped(tickMs + TIMEOUT_MS), undefined)
  })

  it('are slow on a leader without peers', () => {
    const { step, pass, gaps } = start()
    step({ type: 'tick' }, { type: 'role-changed', role: 'leader', term: 1, leader: 'self' })
    pass(4000)
    assert.deepEqual(gaps(2000), new Set([SLOW_MS]))
  })
})
