/**
 * Saves and restores the services and checks that callers have registered on this node, for backups. They are saved in
 * Consul's JSON format, so that a restore can parse them like any other registration.
 */

import { errorMessage } from '@quorate/base'
import { type CheckDefinition, type Probe, readCheck, readService, type ServiceDefinition } from '@quorate/config'
import type { SavedServices } from '@quorate/ports'
import type { ServiceRegistry } from './registry.ts'

export function savedServicesOf(
  registry: Pick<ServiceRegistry, 'registered' | 'current' | 'register' | 'registerCheck'>
): SavedServices {
  return {
    save() {
      const { services, checks } = registry.registered()
      return {
        services: services.map(writeService),
        checks: checks.filter(({ probe }) => probe.type !== 'maintenance').map(writeCheck)
      }
    },
    async restore({ services, checks }) {
      const reasons: string[] = []
      const attempt = (register: () => Promise<void>) => register().catch((error) => reasons.push(errorMessage(error)))
      for (const json of services) {
        await attempt(async () => {
          const definition = readService(json)
          if (!registry.current().services.some(({ id }) => id === definition.service.id))
            await registry.register(definition)
        })
      }
      for (const json of checks) {
        await attempt(async () => {
          const definition = readCheck(json)
          if (!registry.current().checks.some(({ id }) => id === definition.id))
            await registry.registerCheck(definition)
        })
      }
      return reasons
    }
  }
}

/**
 * The parser of definitions ignores case and underscores in keys, so the properties of a `Service` can be saved under
 * their own names.
 */
const writeService = ({ service, checks }: ServiceDefinition) => ({ ...service, checks: checks.map(writeCheck) })

const writeCheck = (check: CheckDefinition) => ({
  id: check.id,
  name: check.name,
  service_id: check.serviceId,
  notes: check.notes,
  status: check.initialStatus,
  deregister_critical_service_after: `${check.deregisterAfterMs}ms`,
  output_max_size: check.outputMaxSize,
  success_before_passing: check.thresholds?.passing,
  failures_before_warning: check.thresholds?.warning,
  failures_before_critical: check.thresholds?.critical,
  ...writeProbe(check.probe)
})

function writeProbe(probe: Probe): object {
  if (probe.type === 'maintenance') return {}
  if (probe.type === 'ttl') return { ttl: `${probe.ttlMs}ms` }
  const times = { interval: `${probe.intervalMs}ms`, timeout: `${probe.timeoutMs}ms` }
  if (probe.type === 'tcp')
    return { tcp: `${probe.host.includes(':') ? `[${probe.host}]` : probe.host}:${probe.port}`, ...times }
  return {
    http: probe.url,
    method: probe.method,
    header: probe.headers,
    body: probe.body,
    tls_skip_verify: probe.skipVerify,
    tls_server_name: probe.serverName,
    disable_redirects: probe.disableRedirects,
    ...times
  }
}
