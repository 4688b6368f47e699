/**
 * Configures `@libp2p/kad-dht`, which libp2p uses to find the addresses of peers. Used by `network-config.ts`.
 *
 * The library's defaults are meant for a DHT server and are too costly here: a lookup would keep 100 requests open, and
 * the routing table would connect to 1,280 servers to ping them.
 */

import type { DialGuard } from '../transport/dial-guard.ts'
import { AMINO_DHT_PROTOCOL } from '../transport/public-network.ts'

/**
 * The tag that the library puts on the 20 servers closest to this node. It makes libp2p redial those servers whenever
 * their idle connections are closed. The library has no option to turn this off, so the tag is removed whenever it
 * appears.
 */
const KEEP_ALIVE_TAG = 'keep-alive-kad-dht'

/** Creates the DHT service for libp2p. The library is imported only here, because a private node does not need it. */
export async function dhtService(guard: DialGuard) {
  const { kadDHT } = await import('@libp2p/kad-dht')
  const create = kadDHT({
    protocol: AMINO_DHT_PROTOCOL,
    // A DHT client sends queries but does not answer them. As a server, a node behind a NAT would only slow down the
    // lookups of others.
    clientMode: true,
    peerInfoMapper: (peer) => ({ ...peer, multiaddrs: peer.multiaddrs.filter((address) => guard.mayAllow(address)) }),
    disjointPaths: 1,
    alpha: 10,
    // The timeout is fixed. By default, each dead server would increase it, up to a minute.
    networkDialTimeout: { minTimeout: 5000, maxTimeout: 5000 },
    // Without this option, every lookup would wait until the library's first lookup of the node's own ID has finished.
    allowQueryWithZeroPeers: true,
    // The library's lookup of the node's own ID is made rare, because it waits for every dead server.
    // `address-upkeep.ts` contacts the closest servers instead.
    initialQuerySelfInterval: 3_600_000,
    querySelfInterval: 24 * 3_600_000,
    // The routing table has at most 4 buckets of 20 servers. Its update queue is kept short, because the table pings
    // every server that a response names unless that queue is full.
    prefixLength: 2,
    routingTableUpdateQueueConcurrency: 2,
    routingTableUpdateMaxQueueSize: 8
  })
  return (components: Parameters<typeof create>[0]) => {
    components.events.addEventListener('peer:update', ({ detail: { peer } }) => {
      if (peer.tags.has(KEEP_ALIVE_TAG))
        components.peerStore.merge(peer.id, { tags: { [KEEP_ALIVE_TAG]: undefined } }).catch(() => undefined)
    })
    return create(components)
  }
}
