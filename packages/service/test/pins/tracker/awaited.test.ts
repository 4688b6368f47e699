import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { it } from 'node:test'
import { AwaitedPins } from '../../../src/pins/tracker/awaited.ts'

it('leaves no listener on the signal of a request that it has answered', async () => {
  const awaited = new AwaitedPins({ now: () => 0, elapsed: () => 0, after: () => () => {} })
  const { signal } = new AbortController()
  await awaited.read('id', async () => false, Boolean, { signal })
  assert.deepEqual(getEventListeners(signal, 'abort'), [])
})
