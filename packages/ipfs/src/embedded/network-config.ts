/**
 * Creates the libp2p configuration of the embedded node. A pure function, so that a test can check the configuration of a public node without
 * a public network. Called by `network.ts`.
 *
 * Helia's defaults are not used, because they include WebRTC, UPnP, mDNS and bootstrap nodes. In a `private` network, the node may dial only
 * the nodes of the cluster. `denyDialMultiaddr` enforces this for all libraries.
 */

import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import type { PrivateKey } from '@libp2p/interface'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import type { Multiaddr } from '@multiformats/multiaddr'
import { boundedYamux, bulkNoise, fastNoise } from '@quorate/wire'
import { announceListenAddresses, DialOrder, offered } from '@quorate/wire/hosts'
import type { Libp2pOptions } from 'libp2p'
import type { EmbeddedNetwork } from './init.ts'

/** The bootstrap nodes of the public network, over TCP. Their names are resolved at each dial. */
export const BOOTSTRAP_MULTIADDRS: readonly string[] = [
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmNnooDu7bfjPFoTZYxMNLWUQJyrVwtbZg5gBMjTezGAJN',
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmQCU2EcMqAqQPR2i9bChDtGNJchTbq5TbXJJ16u19uLTa',
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmbLHAnMoJPWSCR5Zhtx6BHJX9KiKNN6tpvbUcqanj75Nb',
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmcZf59bWwK5XFi76CZX8cbJ4BhTzzA3gU1ZjYZcYW3dwt',
  '/ip4/104.131.131.82/tcp/4001/p2p/QmaCpDMGvV2BGHeYERUEnRQAwe3N8SzbUtfsmvsqQLuvuJ'
]

/** https://specs.ipfs.tech/routing/http-routing-v1/ */
export const DELEGATED_ROUTING_URL = 'https://delegated-ipfs.dev'

/** The DHT protocol of the public IPFS network: https://github.com/libp2p/specs/blob/master/kad-dht/README.md */
export const AMINO_DHT_PROTOCOL = '/ipfs/kad/1.0.0'

export interface HostInit {
  readonly network: EmbeddedNetwork
  readonly privateKey: PrivateKey
  readonly listenMultiaddrs: readonly string[]
  /** Addresses at which other nodes reach this one, in addition to its listen addresses. */
  readonly announceMultiaddrs?: readonly string[]
  /** True if this address is one of the cluster's own nodes. */
  readonly isClusterNode: (address: Multiaddr) => boolean
}

/** Returns options for `createLibp2p`. Loads the DHT library only for a public network. */
export async function hostOptions(init: HostInit): Promise<Libp2pOptions> {
  const isPublic = init.network === 'public'
  const basic = { announceListenAddresses, identify: identify(), ping: ping() }
  const dialOrder = new DialOrder(init.isClusterNode)
  return {
    start: false,
    privateKey: init.privateKey,
    addresses: {
      listen: [...init.listenMultiaddrs],
      appendAnnounce: [...(init.announceMultiaddrs ?? [])],
      announceFilter: (addresses) => offered(addresses)
    },
    transports: [dialOrder.watch(tcp())],
    connectionEncrypters: [bulkNoise(fastNoise(noise()))],
    streamMuxers: [boundedYamux(yamux())],
    connectionManager: {
      addressSorter: dialOrder.compare,
      maxConnections: isPublic ? 300 : 1000,
      // The defaults (5 connections a second, 10 at once) would reject members that share an IP address.
      inboundConnectionThreshold: 100,
      maxIncomingPendingConnections: 100,
      reconnectRetries: 0
    },
    // A node under load may answer a ping late, which must not interrupt a transfer.
    connectionMonitor: { pingInterval: 15_000, pingTimeout: { minTimeout: 30_000 } },
    connectionGater: isPublic ? {} : { denyDialMultiaddr: (address) => !init.isClusterNode(address) },
    // Each service declares the libp2p components that it needs, which the type of the map cannot express.
    services: (isPublic ? { ...basic, dht: await dhtService() } : basic) as NonNullable<Libp2pOptions['services']>
  }
}

async function dhtService() {
  const { kadDHT, removePrivateAddressesMapper } = await import('@libp2p/kad-dht')
  // A DHT client sends queries but does not answer them. A node behind a NAT would only slow others down.
  return kadDHT({ protocol: AMINO_DHT_PROTOCOL, clientMode: true, peerInfoMapper: removePrivateAddressesMapper })
}
