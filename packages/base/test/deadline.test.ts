import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { Deadline } from '../src/deadline.ts'

const FAR_MS = 3_600_000

describe('a deadline', () => {
  it('aborts at its limit', async () => {
    using deadline = new Deadline(1, undefined)
    await once(deadline.signal, 'abort')
    assert.equal((deadline.signal.reason as Error).name, 'TimeoutError')
  })

  it('aborts with the outer signal, with the same reason', () => {
    const outer = new AbortController()
    using deadline = new Deadline(FAR_MS, outer.signal)
    assert.equal(deadline.signal.aborted, false)
    outer.abort(new Error('enough'))
    assert.equal((deadline.signal.reason as Error).message, 'enough')
  })

  it('aborts immediately if the outer signal is already aborted', () => {
    using deadline = new Deadline(FAR_MS, AbortSignal.abort(new Error('enough')))
    assert.equal((deadline.signal.reason as Error).message, 'enough')
  })

  it('leaves no timer and no listener after it is disposed of', () => {
    const timers = (): number => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length
    const before = timers()
    const outer = new AbortController()
    using deadline = new Deadline(FAR_MS, outer.signal)
    assert.equal(timers(), before + 1)
    deadline[Symbol.dispose]()
    assert.equal(timers(), before)
    outer.abort()
    assert.equal(deadline.signal.aborted, false)
  })
})
