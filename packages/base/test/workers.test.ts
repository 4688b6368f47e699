import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Activity } from '../src/workers.ts'

it('is failing until a run succeeds, and keeps the last error', () => {
  const activity = new Activity('a')
  activity.begin('pins', 3)
  activity.advance(2)
  assert.deepEqual(activity.status(), {
    name: 'a',
    state: 'working',
    detail: '',
    progress: { done: 2, total: 3, unit: 'pins' }
  })
  activity.fail(new Error('no disk'))
  activity.begin('pins')
  assert.equal(activity.status().state, 'failing')
  assert.equal(activity.status().finishedAtMs, undefined)
  activity.finish()
  const { state, progress, lastError, finishedAtMs } = activity.status()
  assert.deepEqual([state, progress, lastError?.message], ['idle', { done: 0, unit: 'pins' }, 'no disk'])
  assert.ok(finishedAtMs! >= lastError!.atMs)
})
