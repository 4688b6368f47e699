/**
 * How the catalog shows the services that a peer is itself: its REST API and its gateway.
 *
 * Peers publish them as `api` and `gateway`, because peers of every release look them up by these names. Programs such as Traefik publish whatever a
 * catalog lists, and the REST API may have no password. Therefore listings use other names, and leave out what only one machine can reach.
 */

import { isLinkLocalIp, isLoopbackIp } from '@quorate/base'
import type { NodeServices, Service } from '@quorate/config'

/** By default Traefik routes to every service without this tag. */
const TAGS = ['traefik.enable=false']

export type NodeAddresses = { readonly [Key in 'ip4' | 'ip6' | 'hostname']?: string | undefined }

export const isBuiltIn = ({ id, name }: Service): boolean =>
  (name === 'api' || name === 'gateway') && id === `quorate-${name}`

export const isOnlyLocal = (host: string): boolean => isLoopbackIp(host) || isLinkLocalIp(host) || host === 'localhost'

/** Whether a node has an address that other machines can use. */
export const isForOthers = ({ ip4, ip6, hostname }: NodeAddresses): boolean =>
  [ip4, ip6, hostname].some((host) => host !== undefined && !isOnlyLocal(host))

/** A node with its services and checks as listings show them. */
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

/** A node as it is told to other machines. A cluster on loopback has no other machines, so it keeps all. */
export const withoutLocal = <Node extends NodeServices & NodeAddresses>(node: Node): Node =>
  isForOthers(node) ? without(node, ({ address }) => isOnlyLocal(address)) : node

/** Removes built-in services, and their checks. */
function without<Node extends NodeServices>(node: Node, isHidden: (service: Service) => boolean): Node {
  const hidden = node.services.filter((service) => isBuiltIn(service) && isHidden(service))
  if (hidden.length === 0) return node
  return {
    ...node,
    services: node.services.filter((service) => !hidden.includes(service)),
    checks: node.checks.filter(({ serviceId }) => !hidden.some(({ id }) => id === serviceId))
  }
}
