/** The catalog at one moment: its nodes with their services and checks, and how they are derived from the members. */

import { isIP, isIPv4, isIPv6 } from 'node:net'
import type { GroupMember, PeerIdString } from '@quorate/client/api'
import { type Check, type CheckStatus, checkStatuses, type NodeServices, type Service } from '@quorate/config'
import { isBuiltIn, isOnlyLocal, listed, withoutLocal } from './built-in.ts'

/** A member with one address of each family, and what runs on it. */
export interface CatalogNode
  extends Pick<GroupMember, 'id' | 'name' | 'datacenter' | 'role' | 'status' | 'tags'>,
    NodeServices {
  readonly ip4?: string | undefined
  readonly ip6?: string | undefined
  /** Set if `ip6` is the best address of the node. */
  readonly prefersIp6?: boolean
  /** The name of a node that announces a DNS name in place of addresses. */
  readonly hostname?: string | undefined
  /** Of the cluster network; 0 while the address is unknown. */
  readonly port: number
}

export interface ServiceInstance {
  readonly node: CatalogNode
  readonly service: Service
  /** Those of the service and of its node. */
  readonly checks: readonly Check[]
  /** The worst of the checks. */
  readonly status: CheckStatus
}

export interface CatalogSnapshot {
  readonly self: CatalogNode | undefined
  /** Sorted by name. Nodes that have left are among them. Their services are as published: pass a node through `listed` before you list these. */
  readonly nodes: readonly CatalogNode[]
  /** By their name in lower case. */
  readonly named: ReadonlyMap<string, CatalogNode>
  /** By the name of the service in lower case. Nodes that have left have none. */
  readonly services: ReadonlyMap<string, readonly ServiceInstance[]>
}

/** @param nodes - sorted by name */
export const snapshotOf = (nodes: readonly CatalogNode[], self: PeerIdString): CatalogSnapshot => ({
  self: nodes.find(({ id }) => id === self),
  nodes,
  // Of nodes with the same name, the one that is alive, or else the one that has failed.
  named: new Map(nodes.toSorted(leftFirst).map((node) => [node.name.toLowerCase(), node])),
  services: instancesOf(nodes)
})

/** The catalog as other datacenters get it: with the addresses at which they reach the nodes (`cluster.wan.advertise`). */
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
  // `api` and `gateway` are those of the peers, unless a service of a user has that name.
  return new Map([...builtIn, ...services])
}

function addInstance(services: Map<string, ServiceInstance[]>, node: CatalogNode, service: Service): void {
  const key = service.name.toLowerCase()
  const checks = node.checks.filter(({ serviceId }) => serviceId === '' || serviceId === service.id)
  const instance = { node, service, checks, status: worstStatus(checks) }
  const others = services.get(key)
  if (others === undefined) services.set(key, [instance])
  else others.push(instance)
}

export const worstStatus = (checks: readonly Check[]): CheckStatus =>
  checkStatuses.findLast((status) => checks.some((check) => check.status === status)) ?? 'passing'

export function nodeOf(member: GroupMember, on: NodeServices = { services: [], checks: [] }): CatalogNode {
  const { id, name, datacenter, role, status, tags } = member
  const all = member.addresses.map(hostAndPort)
  const forOthers = all.filter(({ host }) => !isOnlyLocal(host))
  // The best one is first.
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

/** The service that the servers are themselves, with the name that it has in Consul. */
const SERVER: Service = { id: 'consul', name: 'consul', tags: [], meta: {}, address: '', port: 0 }

/** The check that each node has, with the name that it has in Consul. */
const ALIVE: Check = {
  id: 'serfHealth',
  name: 'Serf Health Status',
  status: 'passing',
  notes: '',
  output: 'Agent alive and reachable',
  serviceId: ''
}
const DEAD: Check = { ...ALIVE, status: 'critical', output: 'Agent not live or unreachable' }

/** `/ip4/10.0.0.1/tcp/9096` and the like. */
function hostAndPort(address: string): { readonly host: string; readonly port: number } {
  const [, , host = '', , port] = address.split('/')
  return { host, port: Number(port) || 0 }
}
