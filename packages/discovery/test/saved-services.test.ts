import assert from 'node:assert/strict'
import { it } from 'node:test'
import { readCheck, readService } from '../../config/src/services/read-definition.ts'
import type { CheckDefinition, ServiceDefinition } from '../../config/src/services/types.ts'
import { savedServicesOf } from '../src/catalog/saved-services.ts'

function savedOf(services: ServiceDefinition[], checks: CheckDefinition[]) {
  return savedServicesOf({
    registered: () => ({ services, checks }),
    current: () => ({ services: services.map(({ service }) => service), checks: [] }),
    register: async (definition) => void services.push(definition),
    registerCheck: async (definition) => void checks.push(definition)
  })
}

it('restores every key of saved services and checks, and replaces none that exists', async () => {
  const http = {
    http: 'https://127.0.0.1/health',
    method: 'POST',
    header: { Accept: ['text/plain'] },
    body: 'x',
    tls_skip_verify: true,
    tls_server_name: 'web',
    disable_redirects: true,
    interval: '10s',
    timeout: '1500ms',
    status: 'passing',
    notes: 'note',
    deregister_critical_service_after: '1h',
    output_max_size: 10,
    success_before_passing: 2,
    failures_before_warning: 2,
    failures_before_critical: 3
  }
  const web = readService({
    name: 'web',
    id: 'web-1',
    tags: ['a'],
    meta: { b: 'c' },
    address: '127.0.0.1',
    port: 80,
    weights: { passing: 3, warning: 0 },
    tagged_addresses: { wan: { address: '127.0.0.2', port: 81 } },
    enable_tag_override: true,
    checks: [http, { tcp: '[::1]:80', interval: '1s' }]
  })
  const check = readCheck({ name: 'alive', ttl: '30s' })
  const saved = JSON.parse(JSON.stringify(savedOf([web, readService({ name: 'db', port: 1 })], [check]).save()))
  const db = readService({ name: 'db', port: 2 })
  const services = [db]
  const checks: CheckDefinition[] = []
  const reasons = await savedOf(services, checks).restore({ ...saved, services: [{ port: 1 }, ...saved.services] })
  assert.deepEqual(reasons, ['service: the key name is missing'])
  assert.deepEqual([services, checks], [[db, web], [check]])
})
