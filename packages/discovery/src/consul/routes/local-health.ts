/**
 * The routes below `/v1/agent/health/service/`. They report the health of this node's services in the HTTP status code,
 * for load balancers. They work without a leader.
 */

import type { Check, Service } from '@quorate/config'
import { listed } from '../../catalog/built-in.ts'
import { isMaintenance } from '../../catalog/maintenance.ts'
import { worstStatus } from '../../catalog/snapshot.ts'
import { badRequest, type ConsulContext } from '../catalog-reads.ts'
import type { ConsulCall, ConsulRoutes } from '../context.ts'
import { checkJson, serviceJson } from '../json.ts'

const statusCodes = { passing: 200, warning: 429, critical: 503, maintenance: 503 } as const

type Status = keyof typeof statusCodes

const statusOf = (checks: readonly Check[]): Status =>
  checks.some(isMaintenance) ? 'maintenance' : worstStatus(checks)

export function localHealthRoutes({ catalog, registry }: ConsulContext): ConsulRoutes {
  /**
   * Finds the matching services of this node, and their overall status. It tries the names in listings first. If
   * nothing matches, it tries the services as published, where the built-in services are called `api` and `gateway`.
   */
  function find(matches: (service: Service) => boolean) {
    const all = { name: '', ...catalog.read().self, ...registry.current() }
    const node = listed(all).services.some(matches) ? listed(all) : all
    const services = node.services.filter(matches)
    const checksOf = ({ id }: Service) => node.checks.filter(({ serviceId }) => serviceId === '' || serviceId === id)
    const instances = services.map((service) => ({
      AggregatedStatus: statusOf(checksOf(service)),
      Service: serviceJson(service),
      Checks: checksOf(service).map((check) => checkJson(node, check, undefined))
    }))
    return { instances, status: services.length === 0 ? undefined : statusOf(services.flatMap(checksOf)) }
  }
  return {
    'GET /v1/agent/health/service/id/*': async (call) => {
      const id = call.params['*'] ?? ''
      if (id === '') throw badRequest('Missing serviceID')
      const { instances, status } = find((service) => service.id === id)
      const json = instances[0] ?? { AggregatedStatus: 'critical', Service: null, Checks: null }
      return answer(call, status, json, `ServiceId ${id} not found`)
    },
    'GET /v1/agent/health/service/name/*': async (call) => {
      const name = call.params['*'] ?? ''
      if (name === '') throw badRequest('Missing service Name')
      const { instances, status } = find((service) => service.name === name)
      return answer(call, status, instances, `ServiceName ${name} Not Found`)
    }
  }
}

function answer(call: ConsulCall, status: Status | undefined, json: object, notFound: string): object {
  call.setStatus(status === undefined ? 404 : statusCodes[status])
  if (call.query.get('format') !== 'text' && !call.accept.startsWith('text/plain')) return json
  call.setHeader('Content-Type', 'text/plain; charset=utf-8')
  return Buffer.from(status ?? notFound)
}
