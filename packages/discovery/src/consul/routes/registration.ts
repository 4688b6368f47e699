/**
 * The routes that register, list and update the services and checks of this node: `/v1/agent/service…`,
 * `/v1/agent/check…` and `/v1/agent/maintenance`.
 */

import { orUndefined } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import {
  type CheckStatus,
  DefinitionError,
  isStatus,
  MAX_PUBLISHED_TEXT,
  readCheck,
  readService,
  type Service
} from '@quorate/config'
import { listed } from '../../catalog/built-in.ts'
import { RegistryError } from '../../catalog/interfaces.ts'
import { badRequest, type ConsulContext } from '../catalog-reads.ts'
import type { ConsulCall, ConsulRoute, ConsulRoutes } from '../context.ts'
import { checkJson, serviceJson } from '../json.ts'
import { localHealthRoutes } from './local-health.ts'

export function registrationRoutes(context: ConsulContext): ConsulRoutes {
  const { catalog, registry } = context
  const json = (service: Service) => ({ ...serviceJson(service), Datacenter: catalog.read().self?.datacenter ?? '' })
  const own = () => listed({ ...catalog.read().self, ...registry.current() })
  const report =
    (status: CheckStatus): ConsulRoute =>
    async ({ params, query }) =>
      registry.report(idOf(params), status, query.get('note') ?? '')
  async function setMaintenance(serviceId: string, query: URLSearchParams): Promise<void> {
    if (!isEnabled(query.get('enable'))) return await registry.endMaintenance(serviceId)
    const reason = query.get('reason') ?? ''
    if (reason.length > MAX_PUBLISHED_TEXT)
      throw badRequest(`reason has ${reason.length} characters, and may have ${MAX_PUBLISHED_TEXT}`)
    await registry.startMaintenance(serviceId, reason)
  }
  const routes: ConsulRoutes = {
    ...localHealthRoutes(context),
    'PUT /v1/agent/maintenance': ({ query }) => setMaintenance('', query),
    'PUT /v1/agent/service/maintenance/:id': async ({ params, query }) => {
      if (idOf(params) === '') throw badRequest('Missing service ID')
      await setMaintenance(idOf(params), query)
    },
    'GET /v1/agent/services': async () =>
      Object.fromEntries(own().services.map((service) => [service.id, json(service)])),
    'GET /v1/agent/service/:id': async ({ params }) => {
      const service = [...own().services, ...registry.current().services].find(({ id }) => id === idOf(params))
      if (service === undefined) throw new RegistryError('unknown', `unknown service ID: ${idOf(params)}`)
      return json(service)
    },
    'GET /v1/agent/checks': async () => {
      const { self } = catalog.read()
      if (self === undefined) return {}
      const node = listed({ ...self, ...registry.current() })
      return Object.fromEntries(node.checks.map((check) => [check.id, checkJson(node, check, undefined)]))
    },
    'PUT /v1/agent/service/register': async (call) => await registry.register(readService(bodyOf(call))),
    'PUT /v1/agent/service/deregister/:id': async ({ params }) => await registry.deregister(idOf(params)),
    'PUT /v1/agent/check/register': async (call) => await registry.registerCheck(readCheck(bodyOf(call))),
    'PUT /v1/agent/check/deregister/:id': async ({ params }) => await registry.deregisterCheck(idOf(params)),
    'PUT /v1/agent/check/pass/:id': report('passing'),
    'PUT /v1/agent/check/warn/:id': report('warning'),
    'PUT /v1/agent/check/fail/:id': report('critical'),
    'PUT /v1/agent/check/update/:id': async (call) => {
      const { Status: status, Output: output = '' } = bodyOf(call) as { Status?: unknown; Output?: unknown }
      if (typeof status !== 'string' || !isStatus(status)) throw badRequest('Invalid check status')
      registry.report(idOf(call.params), status, String(output))
    }
  }
  // Callers do not escape slashes in an ID. Each route that ends in `:id` is therefore also registered with a wildcard,
  // which matches the rest of the path.
  return Object.fromEntries(
    Object.entries(routes).flatMap(([key, route]) =>
      [key, key.replace(/:id$/, '*')].map((path) => [path, (call: ConsulCall) => route(call).catch(refuse)])
    )
  )
}

const idOf = (params: ConsulCall['params']): string => params.id ?? params['*'] ?? ''

/** Parses the parameter `enable`. It accepts the same spellings of true and false as Go does, in any case. */
function isEnabled(text: string | null): boolean {
  if (text === null) throw badRequest('Missing value for enable')
  if (!/^(1|t|true|0|f|false)$/i.test(text))
    throw badRequest(`Invalid value for enable: ${JSON.stringify(text.slice(0, 80))}`)
  return /^[1t]/i.test(text)
}

function bodyOf({ body }: ConsulCall): object {
  const value: unknown = orUndefined(() => JSON.parse(body))
  if (typeof value === 'object' && value !== null) return value
  throw badRequest('Request decode failed: the body must be a JSON object')
}

function refuse(error: unknown): never {
  if (error instanceof DefinitionError) throw badRequest(error.message)
  if (error instanceof RegistryError)
    throw new ApiError(error.code === 'unknown' ? 'route-not-found' : 'bad-request', error.message)
  throw error
}
