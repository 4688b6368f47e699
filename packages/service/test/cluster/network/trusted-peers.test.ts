/** Tests which peers may connect, depending on `cluster.trusted_peers`, the members and the leader. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { multiaddr } from '@multiformats/multiaddr'
import { defaultDocument } from '../../../../config/src/document.ts'
import { readDocument } from '../../../../config/src/load.ts'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import { type Network, openNetwork } from '../../../src/cluster/network/network.ts'
import { silent } from '../consensus/fakes.ts'
import { openHost, type TestHost } from '../rpc/hosts.ts'

async function openWith(context: TestContext, trustedPeers: readonly string[]): Promise<Network> {
  const env = {
    CLUSTER_SECRET: '',
    CLUSTER_LISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/0',
    CLUSTER_MDNSINTERVAL: '0s',
    CLUSTER_TRUSTEDPEERS: trustedPeers.join(',')
  }
  const folder = await temporaryFolder(context)
  const network = await openNetwork({
    config: readDocument(defaultDocument({ kind: 'embedded' }), folder, env, 'service.json'),
    privateKey: await generateKeyPair('Ed25519'),
    logger: () => silent,
    savePeerstore: async () => undefined
  })
  context.after(() => network.stop())
  return network
}

/** Returns whether the peer can call another one. Closes the connection afterwards. */
async function connects({ libp2p }: TestHost, network: Network): Promise<boolean> {
  try {
    const connection = await libp2p.dial(multiaddr(String(network.libp2p.getMultiaddrs()[0])))
    const stream = await connection.newStream('/quorate/session/1')
    stream.abort(new Error('the test is done with it'))
    await connection.close()
    return true
  } catch {
    return false
  }
}

describe('a peer that knows the secret', () => {
  it('may connect if it is on the list or a member, once there is a leader', async (context) => {
    await using listed = await openHost()
    await using member = await openHost()
    await using stranger = await openHost()
    const network = await openWith(context, [listed.id])
    network.setMembershipTest((peer) => peer === member.id)
    const connected = async () => [
      await connects(listed, network),
      await connects(member, network),
      await connects(stranger, network)
    ]
    assert.deepEqual(await connected(), [true, true, true])
    network.setLeader(member.id)
    assert.deepEqual(await connected(), [true, true, false])
    assert.equal(network.isTrusted(stranger.id), false)
  })

  it('may connect if it is the leader, even if this peer does not know it as a member yet', async (context) => {
    await using leader = await openHost()
    const network = await openWith(context, [])
    network.setLeader(leader.id)
    assert.equal(await connects(leader, network), true)
    network.setLeader('another')
    assert.equal(await connects(leader, network), false)
  })

  it('may connect if all peers are trusted', async (context) => {
    await using stranger = await openHost()
    const network = await openWith(context, ['*'])
    network.setLeader('another')
    assert.equal(await connects(stranger, network), true)
  })
})
