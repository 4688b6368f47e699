/** Gives a node its resolver of `/ipns/` names. Called by `start-role.ts`. */

import { formatContentPath, parseContentPath } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import type { IpfsConnector } from '@quorate/ipfs'
import { forwardTo } from '@quorate/ports'
import type { NameRouting } from './ipns-records.ts'
import { NameResolver, type OwnRecords } from './name-resolver.ts'

/** Undefined on a private node. */
export function nameRoutingOf({ ipfsConnector }: ServiceConfig, connector: IpfsConnector): NameRouting | undefined {
  return ipfsConnector.kind === 'embedded' && ipfsConnector.network === 'private' ? undefined : connector
}

export function createNames(config: ServiceConfig, connector: IpfsConnector, own: OwnRecords): NameResolver {
  return new NameResolver({ routing: nameRoutingOf(config, connector), dnsServers: config.cluster.dnsServers, own })
}

/** Lets `resolve` of the embedded node take names. Kubo resolves them itself, except for those of the cluster. */
export function resolvingNames(connector: IpfsConnector, names: NameResolver): IpfsConnector {
  const resolve: IpfsConnector['resolve'] = async (path, options) => {
    const isResolvedHere =
      path.startsWith('/ipns/') && (connector.embedded !== undefined || names.isOwn(path.split('/')[2] ?? ''))
    if (!isResolvedHere) return await connector.resolve(path, options)
    const below = parseContentPath(path)
    // A pin must not get the version that a visitor of the gateway saw a minute ago.
    const { root, segments } = await names.resolve(below.root, { ...options, isFresh: true })
    const target = formatContentPath({ namespace: 'ipfs', root, segments: [...segments, ...below.segments] })
    return await connector.resolve(target, options)
  }
  return forwardTo(() => connector, { resolve })
}
