/**
 * Converts nodes, services and checks to the JSON of Consul's HTTP API. Keys for features that Quorate lacks are
 * omitted, unless Consul's tools and libraries need them.
 */

import { createHash } from 'node:crypto'
import { isIP, isIPv4 } from 'node:net'
import { type Check, DEFAULT_WEIGHTS, type Service } from '@quorate/config'
import type { Revision, Revisions } from '../catalog/revisions.ts'
import { type CatalogNode, nodeMeta, type ServiceInstance } from '../catalog/snapshot.ts'

/** The version of the gossip protocol that is reported for every member. */
const PROTOCOL = 1
const memberStatus = { alive: 1, left: 3, failed: 4 } as const

/** Derives a stable UUID from the peer ID, because Consul's node IDs are UUIDs. */
export function nodeId(node: CatalogNode): string {
  const hash = createHash('sha256').update(node.id).digest()
  hash[6] = (hash[6]! & 0x0f) | 0x80
  hash[8] = (hash[8]! & 0x3f) | 0x80
  return hash.toString('hex', 0, 16).replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}

export const addressOf = ({ ip4, ip6, prefersIp6, hostname }: CatalogNode): string =>
  (prefersIp6 === true ? ip6 : undefined) ?? ip4 ?? ip6 ?? hostname ?? ''

/**
 * Returns the node's address in the cluster network as `host:port`, or an empty string while the address is unknown.
 */
export function hostAndPort(node: CatalogNode): string {
  const address = addressOf(node)
  return address === '' ? '' : `${address.includes(':') ? `[${address}]` : address}:${node.port}`
}

const indexes = ({ created, modified }: Revision) => ({ CreateIndex: created, ModifyIndex: modified })

function taggedAddresses(node: CatalogNode): Record<string, string> {
  const address = addressOf(node)
  const family = isIPv4(address) ? 'ipv4' : 'ipv6'
  return address === '' ? {} : { lan: address, [`lan_${family}`]: address, wan: address, [`wan_${family}`]: address }
}

const nodeBase = (node: CatalogNode) => ({
  ID: nodeId(node),
  Node: node.name,
  Address: addressOf(node),
  Datacenter: node.datacenter,
  TaggedAddresses: taggedAddresses(node)
})

export const nodeJson = (node: CatalogNode, revisions: Revisions) => ({
  ...nodeBase(node),
  Meta: nodeMeta(node),
  ...indexes(revisions.of(node.id))
})

export const memberJson = (node: CatalogNode) => ({
  Name: node.name,
  Addr: addressOf(node),
  Port: node.port,
  Tags: {
    ...node.tags,
    role: node.role === 'server' ? 'consul' : 'node',
    dc: node.datacenter,
    id: nodeId(node),
    peer_id: node.id
  },
  Status: memberStatus[node.status],
  ProtocolMin: PROTOCOL,
  ProtocolMax: PROTOCOL,
  ProtocolCur: PROTOCOL,
  DelegateMin: PROTOCOL,
  DelegateMax: PROTOCOL,
  DelegateCur: PROTOCOL
})

const weightsJson = ({ weights = DEFAULT_WEIGHTS }: Service) => ({ Passing: weights.passing, Warning: weights.warning })

/**
 * Returns the tagged addresses of a service. As in Consul, a service with its own IP address also gets a `lan_` and a
 * `wan_` entry for that address. Returns undefined if there are no entries, so that the key is omitted from the JSON.
 */
function serviceAddresses({ address, port, taggedAddresses }: Service) {
  const family = isIP(address)
  const own = family === 0 ? {} : { [`lan_ipv${family}`]: { address, port }, [`wan_ipv${family}`]: { address, port } }
  const all = Object.entries({ ...own, ...taggedAddresses })
  if (all.length === 0) return undefined
  return Object.fromEntries(all.map(([tag, place]) => [tag, { Address: place.address, Port: place.port }]))
}

export const serviceJson = (service: Service) => ({
  ID: service.id,
  Service: service.name,
  Tags: service.tags,
  Meta: service.meta,
  Port: service.port,
  Address: service.address,
  TaggedAddresses: serviceAddresses(service),
  Weights: weightsJson(service),
  EnableTagOverride: service.enableTagOverride === true
})

export const instanceJson = ({ node, service }: ServiceInstance, revisions: Revisions) => ({
  ...nodeBase(node),
  NodeMeta: nodeMeta(node),
  ServiceID: service.id,
  ServiceName: service.name,
  ServiceTags: service.tags,
  ServiceAddress: service.address,
  ServicePort: service.port,
  ServiceMeta: service.meta,
  ServiceTaggedAddresses: serviceAddresses(service),
  ServiceWeights: weightsJson(service),
  ServiceEnableTagOverride: service.enableTagOverride === true,
  ...indexes(revisions.of(node.id))
})

export function checkJson(node: Pick<CatalogNode, 'name' | 'services'>, check: Check, revision: Revision | undefined) {
  const service = node.services.find(({ id }) => id === check.serviceId)
  return {
    Node: node.name,
    CheckID: check.id,
    Name: check.name,
    Status: check.status,
    Notes: check.notes,
    Output: check.output,
    ServiceID: check.serviceId,
    ServiceName: service?.name ?? '',
    ServiceTags: service?.tags ?? [],
    Definition: {},
    ...(revision === undefined ? {} : indexes(revision))
  }
}
