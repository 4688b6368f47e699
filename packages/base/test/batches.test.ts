/** Tests where lists and streams are split. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { batchesOf, slicesOf } from '../src/batches.ts'

test('slices contain every item once, and none is empty', () => {
  assert.deepEqual([...slicesOf([1, 2, 3], 2)], [[1, 2], [3]])
  assert.deepEqual([...slicesOf([1, 2], 2)], [[1, 2]])
  assert.deepEqual([...slicesOf([], 2)], [])
})

test('a batch ends at the first limit that it reaches', async () => {
  const split = (sizes: number[]) => Array.fromAsync(batchesOf(sizes, { count: 3, bytes: 10 }, (bytes) => bytes))
  assert.deepEqual(await split([1, 1, 1, 8, 2, 50, 1]), [[1, 1, 1], [8, 2], [50], [1]])
  assert.deepEqual(await split([10]), [[10]])
})
