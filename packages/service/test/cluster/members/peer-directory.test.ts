import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { PeerInfo } from '@quorate/client/api'
import { PeerDirectory, type PeerDirectoryComponents } from '../../../src/cluster/members/peer-directory.ts'
import { FakeRpc, hang } from '../consensus/fakes.ts'
import { staticMembers } from './static-members.ts'

function setUp(
  onCall: (peer: string, signal?: AbortSignal) => Promise<unknown>,
  ipfsId: PeerDirectoryComponents['connector']['id'] = () => Promise.reject(new Error('the IPFS node is down')),
  members = staticMembers('a', 'b', 'c')
) {
  const rpc = new FakeRpc((peer, _method, _request, signal) => onCall(peer, signal))
  const parts = {
    rpc: rpc.asPeerRpc,
    libp2p: { getMultiaddrs: () => ['/ip4/127.0.0.1/tcp/1'] },
    members: {
      ids: members.ids,
      list: () => members.list().map((member) => (member.id === 'c' ? { ...member, status: 'failed' } : member))
    },
    connector: { id: ipfsId }
  } as unknown as PeerDirectoryComponents
  return new PeerDirectory(parts, { id: 'a', peername: 'alpha', version: '1' })
}

describe('the members of a cluster', () => {
  it('say who they are; one that does not answer is listed with the reason', async () => {
    const directory = setUp(async (peer) => {
      if (peer === 'c') throw new Error('no route')
      return { id: peer, peername: 'beta', error: '' }
    })
    const peers: PeerInfo[] = []
    for await (const peer of directory.peers()) peers.push(peer)
    assert.deepEqual(
      peers.map(({ id, peername, error }) => [id, peername, error]),
      [
        ['a', 'alpha', ''],
        ['b', 'beta', ''],
        ['c', 'c-name', 'no route']
      ]
    )
  })

  it('are not asked on behalf of a caller that is gone', async () => {
    const directory = setUp((_peer, signal) => hang(signal))
    const gone = AbortSignal.abort(new Error('the client went away'))
    await assert.rejects(directory.infoOf('b', { signal: gone }), { message: 'the client went away' })
  })
})

describe('this peer', () => {
  it('is listed before it has the log, from which it learns the members', async () => {
    const peers: PeerInfo[] = []
    for await (const peer of setUp(hang.bind(undefined, undefined), undefined, staticMembers()).peers())
      peers.push(peer)
    assert.deepEqual(
      peers.map(({ id }) => id),
      ['a']
    )
  })

  it('says who it is although its IPFS node does not answer', async () => {
    const info = await setUp(hang.bind(undefined, undefined)).info()
    assert.deepEqual(info.addresses, ['/ip4/127.0.0.1/tcp/1/p2p/a'])
    assert.deepEqual(info.clusterPeers, ['a', 'b'], 'c is a member, and down')
    assert.deepEqual(info.clusterPeersAddresses, ['/ip4/127.0.0.1/tcp/2/p2p/b', '/ip4/127.0.0.1/tcp/3/p2p/c'])
    assert.deepEqual(info.ipfs, { id: undefined, addresses: [], error: 'the IPFS node is down' })
    assert.deepEqual([info.id, info.peername, info.version, info.error], ['a', 'alpha', '1', ''])
  })

  it('answers before the peer that asks gives up, although its IPFS node hangs', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    const info = setUp(hang.bind(undefined, undefined), (options) => hang(options?.signal)).info()
    context.mock.timers.tick(2_000)
    assert.equal((await info).ipfs.error, 'the IPFS node did not answer id within 2000 ms')
  })
})
