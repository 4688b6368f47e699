import assert from 'node:assert/strict'
import { it } from 'node:test'
import { createPeerHealth, type HealthComponents } from '../../../src/cluster/monitor/health.ts'
import { FakeRpc, hang } from '../consensus/fakes.ts'
import { staticMembers } from '../members/static-members.ts'

it('shows the connections of a peer whose IPFS node hangs', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] })
  const rpc = new FakeRpc(async () => ({ cluster: ['a'], ipfsId: 'ipfs-b', ipfs: [] }))
  const health = createPeerHealth({
    id: 'a',
    members: staticMembers('a', 'b'),
    connected: () => new Set(['b']),
    connector: { id: (options) => hang(options?.signal), swarmPeers: async () => [] },
    rpc: rpc.asPeerRpc
  } as Partial<HealthComponents> as HealthComponents)
  const graph = health.graph()
  context.mock.timers.tick(2_000)
  const { clusterLinks, clusterToIpfs } = await graph
  assert.deepEqual(
    { clusterLinks, clusterToIpfs },
    { clusterLinks: { a: ['b'], b: ['a'] }, clusterToIpfs: { b: 'ipfs-b' } }
  )
})
