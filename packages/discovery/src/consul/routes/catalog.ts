/**
 * The routes below `/v1/catalog/`, which list nodes and services. They include nodes that have failed, but not nodes
 * that have left.
 */

import { listed } from '../../catalog/built-in.ts'
import { SNAPSHOT_PATH } from '../../catalog/interfaces.ts'
import { type CatalogNode, type CatalogSnapshot, nodeMeta } from '../../catalog/snapshot.ts'
import { badRequest, type ConsulContext } from '../catalog-reads.ts'
import type { ConsulCall, ConsulRoutes } from '../context.ts'
import { instanceJson, nodeJson, serviceJson } from '../json.ts'

export function catalogRoutes({ agent, reads, revisions }: ConsulContext): ConsulRoutes {
  return {
    'GET /v1/catalog/datacenters': async ({ signal }) =>
      (await agent.datacenters.list({ signal })).map(({ name }) => name),
    [`GET ${SNAPSHOT_PATH}`]: (call) => reads.read(call, ({ nodes }) => nodes),
    'GET /v1/catalog/nodes': (call) => {
      const matches = nodeMetaFilter(call.query)
      return reads.read(call, (catalog) =>
        present(catalog)
          .filter(matches)
          .map((node) => nodeJson(node, revisions))
      )
    },
    'GET /v1/catalog/node/:node': (call) =>
      reads.read(call, (catalog) => {
        const node = findNode(catalog, call.params.node)
        if (node === undefined) return null
        const services = node.services.map((service) => [service.id, serviceJson(service)] as const)
        return { Node: nodeJson(node, revisions), Services: Object.fromEntries(services) }
      }),
    'GET /v1/catalog/services': (call) => {
      const matches = nodeMetaFilter(call.query)
      return reads.read(call, (catalog) => {
        const tags = new Map<string, Set<string>>()
        for (const { name, tags: own } of present(catalog)
          .filter(matches)
          .flatMap(({ services }) => services))
          tags.set(name, new Set([...(tags.get(name) ?? []), ...own]))
        return Object.fromEntries([...tags].sort().map(([name, all]) => [name, [...all].sort()]))
      })
    },
    'GET /v1/catalog/service/:service': (call) => {
      const select = instanceFilter(call, call.query.getAll('tag'))
      return reads.read(call, (catalog) => select(catalog).map((instance) => instanceJson(instance, revisions)))
    }
  }
}

/** Returns the nodes that have not left, with their services in the form that listings show. */
export const present = ({ nodes }: CatalogSnapshot): readonly CatalogNode[] =>
  nodes.filter(({ status }) => status !== 'left').map(listed)

export function findNode(catalog: CatalogSnapshot, name = ''): CatalogNode | undefined {
  return present(catalog).find((node) => node.name.toLowerCase() === name.toLowerCase())
}

/**
 * Returns a predicate for the query parameter `node-meta=key:value`. If the parameter is repeated, a node must match
 * all of its values.
 */
export function nodeMetaFilter(query: URLSearchParams): (node: CatalogNode) => boolean {
  const wanted = query.getAll('node-meta').map((text) => {
    const at = text.indexOf(':')
    if (at < 1) throw badRequest(`node-meta ${JSON.stringify(text.slice(0, 80))} must be key:value`)
    return [text.slice(0, at), text.slice(at + 1)] as const
  })
  return (node) => wanted.every(([key, value]) => nodeMeta(node)[key] === value)
}

/**
 * Returns a function that selects the instances of the service that the request's path names. An instance must have all
 * `tags`, and its node must match the `node-meta` parameters.
 */
export function instanceFilter({ params, query }: ConsulCall, tags: readonly string[] = []) {
  const matches = nodeMetaFilter(query)
  return ({ services }: CatalogSnapshot) =>
    (services.get(params.service?.toLowerCase() ?? '') ?? []).filter(
      ({ node, service }) => matches(node) && tags.every((tag) => service.tags.includes(tag))
    )
}
