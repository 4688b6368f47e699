/** Gives a node its resolver of `/ipns/` names. Called by `start-role.ts`. */

import { formatContentPath, parseContentPath } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { ServiceConfig } from '../../config/schema.ts'
import { NameResolver } from '../../names/resolve/name-resolver.ts'
import type { Names } from '../../ports.ts'

export function createNames({ cluster, ipfsConnector }: ServiceConfig, connector: IpfsConnector): NameResolver {
  const isPrivate = ipfsConnector.kind === 'embedded' && ipfsConnector.network === 'private'
  return new NameResolver({ routing: isPrivate ? undefined : connector, dnsServers: cluster.dnsServers })
}

/** Lets `resolve` of the embedded node take names. Kubo resolves them itself. */
export function resolvingNames(connector: IpfsConnector, names: Names): IpfsConnector {
  if (connector.embedded === undefined) return connector
  return {
    ...connector,
    async resolve(path, options) {
      if (!path.startsWith('/ipns/')) return await connector.resolve(path, options)
      const below = parseContentPath(path)
      // A pin must not get the version that a visitor of the gateway saw a minute ago.
      const { root, segments } = await names.resolve(below.root, { ...options, isFresh: true })
      const target = formatContentPath({ namespace: 'ipfs', root, segments: [...segments, ...below.segments] })
      return await connector.resolve(target, options)
    }
  }
}
