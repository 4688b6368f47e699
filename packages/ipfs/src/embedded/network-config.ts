/**
 * Creates the libp2p configuration of the embedded node. A pure function, so that a test can check the configuration of a public node without
 * a public network. Called by `network.ts`.
 *
 * Helia's defaults are not used, because they include WebRTC, UPnP, mDNS and bootstrap nodes. In a `private` network, the node may dial only
 * its sources (`swarm.ts`). `denyDialMultiaddr` enforces this for all libraries.
 */

import { noise } from '@chainsafe/libp2p-noise'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { identify } from '@libp2p/identify'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import type { Multiaddr } from '@multiformats/multiaddr'
import { boundedYamux, fastNoise, tls } from '@quorate/wire'
import { DialOrder, offered } from '@quorate/wire/hosts'
import { announceListenAddresses } from '@quorate/wire/library-patches'
import type { Libp2pOptions } from 'libp2p'
import type { SharedPort } from './direct/shared-port.ts'
import type { EmbeddedNetwork } from './init.ts'
import { dhtService } from './routing/dht-service.ts'
import type { ConnectionLimits } from './transport/connection-limits.ts'
import type { DialGuard } from './transport/dial-guard.ts'
import type { CertificateFiles } from './transport/web-socket-listener.ts'
import { webSockets } from './transport/web-sockets.ts'

/** `ConnectionLimits` keeps the strangers far below this. */
const OUT_OF_REACH = 10_000
/** The routing table keeps peers that are not connected, and has no addresses of its own. libp2p would forget them after an hour. */
const PEER_AGE_MS = 48 * 3_600_000

export interface HostInit {
  readonly network: EmbeddedNetwork
  readonly privateKey: PrivateKey
  readonly listenMultiaddrs: readonly string[]
  /** Addresses at which other nodes reach this one, in addition to its listen addresses. */
  readonly announceMultiaddrs?: readonly string[]
  readonly certificate?: CertificateFiles | undefined
  /** Only a public node uses it. */
  readonly guard: DialGuard
  readonly limits: ConnectionLimits
  readonly port?: SharedPort
  /** The address that the node has learned from others, if it is confirmed. */
  readonly outerAddress: () => Multiaddr | undefined
  /** True if this address belongs to a trusted node or a remote node. */
  readonly isSource: (address: Multiaddr) => boolean
}

/** Options for a second host that only dials, under a new ID. It sees the DHT as a stranger does, and obeys the same guard and limits. */
export async function strangerOptions({ guard, limits, isSource }: HostInit): Promise<Libp2pOptions> {
  const privateKey = await generateKeyPair('Ed25519')
  const own = { network: 'public', privateKey, listenMultiaddrs: [], outerAddress: () => undefined } as const
  return { ...(await hostOptions({ ...own, guard, limits, isSource })), services: {}, start: true }
}

/** Returns options for `createLibp2p`. Loads the DHT library only for a public network. */
export async function hostOptions(init: HostInit): Promise<Libp2pOptions> {
  const isPublic = init.network === 'public'
  const basic = { announceListenAddresses, identify: identify(), ping: ping() }
  const { guard, limits, certificate } = init
  const plain = init.port?.watch(tcp()) ?? tcp()
  const dialOrder = new DialOrder(init.isSource)
  const self = peerIdFromPrivateKey(init.privateKey)
  const withOuter = (addresses: Multiaddr[]): Multiaddr[] => {
    const outer = init.outerAddress()?.encapsulate(`/p2p/${self}`)
    return outer === undefined || addresses.some((one) => one.equals(outer)) ? addresses : [...addresses, outer]
  }
  return {
    start: false,
    privateKey: init.privateKey,
    addresses: {
      listen: [...init.listenMultiaddrs],
      appendAnnounce: [...(init.announceMultiaddrs ?? [])],
      announceFilter: (addresses) => offered(withOuter(addresses))
    },
    transports: [
      dialOrder.watch(isPublic ? guard.watch(plain) : plain),
      dialOrder.watch(
        webSockets({
          certificate,
          lookupFor: (address, host) => (isPublic ? guard.lookupFor(address, host) : undefined)
        })
      )
    ].map((transport) => limits.watch(transport)),
    // TLS is faster for large transfers. Older releases and some other nodes have only Noise.
    connectionEncrypters: [tls(), fastNoise(noise())],
    streamMuxers: [boundedYamux(yamux())],
    connectionManager: {
      addressSorter: dialOrder.compare,
      maxConnections: OUT_OF_REACH,
      maxParallelDials: OUT_OF_REACH,
      maxDialQueueLength: OUT_OF_REACH,
      maxIncomingPendingConnections: OUT_OF_REACH,
      // The default (5 connections a second) would reject trusted nodes that share an IP address.
      inboundConnectionThreshold: 100,
      reconnectRetries: 0
    },
    // A node under load may answer a ping late, which must not interrupt a transfer. Pings are rare, because each member pings all others.
    connectionMonitor: { pingInterval: 30_000, pingTimeout: { minTimeout: 30_000 } },
    connectionGater: { ...limits.gater, ...(!isPublic && { denyDialMultiaddr: (address) => !init.isSource(address) }) },
    peerStore: { maxAddressAge: PEER_AGE_MS, maxPeerAge: PEER_AGE_MS },
    // Each service declares the libp2p components that it needs, which the type of the map cannot express.
    services: (isPublic ? { ...basic, dht: await dhtService(guard) } : basic) as NonNullable<Libp2pOptions['services']>
  }
}
