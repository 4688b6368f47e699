import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { GroupMember } from '@quorate/client/api'
import { RaftMembers } from '../../../src/cluster/members/raft-members.ts'

const heard = (id: string, status: GroupMember['status']): GroupMember => ({
  ...{ id, status, name: id, address: '', addresses: [], role: 'server', build: '1', protocol: '1' },
  ...{ datacenter: 'dc2', tags: { build: '1' } }
})

it('lists the servers in the configuration; one without a connection, or that gossip gives up, has left or failed', () => {
  const members = new RaftMembers(
    {
      consensus: { peers: () => ['a', 'b', 'c', 'd', 'e', 'f'] },
      records: () => [
        { peerId: 'a', peername: 'an old name', addresses: ['/ip4/127.0.0.1/tcp/1'] },
        { peerId: 'b', peername: 'beta', addresses: [] },
        { peerId: 'x', peername: 'removed', addresses: [] }
      ],
      connected: () => new Set(['b', 'e', 'f']),
      gossiped: () => [heard('b', 'alive'), heard('d', 'left'), heard('e', 'left'), heard('f', 'failed')]
    },
    { id: 'a', peername: 'alpha' }
  )
  assert.deepEqual(members.ids(), ['a', 'b', 'c', 'd', 'e', 'f'])
  assert.deepEqual(
    members.list().map(({ id, peername, status, datacenter }) => [id, peername, status, datacenter]),
    [
      ['a', 'alpha', 'alive', 'dc1'],
      ['b', 'beta', 'alive', 'dc2'],
      ['c', '', 'failed', 'dc1'],
      ['d', '', 'left', 'dc2'],
      ['e', '', 'alive', 'dc2'],
      ['f', '', 'failed', 'dc2']
    ]
  )
})
