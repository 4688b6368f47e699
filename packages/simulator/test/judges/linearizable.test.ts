/** Tests the judge of registers on hand-written histories, and compares it with a search through all orders on small random ones. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { Linearizability } from '../../src/raft/judges/linearizable.ts'

/** A call: its start and end, and the value that it wrote or read. Without an end it was not answered. */
interface Call {
  readonly from: number
  readonly to: number | undefined
  readonly wrote?: number
  readonly saw?: number
}

/** The result of the judge for a history of one register. */
function isLinearizable(calls: readonly Call[]): boolean {
  const judge = new Linearizability()
  const operations = new Map<Call, ReturnType<Linearizability['called']>>()
  const moments = calls.flatMap((call) => [
    { at: call.from, call, ends: false },
    ...(call.to === undefined ? [] : [{ at: call.to, call, ends: true }])
  ])
  for (const { call, ends } of moments.sort((a, b) => a.at - b.at)) {
    const operation = operations.get(call)
    if (!ends) operations.set(call, judge.called(0, call.wrote))
    else if (operation !== undefined) judge.answered(operation, call.saw)
  }
  try {
    judge.judge()
    return true
  } catch {
    return false
  }
}

/** The search of Wing and Gong: tries each call that no other call precedes as the first to take effect, and so on. Unanswered writes may remain. */
function hasOrder(calls: readonly Call[], value = 0): boolean {
  if (calls.every(({ to }) => to === undefined)) return true
  const firstEnd = Math.min(...calls.map(({ to }) => to ?? Number.POSITIVE_INFINITY))
  return calls.some((call, i) => {
    if (call.from > firstEnd) return false
    if (call.wrote === undefined && call.to !== undefined && call.saw !== value) return false
    const rest = calls.filter((_, other) => other !== i)
    return hasOrder(rest, call.wrote ?? value)
  })
}

describe('linearizability', () => {
  it('accepts reads of the latest write, and of any concurrent write', () => {
    assert(
      isLinearizable([
        { from: 1, to: 2, wrote: 1 },
        { from: 3, to: 4, saw: 1 }
      ])
    )
    for (const saw of [0, 1]) {
      assert(
        isLinearizable([
          { from: 1, to: 4, wrote: 1 },
          { from: 2, to: 3, saw }
        ])
      )
    }
  })

  it('rejects a stale read', () => {
    assert(
      !isLinearizable([
        { from: 1, to: 2, wrote: 1 },
        { from: 3, to: 4, saw: 0 }
      ])
    )
    const twice = [
      { from: 1, to: 2, wrote: 1 },
      { from: 3, to: 4, wrote: 2 }
    ]
    assert(!isLinearizable([...twice, { from: 5, to: 6, saw: 1 }]))
  })

  it('rejects a read of an older value than an earlier read returned', () => {
    const write = { from: 1, to: 10, wrote: 1 }
    assert(isLinearizable([write, { from: 2, to: 3, saw: 0 }, { from: 4, to: 5, saw: 1 }]))
    assert(!isLinearizable([write, { from: 2, to: 3, saw: 1 }, { from: 4, to: 5, saw: 0 }]))
  })

  it('lets an unanswered write take effect late or never, but not disappear again', () => {
    const write = { from: 1, to: undefined, wrote: 1 }
    assert(isLinearizable([write, { from: 2, to: 3, saw: 0 }, { from: 8, to: 9, saw: 1 }]))
    assert(isLinearizable([write, { from: 2, to: 3, saw: 0 }, { from: 8, to: 9, saw: 0 }]))
    assert(!isLinearizable([write, { from: 2, to: 3, saw: 1 }, { from: 8, to: 9, saw: 0 }]))
  })

  it('rejects a value that was never written, that was refused, or that is written later', () => {
    assert(!isLinearizable([{ from: 1, to: 2, saw: 7 }]))
    assert(
      !isLinearizable([
        { from: 1, to: 2, saw: 1 },
        { from: 3, to: 4, wrote: 1 }
      ])
    )
    const judge = new Linearizability()
    const write = judge.called(0, 1)
    write.failed = true
    judge.answered(judge.called(0, undefined), 1)
    assert.throws(() => judge.judge(), /write of it failed/)
  })

  it('agrees with a search through all orders', async () => {
    const call = fc.record({
      from: fc.nat(30),
      length: fc.integer({ min: 1, max: 12 }),
      kind: fc.nat(5),
      seen: fc.nat(4)
    })
    await fc.assert(
      fc.property(fc.array(call, { maxLength: 7 }), (drawn) => {
        let written = 0
        // All moments are different, as in a run.
        const calls = drawn.map(({ from, length, kind, seen }, i): Call => {
          const at = from + i / 100
          if (kind <= 1) return { from: at, to: at + length, wrote: ++written }
          if (kind === 2) return { from: at, to: undefined, wrote: ++written }
          return { from: at, to: at + length + 0.005, saw: seen }
        })
        assert.equal(isLinearizable(calls), hasOrder(calls))
      }),
      { numRuns: 5000 }
    )
  })
})
