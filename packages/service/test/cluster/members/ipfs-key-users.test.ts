/** What a member tells a joining node about the users of its IPFS key. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { PeerInfo } from '@quorate/client/api'
import type { Member } from '@quorate/ports'
import { answerIpfsKeyUsers } from '../../../src/cluster/members/ipfs-key-users.ts'
import { FakeRpc } from '../consensus/fakes.ts'

function setUp() {
  const running: Record<string, string> = { a: 'key-a', b: 'key-b', storing: 'key-s' }
  const rpc = new FakeRpc(async (peer) => (peer.startsWith('joining') ? { ipfsId: 'key-j' } : {}))
  answerIpfsKeyUsers({
    id: 'a',
    rpc: rpc.asPeerRpc,
    connected: () => new Set(['b', 'joining-1', 'joining-2']),
    trust: { limitOf: (peer) => (peer.startsWith('storing') ? 'storing' : undefined) },
    members: { list: () => ['a', 'b', 'lost', 'storing'].map((id) => ({ id, status: 'alive' }) as Member) },
    directory: { infoOf: async (peer) => ({ ipfs: { id: running[peer] } }) as PeerInfo }
  })
  return { rpc, ask: (caller: string, ipfsId: string) => rpc.receive(caller, 'Cluster.ipfsKeyUser', { ipfsId }) }
}

it('names a running member or another joining node, but never to a member', async () => {
  const { ask } = setUp()
  assert.deepEqual(await ask('new', 'key-a'), { user: 'a' })
  assert.deepEqual(await ask('new', 'key-b'), { user: 'b' })
  assert.deepEqual(await ask('joining-1', 'key-j'), { user: 'joining-2' })
  assert.deepEqual(await ask('new', 'key-of-lost'), {})
  assert.deepEqual(await ask('lost', 'key-b'), {})
})

it('lets a storing member keep out only another storing member', async () => {
  const { ask } = setUp()
  assert.deepEqual(await ask('new', 'key-s'), {})
  assert.deepEqual(await ask('storing-new', 'key-s'), { user: 'storing' })
})

it('asks each peer once for many concurrent calls', async () => {
  const { ask, rpc } = setUp()
  await Promise.all(Array.from({ length: 100 }, (_, at) => ask('new', `key-${at}`)))
  assert.equal(rpc.calls.length, new Set(rpc.calls).size)
})
