/** `/v1/agent/service…` and `/v1/agent/check…`: the services and checks of this node. */

import { ApiError } from '@quorate/client/api'
import { listed } from '../../../catalog/built-in.ts'
import { DefinitionError, isStatus, readCheck, readService } from '../../../catalog/read-definition.ts'
import { RegistryError } from '../../../catalog/registry.ts'
import type { CheckStatus, Service } from '../../../catalog/types.ts'
import type { ConsulContext } from '../catalog-reads.ts'
import { badRequest } from '../catalog-reads.ts'
import type { ConsulCall, ConsulRoute, ConsulRoutes } from '../context.ts'
import { checkJson, serviceJson } from '../json.ts'

export function registrationRoutes({ catalog, registry }: ConsulContext): ConsulRoutes {
  const json = (service: Service) => ({ ...serviceJson(service), Datacenter: catalog.read().self?.datacenter ?? '' })
  const own = () => listed({ ...catalog.read().self, ...registry.current() })
  const report =
    (status: CheckStatus): ConsulRoute =>
    async ({ params, query }) =>
      registry.report(params.id ?? '', status, query.get('note') ?? '')
  const routes: ConsulRoutes = {
    'GET /v1/agent/services': async () =>
      Object.fromEntries(own().services.map((service) => [service.id, json(service)])),
    'GET /v1/agent/service/:id': async ({ params }) => {
      const service = [...own().services, ...registry.current().services].find(({ id }) => id === params.id)
      if (service === undefined) throw new RegistryError('unknown', `unknown service ID: ${params.id}`)
      return json(service)
    },
    'GET /v1/agent/checks': async () => {
      const { self } = catalog.read()
      if (self === undefined) return {}
      const node = listed({ ...self, ...registry.current() })
      return Object.fromEntries(node.checks.map((check) => [check.id, checkJson(node, check, undefined)]))
    },
    'PUT /v1/agent/service/register': async (call) => await registry.register(readService(bodyOf(call))),
    'PUT /v1/agent/service/deregister/:id': async ({ params }) => await registry.deregister(params.id ?? ''),
    'PUT /v1/agent/check/register': async (call) => await registry.registerCheck(readCheck(bodyOf(call))),
    'PUT /v1/agent/check/deregister/:id': async ({ params }) => await registry.deregisterCheck(params.id ?? ''),
    'PUT /v1/agent/check/pass/:id': report('passing'),
    'PUT /v1/agent/check/warn/:id': report('warning'),
    'PUT /v1/agent/check/fail/:id': report('critical'),
    'PUT /v1/agent/check/update/:id': async (call) => {
      const { Status: status, Output: output = '' } = bodyOf(call) as { Status?: unknown; Output?: unknown }
      if (typeof status !== 'string' || !isStatus(status)) throw badRequest('Invalid check status')
      registry.report(call.params.id ?? '', status, String(output))
    }
  }
  return Object.fromEntries(
    Object.entries(routes).map(([key, route]) => [key, (call: ConsulCall) => route(call).catch(refuse)])
  )
}

function bodyOf({ body }: ConsulCall): object {
  try {
    const value: unknown = JSON.parse(body)
    if (typeof value === 'object' && value !== null) return value
  } catch {
    // Answered below.
  }
  throw badRequest('Request decode failed: the body must be a JSON object')
}

function refuse(error: unknown): never {
  if (error instanceof DefinitionError) throw badRequest(error.message)
  if (error instanceof RegistryError)
    throw new ApiError(error.code === 'unknown' ? 'route-not-found' : 'bad-request', error.message)
  throw error
}
