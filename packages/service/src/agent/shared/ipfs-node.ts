/** Starts the IPFS node that the configuration names: the embedded one, or the connection to a Kubo daemon. */

import { errorMessage, type Logger } from '@quorate/base'
import { type ServiceConfig, tcpAddress } from '@quorate/config'
import type { IpfsConnector } from '@quorate/ipfs'
import { forwardTo } from '@quorate/ports'
import { offeredForIpfs } from '../../cluster/network/ipfs-addresses.ts'
import { SwarmPeering } from '../../cluster/swarm/swarm-peering.ts'
import type { NameResolver } from '../../features/names/index.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { type IpfsCounts, meterConnector } from '../../node/telemetry/metrics/metered-connector.ts'

export interface IpfsNode extends AsyncDisposable {
  readonly connector: IpfsConnector
  /** Keeps it connected with the IPFS nodes of the other members. */
  readonly swarm: SwarmPeering
  /** Calls so far. */
  readonly counts: () => IpfsCounts
  /** Resolves when the node answers or fails to start. After a failure the connector tries again, and the tracker waits for it. */
  readonly started: Promise<void>
}

export async function startIpfsNode(config: ServiceConfig, logger: Logger): Promise<IpfsNode> {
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
  return {
    connector,
    swarm,
    counts,
    started: connector.start().catch((error: unknown) => {
      logger.error({ error: errorMessage(error) }, 'the IPFS node did not start, will try again')
    }),
    [Symbol.asyncDispose]: async () => {
      await swarm.stop()
      await connector.stop()
    }
  }
}

/** Loads only the libraries of the connector that is used. */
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
      scrubIntervalMs: section.scrubIntervalMs,
      awaitsDenyList: true,
      limits: section,
      logger
    })
  }
  const { createKuboConnector } = await import('@quorate/ipfs/kubo')
  return createKuboConnector({ ...section, logger })
}

export type ResolvingIpfsNode = IpfsNode & {
  readonly names: NameResolver
  /** `connector` for the callers of the APIs, which refuses denied blocks. */
  readonly refusing: IpfsConnector
}
