/** Tests when the blocks of an upload go to one node only. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PushLead } from '../../../src/embedded/exchange/push-lead.ts'

function slowUpload(stored: Record<string, number>) {
  const nodes = () => Object.keys(stored)
  const lead = new PushLead({ nodes, mayLead: (node) => node !== 'storing', storedBytes: (node) => stored[node]! })
  for (const node of nodes()) lead.onSent(node, 1e6, 400)
  return { lead, sources: () => nodes().map((node) => lead.sourceOf(node) ?? 'sender') }
}

it('chooses the trusted node that is furthest ahead, for as long as all nodes are slow', () => {
  const { lead, sources } = slowUpload({ a: 1e6, b: 2e6, storing: 3e6 })
  lead.onSent('b', 1e6, 200)
  assert.deepEqual(sources(), ['b', 'sender', 'b'])
  lead.onSent('b', 1e6, 10)
  assert.deepEqual(sources(), ['sender', 'sender', 'sender'])
})

it('sends to a node that cannot fetch for a while, and to all if the lead fails', (t) => {
  const { lead, sources } = slowUpload({ a: 2e6, b: 1e6, c: 1e6 })
  lead.onFailed('b')
  assert.deepEqual(sources(), ['sender', 'sender', 'a'])
  const laterMs = performance.now() + 31_000
  t.mock.method(performance, 'now', () => laterMs)
  assert.deepEqual(sources(), ['sender', 'a', 'a'])
  lead.onFailed('a')
  assert.deepEqual(sources(), ['sender', 'sender', 'sender'])
})

it('limits a fetch by its size and the best rate, which a busy lead does not lower', () => {
  const { lead } = slowUpload({ a: 2e6, b: 1e6 })
  lead.onSent('a', 1e6, 9000)
  assert.deepEqual([lead.fetchMs(1e6), lead.fetchMs(5e5), lead.fetchMs(100)], [3200, 1600, 1000])
})
