/**
 * Decides how the catalog shows the built-in services of a peer, which are its REST API and its gateway.
 *
 * Peers publish them under the names `api` and `gateway`, because peers of every release look them up by those names.
 * But programs such as Traefik expose every service that a catalog lists, and the REST API may have no password.
 * Listings of the catalog therefore use the names `quorate-api` and `quorate-gateway`, and omit a built-in service that
 * only its own machine can reach.
 */

import { isLinkLocalIp, isLoopbackIp } from '@quorate/base'
import type { NodeServices, Service } from '@quorate/config'

/** Added to the built-in services, because by default Traefik routes requests to every service that lacks this tag. */
const TAGS = ['traefik.enable=false']

/** The addresses of a node. `hostname` is set if it announces a DNS name instead of an IP address. */
export type NodeAddresses = { readonly [Key in 'ip4' | 'ip6' | 'hostname']?: string | undefined }

export const isBuiltIn = ({ id, name }: Service): boolean =>
  (name === 'api' || name === 'gateway') && id === `quorate-${name}`

export const isOnlyLocal = (host: string): boolean => isLoopbackIp(host) || isLinkLocalIp(host) || host === 'localhost'

/** Whether a node has an address that other machines can use. */
export const isForOthers = ({ ip4, ip6, hostname }: NodeAddresses): boolean =>
  [ip4, ip6, hostname].some((host) => host !== undefined && !isOnlyLocal(host))

/**
 * Returns a node as listings show it. Built-in services that only the node's own machine can reach are omitted. The
 * remaining built-in services are renamed, and tagged so that Traefik ignores them.
 */
export function listed<Node extends NodeServices & NodeAddresses>(node: Node): Node {
  const shown = without(node, ({ address }) => (address === '' ? !isForOthers(node) : isOnlyLocal(address)))
  const ids = new Set(shown.services.filter(isBuiltIn).map(({ id }) => id))
  if (ids.size === 0) return shown
  return {
    ...shown,
    services: shown.services.map((service) =>
      isBuiltIn(service) ? { ...service, name: service.id, tags: [...service.tags, ...TAGS] } : service
    ),
    checks: shown.checks.map((check) =>
      ids.has(check.serviceId) && check.id === `service:${check.serviceId}`
        ? { ...check, name: `Service '${check.serviceId}' check` }
        : check
    )
  }
}

/**
 * Removes the built-in services that listen only on a local address, before a node is described to other machines. A
 * node that itself has only local addresses keeps them, because its whole cluster runs on one machine.
 */
export const withoutLocal = <Node extends NodeServices & NodeAddresses>(node: Node): Node =>
  isForOthers(node) ? without(node, ({ address }) => isOnlyLocal(address)) : node

/** Removes the built-in services for which `isHidden` is true, together with their checks. */
function without<Node extends NodeServices>(node: Node, isHidden: (service: Service) => boolean): Node {
  const hidden = node.services.filter((service) => isBuiltIn(service) && isHidden(service))
  if (hidden.length === 0) return node
  return {
    ...node,
    services: node.services.filter((service) => !hidden.includes(service)),
    checks: node.checks.filter(({ serviceId }) => !hidden.some(({ id }) => id === serviceId))
  }
}
