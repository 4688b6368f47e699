/** Creates a peer's resolver for `/ipns/` names, and connects it to the IPFS node. Called by `agent/start-role.ts`. */

import { forwardTo } from '@quorate/base'
import { formatContentPath, parseContentPath } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import type { IpfsConnector } from '@quorate/ipfs'
import type { PeerPolicy } from '../../../cluster/access/peer-policy.ts'
import type { NameRouting } from './ipns-records.ts'
import { NameResolver, type OwnRecords } from './name-resolver.ts'

/** Returns the access to the DHT and the routers, or undefined if the IPFS node is on a private network. */
export function nameRoutingOf({ isPrivate }: PeerPolicy, connector: IpfsConnector): NameRouting | undefined {
  return isPrivate ? undefined : connector
}

export function createNames(
  config: ServiceConfig,
  policy: PeerPolicy,
  connector: IpfsConnector,
  own: OwnRecords
): NameResolver {
  return new NameResolver({
    get routing() {
      return nameRoutingOf(policy, connector)
    },
    dnsServers: config.cluster.dnsServers,
    own
  })
}

/**
 * Wraps an IPFS node so that its `resolve` accepts `/ipns/` paths. For the embedded node, `names` resolves every name.
 * For Kubo, it resolves only the cluster's own names, and Kubo resolves the rest.
 */
export function resolvingNames(connector: IpfsConnector, names: NameResolver): IpfsConnector {
  const resolve: IpfsConnector['resolve'] = async (path, options) => {
    const isResolvedHere =
      path.startsWith('/ipns/') && (connector.embedded !== undefined || names.isOwn(path.split('/')[2] ?? ''))
    if (!isResolvedHere) return await connector.resolve(path, options)
    const below = parseContentPath(path)
    // Bypass the cache, so that a pin does not get the outdated value that was cached for a gateway request.
    const { root, segments } = await names.resolve(below.root, { ...options, isFresh: true })
    const target = formatContentPath({ namespace: 'ipfs', root, segments: [...segments, ...below.segments] })
    return await connector.resolve(target, options)
  }
  return forwardTo(() => connector, { resolve })
}
