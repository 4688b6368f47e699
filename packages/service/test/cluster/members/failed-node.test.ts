/** Which node `force-leave` removes if several have one name. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { findFailedNode } from '../../../src/cluster/members/failed-node.ts'

const live = { id: 'id-of-newone', name: 'b', status: 'alive' } as const
const lost = { id: 'id-of-oldone', name: 'b~oldone', status: 'failed' } as const
const removed = { id: 'id-of-oldest', name: 'b~oldest', status: 'left' } as const
const members = [live, lost].map(({ id, status }) => ({ id, peername: 'b', status }))

it('finds the lost node by its name, by its name in the list, and by its ID', () => {
  for (const text of ['b', 'B', lost.name, lost.id])
    assert.equal(findFailedNode(text, [live, removed, lost], members).id, lost.id)
  assert.equal(findFailedNode('b', [live], members).id, lost.id, 'gossip has dropped it')
})

it('never finds the replacement', () => {
  assert.throws(() => findFailedNode(live.id, [live, lost], members), /is alive/)
  assert.throws(() => findFailedNode('b', [live], members.slice(0, 1)), /is alive/)
  assert.equal(findFailedNode('b', [live, lost], members.slice(0, 1)).id, lost.id, 'the second call, with --prune')
  assert.throws(
    () => findFailedNode('b', [{ ...live, status: 'left' }, lost], members),
    /several nodes named 'b' are down.*id-of-newone, id-of-oldone/
  )
  assert.throws(() => findFailedNode('c', [live, lost], members), /No node found with name 'c'/)
})
