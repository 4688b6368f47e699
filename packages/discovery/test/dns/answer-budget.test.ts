import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AnswerBudget } from '../../src/dns/answer-budget.ts'

it('one address gets 64 KiB a second over UDP, and this machine any amount', () => {
  const budget = new AnswerBudget()
  const full = (address: string, nowMs: number): number =>
    Array.from({ length: 100 }, () => budget.take(address, 1024, nowMs)).filter(Boolean).length
  assert.equal(full('10.0.0.1', 0), 64)
  assert.equal(full('10.0.0.2', 500), 64)
  assert.equal(full('10.0.0.1', 999), 0)
  assert.equal(full('10.0.0.1', 1000), 64)
  assert.equal(full('127.0.0.1', 1000), 100)
})
