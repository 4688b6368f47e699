/**
 * Implements `cluster.auto_join`, which joins other nodes without a configured address. The nodes must have the same
 * secret and the same `cluster.auto_join_name`. They are discovered by multicast DNS on the local network, and through
 * their announcements in the IPFS DHT (`rendezvous.ts`). Called by `agent/open-node.ts`.
 */

import type { PeerId } from '@libp2p/interface'
import { errorMessage, type Logger, pauseOrThrow, Tasks } from '@quorate/base'
import type { ServiceConfig } from '@quorate/config'
import { BOOTSTRAP_MULTIADDRS } from '@quorate/ipfs'
import { withPeerId } from '../network/address-book.ts'
import { hasAutoJoinName } from '../network/auto-join-name.ts'
import type { Network } from '../network/network.ts'
import type { Pool } from './pool.ts'
import { visitRendezvous } from './rendezvous.ts'

/** How often the DHT is queried while this node knows no other node or has no cluster. */
const LOOKUP_INTERVAL_MS = 15_000
/** How often this node tries to join the peers that mDNS has discovered. */
const FOUND_INTERVAL_MS = 1_000
/**
 * Maximum number of joins that run at the same time. Several are needed, because some discovered peers may be offline.
 */
const MAX_JOINS = 16
const ASK_TIMEOUT_MS = 10_000
/** How often this node renews its announcement. DHT nodes forget a record after one or two days. */
const ANNOUNCE_INTERVAL_MS = 6 * 60 * 60 * 1000

export interface AutoJoinComponents {
  readonly config: ServiceConfig
  readonly network: Network
  readonly pool: Pool
  /** Whether the IPFS node is known to be private. */
  readonly isPrivate: boolean
  readonly logger: Logger
}

/**
 * Starts to discover and join other nodes.
 *
 * @returns a function that stops the discovery
 */
export function autoJoin({ config, network, pool, isPrivate, logger }: AutoJoinComponents): () => Promise<void> {
  const { secret, autoJoinName: name, autoJoinBootstrap } = config.cluster
  const { libp2p, privateKey } = network
  const tasks = new Tasks()
  const { signal } = tasks
  const joining = new Set<string>()

  if (isPrivate && secret !== undefined) {
    const dht =
      autoJoinBootstrap.length === 0
        ? 'the public DHT of IPFS'
        : 'the DHT of cluster.auto_join_bootstrap, which may be the public DHT of IPFS'
    logger.warn(
      `the IPFS node is private, but --auto-join uses ${dht}. It publishes the addresses of this node there, and nothing about its content. To avoid that, use --retry-join <address> instead`
    )
  }

  const join = async (addresses: readonly string[], how: string): Promise<void> => {
    const { joined, errors } = await pool.join(addresses, { signal })
    if (joined > 0) logger.info({ joined }, `joined nodes that were found ${how}`)
    else if (addresses.length > 0) logger.debug({ errors }, `cannot join the nodes that were found ${how}`)
  }
  const needsPeers = (): boolean => pool.isAlone() || pool.clusterId() === undefined
  /** When this node last tried to join each peer in libp2p's peer store. */
  let triedMs = new Map<string, number>()
  const joinIfSameName = async (id: PeerId, addresses: readonly string[]): Promise<void> => {
    const limit = AbortSignal.any([signal, AbortSignal.timeout(ASK_TIMEOUT_MS)])
    if (await hasAutoJoinName(libp2p, id, name, limit)) await join(addresses, 'by mDNS or through another node')
  }
  /**
   * Polls libp2p's peer store, to which mDNS adds the peers that it discovers. libp2p's events are not enough, because
   * they report each peer only once and a join may fail.
   */
  const joinFound = async (): Promise<void> => {
    for (;;) {
      const peers = needsPeers() ? await libp2p.peerStore.all() : []
      // The peer that was tried least recently comes first. Otherwise peers with a different auto-join name, which stay
      // in the store, could take up all join slots.
      const lastTry = ({ id }: { readonly id: PeerId }): number => triedMs.get(id.toString()) ?? 0
      triedMs = new Map(peers.map((peer) => [peer.id.toString(), lastTry(peer)]))
      for (const { id, addresses } of peers.toSorted((a, b) => lastTry(a) - lastTry(b))) {
        const peer = id.toString()
        if (joining.size >= MAX_JOINS || joining.has(peer) || pool.isAlive(peer) || addresses.length === 0) continue
        const found = addresses.map(({ multiaddr }) => withPeerId(multiaddr.toString(), peer))
        triedMs.set(peer, performance.now())
        joining.add(peer)
        tasks.run(() =>
          joinIfSameName(id, found)
            .catch(() => undefined)
            .finally(() => joining.delete(peer))
        )
      }
      await pauseOrThrow(FOUND_INTERVAL_MS, signal)
    }
  }

  const lookUpInDht = async (): Promise<void> => {
    if (secret === undefined) return
    for (;;) {
      try {
        const addresses = libp2p.getMultiaddrs()
        const found = await visitRendezvous({
          ...{ privateKey, secret, name, addresses, logger, signal },
          bootstrap: autoJoinBootstrap.length === 0 ? BOOTSTRAP_MULTIADDRS : autoJoinBootstrap
        })
        await join(found, 'in the DHT')
      } catch (error) {
        signal.throwIfAborted()
        logger.warn(`cannot search for other nodes in the DHT: ${errorMessage(error)}`)
      }
      await pauseOrThrow(needsPeers() ? LOOKUP_INTERVAL_MS : ANNOUNCE_INTERVAL_MS, signal)
    }
  }
  for (const run of [joinFound, lookUpInDht]) tasks.run(() => run().catch(() => undefined))
  return () => tasks.stop()
}
