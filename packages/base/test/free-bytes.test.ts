import assert from 'node:assert/strict'
import { it } from 'node:test'
import { freeBytes } from '../src/free-bytes.ts'

it('frees a large buffer, but not one that others may share', () => {
  const [own, shared, pooled] = [Buffer.alloc(100_000), Buffer.alloc(100_000), Buffer.from('small')]
  for (const bytes of [own, own, shared.subarray(1), pooled]) freeBytes(bytes)
  assert.deepEqual([own.length, shared.length, pooled.length], [0, 100_000, 5])
})
