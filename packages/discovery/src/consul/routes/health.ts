/** The routes below `/v1/health/`, which list the health checks of nodes and services. */

import { type Check, checkStatuses } from '@quorate/config'
import type { CatalogNode } from '../../catalog/snapshot.ts'
import { badRequest, type ConsulContext } from '../catalog-reads.ts'
import type { ConsulRoutes } from '../context.ts'
import { checkJson, nodeJson, serviceJson } from '../json.ts'
import { findNode, instanceFilter, nodeMetaFilter, present } from './catalog.ts'

export function healthRoutes({ reads, revisions }: ConsulContext): ConsulRoutes {
  const json = (node: CatalogNode, checks: readonly Check[], isShown = (_check: Check) => true) =>
    checks.filter(isShown).map((check) => checkJson(node, check, revisions.of(node.id)))
  return {
    'GET /v1/health/node/:node': (call) =>
      reads.read(call, (catalog) => {
        const node = findNode(catalog, call.params.node)
        return node === undefined ? [] : json(node, node.checks)
      }),
    'GET /v1/health/checks/:service': (call) => {
      const select = instanceFilter(call)
      return reads.read(call, (catalog) =>
        select(catalog).flatMap(({ node, service, checks }) =>
          json(node, checks, ({ serviceId }) => serviceId === service.id)
        )
      )
    },

    'GET /v1/health/service/:service': (call) => {
      const { query } = call
      const select = instanceFilter(call, query.getAll('tag'))
      const onlyPassing = query.has('passing') && !['false', '0'].includes(query.get('passing')!)
      return reads.read(call, (catalog) =>
        select(catalog)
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
          .flatMap((node) => json(node, node.checks, ({ status }) => state === 'any' || status === state))
      )
    }
  }
}
