import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { Timeline } from '../../src/core/timeline.ts'

type Move =
  | { readonly type: 'append'; readonly value: number }
  | { readonly type: 'truncate' | 'compact'; readonly part: number }

const move: fc.Arbitrary<Move> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ type: fc.constant('append' as const), value: fc.nat(3) }) },
  fc.record({
    type: fc.constantFrom('truncate' as const, 'compact' as const),
    part: fc.double({ min: 0, max: 1, noNaN: true })
  })
)

describe('Timeline', () => {
  it('has at each index the value that the last entry up to there has set', async () => {
    await fc.assert(
      fc.property(fc.array(move, { maxLength: 40 }), (moves) => {
        const timeline = new Timeline(10, 1)
        /** The value at each index from the base on. */
        let model = new Map([[10, 1]])
        for (const each of moves) {
          const indexes = [...model.keys()]
          const [first, last] = [indexes[0]!, indexes.at(-1)!]
          if (each.type === 'append') {
            timeline.append(last + 1, each.value)
            model.set(last + 1, each.value)
          } else if (last > first) {
            const at = first + 1 + Math.floor(each.part * (last - first - 1))
            if (each.type === 'truncate') timeline.truncate(at)
            else timeline.compact(at)
            model = new Map([...model].filter(([index]) => (each.type === 'truncate' ? index < at : index >= at)))
          }
          for (const [index, value] of model) {
            assert.equal(timeline.at(index), value)
          }
          assert.equal(timeline.last.value, [...model.values()].at(-1))
        }
      })
    )
  })
})
