import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Member } from '@quorate/gossip'
import { ClusterFilter } from '../../../src/cluster/members/cluster-filter.ts'
import { silent } from '../consensus/fakes.ts'

it('a node of another cluster is refused, and told how a node of its role moves', () => {
  const filter = new ClusterFilter('dc1', silent)
  filter.clusterId = 'ours'
  const node = { name: 'a', peerId: 'A', datacenter: 'dc1', tags: { cluster: 'theirs' } } as unknown as Member
  assert.match(filter.refusal({ ...node, role: 'server' }) ?? '', /remove its folder raft, and start it with --server/)
  assert.match(filter.refusal({ ...node, role: 'client' }) ?? '', /stop it, and start it with --bootstrap/)
  assert.equal(filter.refusal({ ...node, role: 'client', tags: { cluster: 'ours' } }), undefined)
})
