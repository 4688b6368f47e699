import assert from 'node:assert/strict'
import { it } from 'node:test'
import { serverCountWarning } from '../../../src/cluster/bootstrap/server-count.ts'

it('warns about 1, 2 and another even number of servers', () => {
  assert.match(serverCountWarning(1) ?? '', /single server has no fault tolerance/)
  assert.match(serverCountWarning(2) ?? '', /2 servers have no fault tolerance/)
  assert.match(serverCountWarning(6) ?? '', /6 is an even number of servers, which tolerates no more failures than 5/)
  assert.deepEqual([0, 3, 5].map(serverCountWarning), [undefined, undefined, undefined])
})
