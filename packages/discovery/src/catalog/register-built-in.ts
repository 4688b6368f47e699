/**
 * Registers the REST API and the gateway of this node as services, with the addresses at which other machines reach
 * them.
 */

import type { PeerIdString } from '@quorate/client/api'
import { listenOptions } from '@quorate/config'
import type { Agent } from '@quorate/ports'
import { isForOthers, isOnlyLocal, type NodeAddresses } from './built-in.ts'
import type { OwnService, ServiceRegistry } from './registry.ts'
import { nodeOf } from './snapshot.ts'

export interface BuiltInComponents {
  readonly registry: Pick<ServiceRegistry, 'setOwn'>
  readonly agent: Pick<Agent, 'members'>
  /** The peer ID of this node. */
  readonly id: PeerIdString
  /** Returns the reason why the built-in services do not work at the moment, or undefined if they are healthy. */
  readonly failure: () => string | undefined
}

/**
 * Tells the registry how to describe the built-in services of this node.
 *
 * @param listeners - the multiaddresses on which the REST API and the gateway listen, with the ports that were actually
 *   bound
 */
export function registerBuiltIn(
  { registry, agent, id, failure }: BuiltInComponents,
  listeners: { readonly api: readonly string[]; readonly gateway: readonly string[] }
): void {
  const [api, gateway] = [overTcp(listeners.api), overTcp(listeners.gateway)]
  // If the node has no gateway, the REST API is registered in its place, because it can also serve files.
  const services = Object.entries({ api, gateway: gateway.length > 0 ? gateway : api })
  registry.setOwn(() => {
    const member = agent.members().find((other) => other.id === id)
    const node: NodeAddresses = member === undefined ? {} : nodeOf(member)
    return services.flatMap(([name, sockets]): OwnService[] => {
      const places = sockets.map(({ host, port }) => ({ address: addressFor(host, node), port }))
      const place = places.find(({ address }) => !isOnlyLocal(address)) ?? places[0]
      if (place === undefined) return []
      const service = { id: `quorate-${name}`, name, tags: [], meta: {}, ...place }
      // If the node itself has only local addresses, the whole cluster runs on one machine. The other nodes can then
      // reach a service on loopback too.
      const isLocal = isOnlyLocal(place.address) && isForOthers(node)
      return [{ service, failure: failure(), isLocal }]
    })
  })
}

/**
 * Keeps only the TCP addresses, because programs that use DNS or Consul's API cannot connect to a Unix socket or over
 * libp2p.
 */
const overTcp = (addresses: readonly string[]) =>
  addresses.filter((address) => /^\/ip[46]\/[^/]+\/tcp\/\d+$/.test(address)).map(listenOptions)

/**
 * Returns the address to publish for a service that listens on `host`. An empty result means that the service is
 * reachable at every address of the node.
 */
function addressFor(host: string, { ip4, ip6, hostname }: NodeAddresses): string {
  // A socket on `::` also accepts IPv4 connections, but a socket on 0.0.0.0 does not accept IPv6 connections.
  if (host === '::') return ''
  if (host !== '0.0.0.0') return host
  return ip6 === undefined ? '' : (ip4 ?? hostname ?? '127.0.0.1')
}
