import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PolledStatus } from '../../../src/pins/status/polled-status.ts'

/** One other holder, and this peer's own copy, which is always read. */
function setUp() {
  const polled = new PolledStatus()
  const state = { here: 'pinned', there: 'pinning', pinMs: 1, asked: 0 }
  const ask = async (): Promise<never> => {
    state.asked++
    if (state.there === 'down') throw new Error('no answer')
    return { status: state.there } as never
  }
  const read = async (nowMs: number) => {
    const combine: Parameters<PolledStatus['read']>[1] = async (recall) => {
      const there = await recall('b', { timestampMs: state.pinMs } as never, ask).catch(() => ({ status: 'error' }))
      return { peerMap: { a: { status: state.here }, b: there } } as never
    }
    return (await polled.read('cid', combine, nowMs)).peerMap.b!.status
  }
  const pollUntil = async (endMs: number) => {
    for (let nowMs = 0; nowMs < endMs; nowMs += 20) await read(nowMs)
    // The answer is now as new as it can be.
    for (const before = state.asked; state.asked === before; endMs += 20) await read(endMs)
    return endMs - 20
  }
  return { polled, state, read, pollUntil }
}

it('asks again for a caller that looks twice', async () => {
  const { state, read } = setUp()
  await read(0)
  state.there = 'pinned'
  assert.equal(await read(5), 'pinned')
})

it('asks seldom during long polling, and is at most half a second late', async () => {
  const { state, read, pollUntil } = setUp()
  const nowMs = await pollUntil(20_000)
  assert.ok(state.asked < 100, `${state.asked} of 1,000 polls asked`)
  state.there = 'pinned'
  assert.deepEqual([await read(nowMs + 490), await read(nowMs + 500)], ['pinning', 'pinned'])
})

it('is at most a tenth late for a short pin', async () => {
  const { state, read, pollUntil } = setUp()
  const nowMs = await pollUntil(900)
  state.there = 'pinned'
  assert.equal(await read(nowMs / 0.9 + 1), 'pinned')
})

it('reports that every copy is pinned only from new answers', async () => {
  const { state, read, pollUntil } = setUp()
  Object.assign(state, { here: 'pinning', there: 'pinned' })
  const nowMs = await pollUntil(6000)
  Object.assign(state, { here: 'pinned', there: 'down' })
  assert.equal(await read(nowMs + 1), 'error')
})

it('asks again after the pin has changed, and after `forget`', async () => {
  const { polled, state, read, pollUntil } = setUp()
  const nowMs = await pollUntil(6000)
  Object.assign(state, { pinMs: 2, there: 'pin_queued' })
  assert.equal(await read(nowMs + 1), 'pin_queued')
  state.there = 'pinning'
  polled.forget('cid')
  assert.equal(await read(nowMs + 2), 'pinning')
})
