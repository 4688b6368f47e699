import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { PinProgress } from '../../src/connector.ts'
import type { KuboRpc } from '../../src/kubo/rpc.ts'
import { updatePin } from '../../src/kubo/update-pin.ts'

it('reports the blocks that Kubo receives during an update, and goes on if it cannot count them', async () => {
  const counts = [{ BlocksReceived: 5, DataReceived: 50 }, undefined, { BlocksReceived: 7, DataReceived: 90 }]
  const progress = Promise.withResolvers<PinProgress>()
  const run: KuboRpc['run'] = async (command, _call, onLine) => {
    if (command === 'pin/update') return void (await progress.promise)
    const count = counts.shift()
    if (count === undefined) throw new Error('this action must be run in online mode')
    onLine?.(count)
  }
  await updatePin({ run }, 'old', 'new', { mode: 'recursive', onProgress: progress.resolve })
  assert.deepEqual(await progress.promise, { blocks: 2, bytes: 40 })
})
