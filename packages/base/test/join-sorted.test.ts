import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { joinSorted } from '../src/join-sorted.ts'

const ascending = (a: number, b: number): number => a - b

async function* sorted(numbers: readonly number[]): AsyncGenerator<number> {
  yield* numbers.toSorted(ascending)
}

it('joins two sorted sequences in their order', async () => {
  const numbers = fc.uniqueArray(fc.nat(30))
  await fc.assert(
    fc.asyncProperty(numbers, numbers, async (first, second) => {
      const all = [...new Set([...first, ...second])].sort(ascending)
      assert.deepEqual(
        await Array.fromAsync(joinSorted(sorted(first), sorted(second), ascending)),
        all.map((number) => [first, second].map((list) => list.find((one) => one === number)))
      )
    })
  )
})

it('closes both sequences when the reader of the join stops early', async () => {
  const lists = [sorted([1, 2]), sorted([1, 2])] as const
  for await (const _pair of joinSorted(...lists, ascending)) break
  assert.deepEqual(await Promise.all(lists.map((list) => Array.fromAsync(list))), [[], []])
})
