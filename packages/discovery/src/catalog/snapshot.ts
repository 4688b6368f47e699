/**
 * Builds a snapshot of the catalog from the members of the cluster. A snapshot lists the nodes at one moment, with
 * their services and checks.
 */

import { isIP, isIPv4, isIPv6 } from 'node:net'
import type { GroupMember, PeerIdString } from '@quorate/client/api'
import { type Check, type CheckStatus, checkStatuses, type NodeServices, type Service } from '@quorate/config'
import { isBuiltIn, isOnlyLocal, listed, type NodeAddresses, withoutLocal } from './built-in.ts'

/** What the catalog needs to know about a member. */
type Member = Pick<GroupMember, 'id' | 'name' | 'datacenter' | 'role' | 'status' | 'tags' | 'addresses'>

/** A member as the catalog shows it, with its services and checks, and with at most one IPv4 and one IPv6 address. */
export interface CatalogNode extends Omit<Member, 'addresses'>, NodeAddresses, NodeServices {
  /** True if the node's preferred address is `ip6`. */
  readonly prefersIp6?: boolean
  /** The node's port in the cluster network, or 0 while its address is unknown. */
  readonly port: number
}

export interface ServiceInstance {
  readonly node: CatalogNode
  readonly service: Service
  /** The checks of the service itself, and the checks of the node on which it runs. */
  readonly checks: readonly Check[]
  /** The worst status among `checks`. */
  readonly status: CheckStatus
}

export interface CatalogSnapshot {
  readonly self: CatalogNode | undefined
  /**
   * All nodes, sorted by name, including nodes that have left. Their services are exactly as published, so pass a node
   * through `listed` before showing its services in a listing.
   */
  readonly nodes: readonly CatalogNode[]
  /** The nodes, indexed by their name in lower case. */
  readonly named: ReadonlyMap<string, CatalogNode>
  /**
   * The instances of each service, indexed by the service's name in lower case. Services on nodes that have left are
   * omitted.
   */
  readonly services: ReadonlyMap<string, readonly ServiceInstance[]>
}

/**
 * Builds a snapshot with its indexes.
 *
 * @param nodes - must be sorted by name
 * @param self - the peer ID of this node
 */
export const snapshotOf = (nodes: readonly CatalogNode[], self: PeerIdString): CatalogSnapshot => ({
  self: nodes.find(({ id }) => id === self),
  nodes,
  // If several nodes have the same name, a live node wins over a failed node, and a failed node over a node that has
  // left.
  named: new Map(nodes.toSorted(leftFirst).map((node) => [node.name.toLowerCase(), node])),
  services: instancesOf(nodes)
})

/**
 * Returns the catalog as it is shown to other datacenters. A node that sets `cluster.wan.advertise` appears with that
 * address instead of its internal address.
 */
export function seenFromOutside(catalog: CatalogSnapshot): CatalogSnapshot {
  const nodes = catalog.nodes.map((inside) => {
    const node = withoutLocal(inside)
    const host = node.tags.wan_address
    if (host === undefined) return node
    const family = isIP(host)
    return {
      ...node,
      services: node.services.map((service) =>
        isBuiltIn(service) && service.address === node.ip4 && family !== 6
          ? { ...service, address: '' }
          : atWanAddress(service)
      ),
      ip4: family === 4 ? host : undefined,
      ip6: family === 6 ? host : undefined,
      hostname: family === 0 ? host : undefined
    }
  })
  return snapshotOf(nodes, catalog.self?.id ?? '')
}

function atWanAddress(service: Service): Service {
  const { address = '', port = 0 } = service.taggedAddresses?.wan ?? {}
  return { ...service, address: address || service.address, port: port || service.port }
}

const rank = { left: 0, failed: 1, alive: 2 } as const
const leftFirst = (a: CatalogNode, b: CatalogNode): number => rank[a.status] - rank[b.status]

/** The metadata of a node as DNS and Consul's API show it: its peer ID, its tags, and `cluster.node_meta`. */
export const nodeMeta = ({ id, tags, meta }: CatalogNode): Readonly<Record<string, string>> =>
  Object.assign({ peer_id: id, ...tags, ...meta }, { peer_id: id })

function instancesOf(nodes: readonly CatalogNode[]): ReadonlyMap<string, readonly ServiceInstance[]> {
  const services = new Map<string, ServiceInstance[]>()
  const builtIn = new Map<string, ServiceInstance[]>()
  for (const node of nodes) {
    if (node.status === 'left') continue
    const shown = listed(node)
    for (const service of shown.services) addInstance(services, shown, service)
    for (const service of node.services) if (isBuiltIn(service)) addInstance(builtIn, node, service)
  }
  // The names `api` and `gateway` resolve to the built-in services of the peers, unless a user has registered a service
  // with the same name.
  return new Map([...builtIn, ...services])
}

function addInstance(services: Map<string, ServiceInstance[]>, node: CatalogNode, service: Service): void {
  const key = service.name.toLowerCase()
  const checks = node.checks.filter(({ serviceId }) => serviceId === '' || serviceId === service.id)
  const instance = { node, service, checks, status: worstStatus(checks) }
  services.getOrInsertComputed(key, () => []).push(instance)
}

export const worstStatus = (checks: readonly Check[]): CheckStatus =>
  checkStatuses.findLast((status) => checks.some((check) => check.status === status)) ?? 'passing'

/** Builds the catalog entry of a member from what gossip knows about it and from the services that it has published. */
export function nodeOf(member: Member, on: NodeServices = { services: [], checks: [] }): CatalogNode {
  const { id, name, datacenter, role, status, tags } = member
  const all = member.addresses.map(hostAndPort)
  const forOthers = all.filter(({ host }) => !isOnlyLocal(host))
  // A member lists its preferred address first.
  const addresses = forOthers.length > 0 ? forOthers : all
  const hosts = addresses.map(({ host }) => host)
  const port = addresses[0]?.port ?? 0
  return {
    id,
    name,
    datacenter,
    role,
    status,
    tags,
    ...(on.meta !== undefined && { meta: on.meta }),
    ip4: hosts.find(isIPv4),
    ip6: hosts.find(isIPv6),
    ...(isIPv6(hosts[0] ?? '') && { prefersIp6: true }),
    hostname: hosts.find((host) => !isIPv4(host) && !isIPv6(host)),
    port,
    services: [...(role === 'server' ? [{ ...SERVER, port }] : []), ...on.services],
    checks: [status === 'alive' ? ALIVE : DEAD, ...on.checks]
  }
}

/** Every server appears as an instance of the service `consul`, as in Consul. */
const SERVER: Service = { id: 'consul', name: 'consul', tags: [], meta: {}, address: '', port: 0 }

/** The check that reports whether gossip sees a node as alive. Every node has it, under the same name as in Consul. */
const ALIVE: Check = {
  id: 'serfHealth',
  name: 'Serf Health Status',
  status: 'passing',
  notes: '',
  output: 'Agent alive and reachable',
  serviceId: ''
}
const DEAD: Check = { ...ALIVE, status: 'critical', output: 'Agent not live or unreachable' }

/** Extracts the host and the port from a multiaddress such as `/ip4/10.0.0.1/tcp/9096`. */
function hostAndPort(address: string): { readonly host: string; readonly port: number } {
  const [, , host = '', , port] = address.split('/')
  return { host, port: Number(port) || 0 }
}
