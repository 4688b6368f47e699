/** Registers the REST API and the gateway of this node as services, at the address where other machines reach them. Called by `agent/listeners/endpoints.ts`. */

import type { PeerIdString } from '@quorate/client/api'
import { listenOptions } from '@quorate/config'
import type { Agent } from '@quorate/ports'
import { isForOthers, isOnlyLocal, type NodeAddresses } from './built-in.ts'
import type { OwnService, ServiceRegistry } from './registry.ts'
import { nodeOf } from './snapshot.ts'

export interface BuiltInComponents {
  readonly registry: Pick<ServiceRegistry, 'setOwn'>
  readonly agent: Pick<Agent, 'members'>
  /** This node. */
  readonly id: PeerIdString
  /** Why the services do not work; undefined if they do. */
  readonly failure: () => string | undefined
}

/** @param listeners - the multiaddrs on which each listens, with the actual ports */
export function registerBuiltIn(
  { registry, agent, id, failure }: BuiltInComponents,
  listeners: { readonly api: readonly string[]; readonly gateway: readonly string[] }
): void {
  const [api, gateway] = [overTcp(listeners.api), overTcp(listeners.gateway)]
  // Without a gateway, the REST API can also send files.
  const services = Object.entries({ api, gateway: gateway.length > 0 ? gateway : api })
  registry.setOwn(() => {
    const member = agent.members().find((other) => other.id === id)
    const node: NodeAddresses = member === undefined ? {} : nodeOf(member)
    return services.flatMap(([name, sockets]): OwnService[] => {
      const places = sockets.map(({ host, port }) => ({ address: addressFor(host, node), port }))
      const place = places.find(({ address }) => !isOnlyLocal(address)) ?? places[0]
      if (place === undefined) return []
      const service = { id: `quorate-${name}`, name, tags: [], meta: {}, ...place }
      // The nodes of a cluster on loopback share one machine, so they reach each other's services.
      const isLocal = isOnlyLocal(place.address) && isForOthers(node)
      return [{ service, failure: failure(), isLocal }]
    })
  })
}

/** Clients of DNS and of Consul's API cannot use a Unix socket or libp2p. */
const overTcp = (addresses: readonly string[]) =>
  addresses.filter((address) => /^\/ip[46]\/[^/]+\/tcp\/\d+$/.test(address)).map(listenOptions)

/** The address of a service that listens on `host`. Empty: every address of the node. */
function addressFor(host: string, { ip4, ip6, hostname }: NodeAddresses): string {
  // A socket on `::` accepts IPv4 too, but one on 0.0.0.0 accepts no IPv6.
  if (host === '::') return ''
  if (host !== '0.0.0.0') return host
  return ip6 === undefined ? '' : (ip4 ?? hostname ?? '127.0.0.1')
}
