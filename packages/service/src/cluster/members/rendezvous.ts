/**
 * Lets nodes find each other without knowing any address. Each node publishes a provider record in the IPFS DHT, under
 * a key that only nodes with the cluster secret can compute. Called by `auto-join.ts`.
 *
 * The records contain the node's addresses in the cluster network. They are written through a temporary libp2p host,
 * which is closed after each use. The existing hosts are not suitable: the host of the cluster network is private, and
 * the IPFS node has a different identity.
 */

import { createHmac } from 'node:crypto'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import type { Libp2p, PrivateKey } from '@libp2p/interface'
import { kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { errorMessage, type Logger } from '@quorate/base'
import { AMINO_DHT_PROTOCOL } from '@quorate/ipfs'
import { DhtClient } from '@quorate/ipfs/dht'
import { boundedYamux } from '@quorate/wire'
import { createLibp2p } from 'libp2p'
import { CID } from 'multiformats/cid'
import * as raw from 'multiformats/codecs/raw'
import { sha256 } from 'multiformats/hashes/sha2'
import { withPeerId } from '../network/address-book.ts'

/**
 * Maximum number of nodes that one lookup returns. A limit is needed because any node of the IPFS network can write
 * records.
 */
const MAX_FOUND_NODES = 50
const MAX_ADDRESSES = 8
const FIND_TIMEOUT_MS = 60_000

export interface RendezvousInit {
  /** The key of the cluster host, so that the records carry its peer ID. */
  readonly privateKey: PrivateKey
  readonly secret: Uint8Array
  /**
   * The value of `cluster.auto_join_name`.
   *
   * @default no name
   */
  readonly name?: string
  /** The addresses at which other nodes of the cluster can reach this node. */
  readonly addresses: readonly Multiaddr[]
  /** The addresses of the DHT's bootstrap nodes, each ending in `/p2p/<peer ID>`. */
  readonly bootstrap: readonly string[]
  readonly logger: Logger
  readonly signal: AbortSignal
}

/**
 * Returns the DHT key under which the nodes announce themselves. Each auto-join name has a different key. The key
 * reveals neither the secret nor the name.
 */
export async function rendezvousKey(secret: Uint8Array, name = ''): Promise<CID> {
  const seed = createHmac('sha256', secret)
    .update(name === '' ? 'quorate rendezvous' : `quorate rendezvous ${name}`)
    .digest()
  return CID.createV1(raw.code, await sha256.digest(seed))
}

/**
 * Announces this node in the DHT, and looks up the other nodes.
 *
 * @returns the addresses of the other nodes, each ending in `/p2p/<peer ID>`
 * @throws {Error} if no node of the DHT can be reached
 */
export async function visitRendezvous(init: RendezvousInit): Promise<readonly string[]> {
  const { privateKey, secret, addresses, bootstrap, logger, signal } = init
  const key = await rendezvousKey(secret, init.name)
  const libp2p = await createLibp2p({
    privateKey,
    addresses: { listen: [] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [boundedYamux(yamux())],
    connectionManager: { reconnectRetries: 0 },
    services: {
      identify: identify(),
      ping: ping(),
      dht: kadDHT({ protocol: AMINO_DHT_PROTOCOL, clientMode: true, peerInfoMapper: passthroughMapper })
    }
  })
  try {
    const dials = await Promise.allSettled(bootstrap.map((address) => libp2p.dial(multiaddr(address), { signal })))
    signal.throwIfAborted()
    if (!dials.some(({ status }) => status === 'fulfilled')) {
      const reasons = dials.flatMap((dial) => (dial.status === 'rejected' ? [errorMessage(dial.reason)] : []))
      throw new Error(`no node of the DHT can be reached: ${[...new Set(reasons)].join('; ')}`)
    }
    const dht = new DhtClient({ libp2p, protocol: AMINO_DHT_PROTOCOL, addresses: () => addresses })
    const { servers } = await dht.closestPeers(key.multihash.bytes, signal)
    const announced = await Promise.allSettled(
      servers.map((server) => dht.addProvider(server, [key.multihash.bytes], signal))
    )
    const count = announced.filter(({ status }) => status === 'fulfilled').length
    logger.debug({ count }, 'announced this node in the DHT')
    return await findOthers(libp2p, key, signal)
  } finally {
    await libp2p.stop()
  }
}

async function findOthers(libp2p: Libp2p, key: CID, signal: AbortSignal): Promise<readonly string[]> {
  const found = new Map<string, readonly string[]>()
  const limit = AbortSignal.any([signal, AbortSignal.timeout(FIND_TIMEOUT_MS)])
  try {
    for await (const { id, multiaddrs } of libp2p.contentRouting.findProviders(key, { signal: limit })) {
      const peer = id.toString()
      if (id.equals(libp2p.peerId) || multiaddrs.length === 0) continue
      found.set(
        peer,
        multiaddrs.slice(0, MAX_ADDRESSES).map((address) => withPeerId(address.toString(), peer))
      )
      if (found.size >= MAX_FOUND_NODES) break
    }
  } catch (error) {
    // The lookup may fail or time out after it has found some nodes. Those nodes are still returned.
    signal.throwIfAborted()
    if (found.size === 0) throw error
  }
  return [...found.values()].flat()
}
