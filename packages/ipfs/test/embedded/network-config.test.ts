/** Tests the configuration of public and private nodes without a network. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { multiaddr } from '@multiformats/multiaddr'
import { hostOptions } from '../../src/embedded/network/network-config.ts'
import { AddressGuard } from '../../src/embedded/transport/address-guard.ts'
import { ConnectionLimits } from '../../src/embedded/transport/connection-limits.ts'
import { DialGuard } from '../../src/embedded/transport/dial-guard.ts'
import { peerOf } from '../../src/embedded/transport/ip-network.ts'
import { BOOTSTRAP_MULTIADDRS } from '../../src/embedded/transport/public-network.ts'

const privateKey = await generateKeyPair('Ed25519')
const trusted = '/ip4/127.0.0.1/tcp/4001/p2p/12D3KooWK7K1BWqLiHwZk68YFmY5iLTy6zB3xBTCmvgDzcxvZc61'
const stranger = '/ip4/127.0.0.1/tcp/4001/p2p/12D3KooWFy2aGTktmLuZnvixXVkyctZTZq2c4otxLsNGTsDHdULd'
const init = {
  privateKey,
  guard: new DialGuard(new AddressGuard([])),
  limits: new ConnectionLimits({ isKnown: () => false, isNeeded: () => false }),
  outerAddress: () => undefined,
  listenMultiaddrs: ['/ip4/127.0.0.1/tcp/4001'],
  isSource: (address: unknown) => String(address) === trusted
}

describe('hostOptions', () => {
  it('configures a private node without a DHT and discovery, and allows it to dial only its sources', async () => {
    const options = await hostOptions({ ...init, network: 'private' })
    assert.deepEqual(Object.keys(options.services ?? {}).sort(), ['announceListenAddresses', 'identify', 'ping'])
    assert.equal(options.peerDiscovery, undefined)
    assert.equal(options.connectionGater?.denyDialMultiaddr?.(multiaddr(stranger)), true)
    assert.equal(options.connectionGater?.denyDialMultiaddr?.(multiaddr('/ip4/127.0.0.1/tcp/4001')), true)
    assert.equal(options.connectionGater?.denyDialMultiaddr?.(multiaddr(trusted)), false)
    assert.deepEqual(options.addresses?.listen, ['/ip4/127.0.0.1/tcp/4001'])
  })

  it('configures a public node with a DHT, and without this limit', async () => {
    const options = await hostOptions({ ...init, network: 'public' })
    assert.ok('dht' in (options.services ?? {}))
    assert.equal(options.connectionGater?.denyDialMultiaddr, undefined)
  })

  it('has bootstrap addresses with peer IDs', () => {
    for (const address of BOOTSTRAP_MULTIADDRS) assert.ok(peerOf(multiaddr(address)))
  })
})
