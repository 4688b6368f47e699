import assert from 'node:assert/strict'
import { it } from 'node:test'
import { RightOfWay } from '../src/right-of-way.ts'

it('pauses heavy work on a busy thread for the small request of another caller, but not for ever', async (t) => {
  let nowMs = 1000
  t.mock.method(performance, 'now', () => nowMs)
  const rule = new RightOfWay()
  const [heavy, small] = [{ account: { shares: new Set() } }, { account: { shares: new Set() } }]
  rule.begin(heavy)
  nowMs += 1000
  rule.begin(small)
  assert.equal(rule.waitOf(heavy), undefined)
  rule.noteLateness(20)
  assert.equal(rule.waitOf(small), undefined)
  const pause = rule.waitOf(heavy)
  assert.ok(pause)
  nowMs += 300
  await pause
  assert.equal(rule.waitOf(heavy), undefined)
  nowMs += 151
  const next = rule.waitOf(heavy)
  assert.ok(next)
  rule.end(small)
  await next
  assert.equal(rule.waitOf(heavy), undefined)
})
