/**
 * The options of `@libp2p/kad-dht`, which finds the addresses of peers. Used by `network-config.ts`.
 *
 * The defaults suit a server. A lookup would keep 100 requests open, and the routing table would connect to 1,280 servers to ping them.
 */

import type { DialGuard } from '../transport/dial-guard.ts'
import { AMINO_DHT_PROTOCOL } from './public-network.ts'

/** The library gives it to the 20 servers closest to this node, and has no option for that. libp2p would dial each again whenever its idle connection is closed. */
const KEEP_ALIVE_TAG = 'keep-alive-kad-dht'

/** Loads the library, which a private node does not need. */
export async function dhtService(guard: DialGuard) {
  const { kadDHT } = await import('@libp2p/kad-dht')
  const create = kadDHT({
    protocol: AMINO_DHT_PROTOCOL,
    // A DHT client sends queries but does not answer them. A node behind a NAT would only slow others down.
    clientMode: true,
    peerInfoMapper: (peer) => ({ ...peer, multiaddrs: peer.multiaddrs.filter((address) => guard.mayAllow(address)) }),
    disjointPaths: 1,
    alpha: 10,
    // By default each dead server makes the limit longer, up to a minute.
    networkDialTimeout: { minTimeout: 5000, maxTimeout: 5000 },
    // Otherwise every lookup waits for the first lookup of the node's own key.
    allowQueryWithZeroPeers: true,
    // The library's lookup of that key waits for every dead server. `address-upkeep.ts` contacts the closest servers instead.
    initialQuerySelfInterval: 3_600_000,
    querySelfInterval: 24 * 3_600_000,
    // At most 4 buckets of 20 servers. The table pings each server that an answer names, unless this queue is full.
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
