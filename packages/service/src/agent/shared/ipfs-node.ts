/** Starts the IPFS node that the configuration selects: either the embedded node, or a connection to a Kubo daemon. */

import { errorMessage, forwardTo, type Logger, sendLimit } from '@quorate/base'
import { type ServiceConfig, tcpAddress } from '@quorate/config'
import type { IpfsConnector } from '@quorate/ipfs'
import { clusterClock } from '@quorate/rules'
import type { PeerPolicy } from '../../cluster/access/peer-policy.ts'
import { offeredForIpfs } from '../../cluster/network/ipfs-addresses.ts'
import { SwarmPeering } from '../../cluster/swarm/swarm-peering.ts'
import type { NameResolver } from '../../features/names/index.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { type IpfsCounts, meterConnector } from '../../node/telemetry/metrics/metered-connector.ts'

/** How long a new peer waits for the policy before it starts its IPFS node as private. This saves a restart. */
const POLICY_WAIT_MS = 2_000

export interface IpfsNode extends AsyncDisposable {
  readonly connector: IpfsConnector
  /** Keeps this IPFS node connected to the IPFS nodes of the other members. */
  readonly swarm: SwarmPeering
  /** Returns the counters of the calls that were made to the IPFS node. */
  readonly counts: () => IpfsCounts
  /**
   * Resolves when the IPFS node has started or has failed to start. After a failure the connector keeps retrying, and
   * the pin tracker waits for it.
   */
  readonly started: Promise<void>
}

export async function startIpfsNode(config: ServiceConfig, policy: PeerPolicy, logger: Logger): Promise<IpfsNode> {
  const { connector: metered, counts } = meterConnector(await createConnector(config, logger))
  const { ipfsConnector: section, advertised = { hosts: [], isExclusive: false } } = config
  const given = section.kind === 'embedded' ? section.announceMultiaddress : []
  const connector = forwardTo(() => metered, {
    id: async (options) => {
      const id = await metered.id(options)
      return { ...id, addresses: offeredForIpfs(id.addresses, advertised, given) }
    }
  })
  const swarm = new SwarmPeering({ connector, logger }, section.kind === 'embedded' ? 0 : section.connectSwarmsDelayMs)
  const setNetwork = () => connector.embedded?.setNetwork?.(policy.isPrivate ? 'private' : 'public')
  const unwatch = policy.watch(() => setNetwork()?.then(() => swarm.askSoon()))
  const stopping = new AbortController()
  const start = async (): Promise<void> => {
    await policy.whenNetworkKnown(POLICY_WAIT_MS, stopping.signal)
    await setNetwork()
    if (!stopping.signal.aborted) await connector.start()
  }
  return {
    connector,
    swarm,
    counts,
    started: start().catch((error: unknown) => {
      logger.error({ error: errorMessage(error) }, 'the IPFS node did not start, will try again')
    }),
    [Symbol.asyncDispose]: async () => {
      stopping.abort()
      unwatch()
      await swarm.stop()
      await connector.stop()
    }
  }
}

/**
 * Creates the configured connector. The imports are dynamic, so that the libraries of the other connector are not
 * loaded.
 */
async function createConnector(config: ServiceConfig, logger: Logger): Promise<IpfsConnector> {
  const section = config.ipfsConnector
  if (section.kind === 'embedded') {
    const { createEmbeddedConnector } = await import('@quorate/ipfs/embedded')
    const ports = section.listenMultiaddress
      .filter((address) => /\/tcp\/\d+$/.test(address))
      .map((address) => address.split('/')[4] ?? '0')
      .filter((port) => port !== '0')
    const advertised = (config.advertised?.hosts ?? []).flatMap((host) => ports.map((port) => tcpAddress(host, port)))
    const { sslCertFile: certFile, sslKeyFile: keyFile } = section
    return createEmbeddedConnector({
      folder: folderLayout(config.folder).ipfs,
      reserveFolder: `${folderLayout(config.folder).ipfs}-reserve`,
      network: section.network,
      listenMultiaddrs: section.listenMultiaddress,
      announceMultiaddrs: [...section.announceMultiaddress, ...advertised],
      certificate: certFile === undefined || keyFile === undefined ? undefined : { certFile, keyFile },
      bootstrapMultiaddrs: section.bootstrapMultiaddress,
      routers: section.routers,
      allowedNetworks: section.allowedNetworks,
      announce: section.announce,
      storageMaxBytes: section.storageMaxBytes,
      disks: section.disks,
      copyBytesPerSecond: section.copyBytesPerSecond,
      sendLimit: sendLimit.memory,
      scrubIntervalMs: section.scrubIntervalMs,
      awaitsDenyList: true,
      limits: section,
      logger
    })
  }
  const { createKuboConnector } = await import('@quorate/ipfs/kubo')
  return createKuboConnector({ ...section, logger, hasPassed: (timeMs) => clusterClock.hasPassed(timeMs) })
}

/** An IPFS node together with the resolver for `/ipns/` names. */
export type ResolvingIpfsNode = IpfsNode & {
  readonly names: NameResolver
  /** A wrapper around `connector` that refuses denied blocks. Requests from callers of the APIs use it. */
  readonly refusing: IpfsConnector
}
