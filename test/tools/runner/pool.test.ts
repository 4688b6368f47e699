import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { runInPool } from './pool.ts'

it('runs two items at a time, and up to six while a processor is idle', async (t) => {
  let idle = 0
  t.mock.method(os, 'cpus', () => [{ times: { idle } }])
  syncBuiltinESMExports()
  t.mock.timers.enable({ apis: ['setInterval'] })
  const ends: (() => void)[] = []
  const pool = runInPool(Array.from({ length: 8 }), () => new Promise((resolve) => ends.push(resolve)))
  const begunAfter = (idleMs: number): number => {
    idle += idleMs
    t.mock.timers.tick(1_500)
    return ends.length
  }
  assert.deepEqual([0, 500, 100, 1_000, 1_000, 1_000, 1_000].map(begunAfter), [2, 3, 3, 4, 5, 6, 6])
  for (const end of ends.slice(0, 5)) end()
  await nextTurn()
  assert.equal(ends.length, 7)
  for (const end of ends) {
    end()
    await nextTurn()
  }
  await pool
  assert.equal(ends.length, 8)
})
