/**
 * Creates the libp2p configuration of the embedded node. This is separate from starting the node, so that a test can
 * check the configuration of a public node without a public network. Called by `network.ts`.
 *
 * Helia's defaults are not used, because they include WebRTC, UPnP, mDNS and bootstrap nodes. In a `private` network,
 * the node may dial only its sources: the known nodes that it fetches blocks from (`swarm.ts`). `denyDialMultiaddr`
 * enforces this for all libraries.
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
import { DialOrder, finishSlowHandshakes, INBOUND_HANDSHAKE_MS, offered } from '@quorate/wire/hosts'
import { announceListenAddresses } from '@quorate/wire/library-patches'
import type { Libp2pOptions } from 'libp2p'
import type { SharedPort } from '../exchange/direct/shared-port.ts'
import type { EmbeddedNodeInit } from '../init.ts'
import { dhtService } from '../routing/dht-service.ts'
import type { ConnectionLimits } from '../transport/connection-limits.ts'
import type { DialGuard } from '../transport/dial-guard.ts'
import { webSockets } from '../transport/web-sockets.ts'

/**
 * The value for libp2p's own connection limits, high enough that they are never reached. `ConnectionLimits` applies
 * much lower limits to unknown nodes instead.
 */
const OUT_OF_REACH = 10_000
/**
 * How long libp2p remembers a peer and its addresses. The default of one hour is too short: the DHT's routing table
 * keeps peers that are not connected, and relies on libp2p for their addresses.
 */
const PEER_AGE_MS = 48 * 3_600_000

export interface HostInit
  extends Pick<EmbeddedNodeInit, 'network' | 'listenMultiaddrs' | 'announceMultiaddrs' | 'certificate'> {
  readonly privateKey: PrivateKey
  /** Checks each address before it is dialled. Only a public node uses the guard. */
  readonly guard: DialGuard
  readonly limits: ConnectionLimits
  readonly port?: SharedPort
  /**
   * Returns this node's external address as other nodes have reported it, or undefined if that address is not confirmed
   * to be reachable.
   */
  readonly outerAddress: () => Multiaddr | undefined
  /**
   * Whether this address belongs to a source, which is a trusted node of this cluster or a remote node in another
   * datacenter.
   */
  readonly isSource: (address: Multiaddr) => boolean
}

/**
 * Returns the options for a second libp2p host that has a new ID and only dials out. That host sees the DHT as an
 * unrelated node would. The same dial guard and connection limits apply to it as to the main host.
 */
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
  const plain = finishSlowHandshakes(init.port?.watch(tcp()) ?? tcp(), init.isSource)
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
    // TLS comes first because it is faster for large transfers. Noise is needed because some nodes support nothing
    // else.
    connectionEncrypters: [tls(), fastNoise(noise())],
    streamMuxers: [boundedYamux(yamux())],
    connectionManager: {
      addressSorter: dialOrder.compare,
      inboundUpgradeTimeout: INBOUND_HANDSHAKE_MS,
      maxConnections: OUT_OF_REACH,
      maxParallelDials: OUT_OF_REACH,
      maxDialQueueLength: OUT_OF_REACH,
      maxIncomingPendingConnections: OUT_OF_REACH,
      // The default (5 connections a second) would reject trusted nodes that share an IP address.
      inboundConnectionThreshold: 100,
      reconnectRetries: 0
    },
    // The timeout is long because a node under load may answer a ping late, and that must not interrupt a transfer. The
    // interval is long because each member pings all the others.
    connectionMonitor: { pingInterval: 30_000, pingTimeout: { minTimeout: 30_000 } },
    connectionGater: { ...limits.gater, ...(!isPublic && { denyDialMultiaddr: (address) => !init.isSource(address) }) },
    peerStore: { maxAddressAge: PEER_AGE_MS, maxPeerAge: PEER_AGE_MS },
    // The cast is needed because each service declares the libp2p components that it needs, which the type of this map
    // cannot express.
    services: (isPublic ? { ...basic, dht: await dhtService(guard) } : basic) as NonNullable<Libp2pOptions['services']>
  }
}
