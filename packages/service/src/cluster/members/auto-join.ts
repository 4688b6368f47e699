/**
 * Joins nodes with the same secret and the same `cluster.auto_join_name` without any address (`cluster.auto_join`): those that multicast DNS finds on the local network, and those that announce
 * themselves in the DHT of the IPFS network (`rendezvous.ts`). Called by `agent/open-node.ts`.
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

/** While this node knows no other one, or has no cluster. */
const LOOKUP_INTERVAL_MS = 15_000
/** How often it joins the peers that mDNS has found meanwhile. */
const FOUND_INTERVAL_MS = 1_000
/** Most peers that are joined at a time, because some may be gone. */
const MAX_JOINS = 16
const ASK_TIMEOUT_MS = 10_000
/** Nodes of the DHT forget a record after one or two days. */
const ANNOUNCE_INTERVAL_MS = 6 * 60 * 60 * 1000

export interface AutoJoinComponents {
  readonly config: ServiceConfig
  readonly network: Network
  readonly pool: Pool
  readonly logger: Logger
}

/** Begins to search. @returns stops it */
export function autoJoin({ config, network, pool, logger }: AutoJoinComponents): () => Promise<void> {
  const { secret, autoJoinName: name, autoJoinBootstrap } = config.cluster
  const { libp2p, privateKey } = network
  const tasks = new Tasks()
  const { signal } = tasks
  const joining = new Set<string>()

  const { ipfsConnector } = config
  const isPrivate = ipfsConnector.kind === 'embedded' && ipfsConnector.network === 'private'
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
  /** When each peer of the peer store was tried last. */
  let triedMs = new Map<string, number>()
  const joinIfSameName = async (id: PeerId, addresses: readonly string[]): Promise<void> => {
    const limit = AbortSignal.any([signal, AbortSignal.timeout(ASK_TIMEOUT_MS)])
    if (await hasAutoJoinName(libp2p, id, name, limit)) await join(addresses, 'by mDNS or through another node')
  }
  /** Looks into the peer store, to which mDNS adds what it finds. The events of libp2p tell of each peer only once, and a join may fail. */
  const joinFound = async (): Promise<void> => {
    for (;;) {
      const peers = needsPeers() ? await libp2p.peerStore.all() : []
      // The peers take turns, because those with another name stay in the store and would fill all places.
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
