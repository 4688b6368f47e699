/** Tests the waits that other code ends: `Wakeup`, `untilAborted` and `Semaphore`. */

import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { describe, it } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { pauseOrThrow, Semaphore, untilAborted, Wakeup } from '../src/index.ts'

describe('Wakeup', () => {
  it('tells a wake from the time limit and an abort, and leaves no listener', async () => {
    const [wakeup, stop] = [new Wakeup(), new AbortController()]
    const woken = wakeup.wait(60_000, stop.signal)
    wakeup.wake()
    assert.equal(await woken, true)
    wakeup.wake()
    assert.equal(await wakeup.wait(1, stop.signal), false)
    assert.equal(getEventListeners(stop.signal, 'abort').length, 0)
    const aborted = wakeup.wait(undefined, stop.signal)
    stop.abort()
    assert.deepEqual([await aborted, await wakeup.wait(undefined, stop.signal)], [false, false])
  })
})

describe('untilAborted', () => {
  it('gives the result, or the reason of an earlier or later abort', async () => {
    const stop = new AbortController()
    assert.equal(await untilAborted(Promise.resolve(1), stop.signal), 1)
    const waiting = untilAborted(new Promise(() => undefined), stop.signal)
    stop.abort(new Error('stopped'))
    await assert.rejects(waiting, /stopped/)
    await assert.rejects(untilAborted(Promise.reject(new Error('late')), stop.signal), /stopped/)
  })
})

describe('Semaphore', () => {
  it('starts urgent work first, and frees the place of work that fails', async () => {
    const semaphore = new Semaphore(1)
    const order: string[] = []
    const all = Promise.allSettled([
      semaphore.run(() => Promise.reject(new Error('failed'))),
      semaphore.run(async () => order.push('normal')),
      semaphore.run(async () => order.push('urgent'), true)
    ])
    assert.equal(semaphore.waitingCount, 2)
    await all
    assert.deepEqual(order, ['urgent', 'normal'])
  })
})

it('ends a pause that may throw with the same error as a timer of Node', async () => {
  await pauseOrThrow(1, undefined)
  const stop = new AbortController()
  const pauses = [pauseOrThrow(60_000, stop.signal), setTimeout(60_000, undefined, { signal: stop.signal })]
  stop.abort(new Error('stopped'))
  const [own, { name, code, message, cause }] = await Promise.all(pauses.map((one) => one.catch((error) => error)))
  await assert.rejects(Promise.reject(own), { name, code, message, cause })
  await assert.rejects(pauseOrThrow(60_000, stop.signal), { name, code, message, cause })
})
