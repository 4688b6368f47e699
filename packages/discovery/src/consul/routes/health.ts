/** `/v1/health/…`: the checks of nodes and services. */

import { type Check, checkStatuses } from '@quorate/config'
import type { CatalogNode } from '../../catalog/snapshot.ts'
import { badRequest, type ConsulContext } from '../catalog-reads.ts'
import type { ConsulRoutes } from '../context.ts'
import { checkJson, nodeJson, serviceJson } from '../json.ts'
import { findNode, nodeMetaFilter, present } from './catalog.ts'

export function healthRoutes({ reads, revisions }: ConsulContext): ConsulRoutes {
  const json = (node: CatalogNode, checks: readonly Check[]) =>
    checks.map((check) => checkJson(node, check, revisions.of(node.id)))
  return {
    'GET /v1/health/node/:node': (call) =>
      reads.read(call, (catalog) => {
        const node = findNode(catalog, call.params.node)
        return node === undefined ? [] : json(node, node.checks)
      }),
    'GET /v1/health/checks/:service': (call) => {
      const matches = nodeMetaFilter(call.query)
      return reads.read(call, (catalog) =>
        (catalog.services.get(call.params.service?.toLowerCase() ?? '') ?? [])
          .filter(({ node }) => matches(node))
          .flatMap(({ node, service, checks }) =>
            json(
              node,
              checks.filter(({ serviceId }) => serviceId === service.id)
            )
          )
      )
    },
    'GET /v1/health/service/:service': (call) => {
      const { query, params } = call
      const matches = nodeMetaFilter(query)
      const wanted = query.getAll('tag')
      const onlyPassing = query.has('passing') && !['false', '0'].includes(query.get('passing')!)
      return reads.read(call, (catalog) =>
        (catalog.services.get(params.service?.toLowerCase() ?? '') ?? [])
          .filter(({ node, service }) => matches(node) && wanted.every((tag) => service.tags.includes(tag)))
          .filter(({ status }) => !onlyPassing || status === 'passing')
          .map(({ node, service, checks }) => ({
            Node: nodeJson(node, revisions),
            Service: serviceJson(service),
            Checks: json(node, checks)
          }))
      )
    },
    'GET /v1/health/state/:state': (call) => {
      const { state = '' } = call.params
      if (state !== 'any' && !checkStatuses.some((status) => status === state))
        throw badRequest(`state ${JSON.stringify(state.slice(0, 80))} is none of any, ${checkStatuses.join(', ')}`)
      const matches = nodeMetaFilter(call.query)
      return reads.read(call, (catalog) =>
        present(catalog)
          .filter(matches)
          .flatMap((node) =>
            json(
              node,
              node.checks.filter(({ status }) => state === 'any' || status === state)
            )
          )
      )
    }
  }
}
