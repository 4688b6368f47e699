import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { DefinitionError, readCheck, readService } from '../../src/services/read-definition.ts'

it('a request of the Go client and a file define the same service', () => {
  const unset = { TTL: '0s', Shell: '', Args: null, GRPCUseTLS: false }
  const request = readService({
    Name: 'web',
    Kind: '',
    Weights: { Passing: 10, Warning: 0 },
    TaggedAddresses: { wan: { Address: '203.0.113.7', Port: 80 } },
    EnableTagOverride: true,
    Meta: { empty: '' },
    Proxy: { MeshGateway: {}, Expose: { Checks: false } },
    Connect: { Native: false, SidecarService: null },
    Check: { ...unset, Interval: '0s' },
    Checks: [{ ...unset, TCP: ':80', Interval: 1e9, Timeout: '0s', SuccessBeforePassing: 2, FailuresBeforeCritical: 3 }]
  })
  const file = readService({
    name: 'web',
    weights: [{ passing: 10, warning: 0 }],
    tagged_addresses: [{ wan: [{ address: '203.0.113.7', port: 80 }] }],
    enable_tag_override: true,
    meta: [{ empty: '' }],
    check: { tcp: 'localhost:80', interval: '1s', success_before_passing: 2, failures_before_critical: 3 }
  })
  assert.deepEqual(request, file)
  const { weights, taggedAddresses, enableTagOverride, meta } = file.service
  assert.deepEqual(
    [weights, taggedAddresses, enableTagOverride, meta],
    [{ passing: 10, warning: 0 }, { wan: { address: '203.0.113.7', port: 80 } }, true, { empty: '' }]
  )
  assert.deepEqual(
    file.checks.map(({ id, thresholds }) => [id, thresholds]),
    [['service:web', { passing: 2, warning: 3, critical: 3 }]]
  )
})

it('a check may have keys of another kind of check, and times of many days', () => {
  const json = { Name: 'job', TTL: '48h', Interval: '0s', Timeout: '5s', Method: 'GET', ID: 'a', CheckID: 'b' }
  const { probe, deregisterAfterMs } = readCheck({ ...json, DeregisterCriticalServiceAfter: '720h' })
  assert.deepEqual([probe, deregisterAfterMs], [{ type: 'ttl', ttlMs: 48 * 3_600_000 }, 720 * 3_600_000])
})

for (const [keys, reason] of [
  [{ connect: { sidecar_service: {} } }, /"connect" is not supported, because Quorate has no service mesh/],
  [{ connect: [{ sidecar_service: [{}] }] }, /no service mesh/],
  [{ Kind: 'connect-proxy' }, /no service mesh/],
  [{ check: { script: 'true', interval: '1s' } }, /"script" is not supported, because checks run no commands/],
  [{ check: { grpc: 'localhost:1', interval: '1s' } }, /"grpc" is not supported.*http, tcp or ttl/],
  [{ check: { ttl: '1s', interval: '1s' } }, /ttl and interval/],
  [{ check: { ttl: 30 } }, /ttl is 30: it must be a duration/],
  [{ weights: { passing: 0, warning: 1 } }, /passing is 0: it must be a whole number from 1 to 65535/],
  [{ tagged_addresses: { wan: { address: 'a b' } } }, /address is "a b"/],
  [{ prot: 80 }, /the key "prot" is not supported/]
] as const) {
  it(`${JSON.stringify(keys)} is refused`, () => assert.throws(() => readService({ name: 'web', ...keys }), reason))
}

it('any value of a key is read, or refused with a DefinitionError', async () => {
  const serviceKey = fc.constantFrom('tags', 'meta', 'weights', 'tagged_addresses', 'connect', 'check', 'checks')
  const checkKey = fc.constantFrom('header', 'timeout', 'success_before_passing', 'ttl', 'args')
  const property = fc.property(serviceKey, checkKey, fc.jsonValue(), (outer, inner, value) => {
    for (const keys of [{ [outer]: value }, { check: { http: 'http://localhost', interval: '1s', [inner]: value } }]) {
      try {
        assert.equal(readService({ name: 'web', ...keys }).service.name, 'web')
      } catch (error) {
        assert.ok(error instanceof DefinitionError, String(error))
      }
    }
  })
  await fc.assert(property, { numRuns: 200 })
})
