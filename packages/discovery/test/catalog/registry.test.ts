import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { readCheck, readService } from '../../../config/src/services/read-definition.ts'
import { temporaryFolder } from '../../../config/test/temporary-folder.ts'
import {
  createServicesInformer,
  createServicesReader
} from '../../../service/src/cluster/monitor/informers/services.ts'
import { silent, until } from '../../../service/test/cluster/consensus/fakes.ts'
import { ServiceRegistry } from '../../src/catalog/registry.ts'

async function open(context: TestContext, file: string, configured: object[] = []): Promise<ServiceRegistry> {
  const services = configured.map(readService)
  const registry = new ServiceRegistry({ configured: { services, checks: [] }, file, logger: silent })
  await registry.start()
  context.after(() => registry.stop())
  return registry
}

const names = (registry: ServiceRegistry): string[] => registry.current().services.map(({ name }) => name)

it('services of clients are there again after a restart; those of the configuration win', async (context) => {
  const file = join(await temporaryFolder(context), 'services.json')
  const first = await open(context, file)
  await Promise.all([
    first.register(readService({ name: 'web', port: 80 })),
    first.register(readService({ name: 'db', port: 1 })),
    first.registerCheck(readCheck({ name: 'disk', ttl: '60s' }))
  ])
  const again = await open(context, file, [{ name: 'db', port: 2 }])
  assert.deepEqual(
    again.current().services.map(({ name, port }) => [name, port]),
    [
      ['db', 2],
      ['web', 80]
    ]
  )
  assert.deepEqual(
    again.current().checks.map(({ id, status }) => [id, status]),
    [['disk', 'critical']]
  )
  await assert.rejects(again.deregister('nothing'), /Unknown service ID/)
})

it('a damaged file is renamed', async (context) => {
  const file = join(await temporaryFolder(context), 'services.json')
  await writeFile(file, '{"services": [')
  const registry = await open(context, file)
  await registry.register(readService({ name: 'web' }))
  assert.equal(await readFile(`${file}.damaged`, 'utf8'), '{"services": [')
})

it('more services than the other nodes accept are refused, and none is half registered', async (context) => {
  const file = join(await temporaryFolder(context), 'services.json')
  const registry = await open(context, file)
  const large = readService({ name: 'large', tags: Array.from({ length: 60 }, (_, at) => `${at}`.padEnd(250, 'x')) })
  await registry.register(large)
  await registry.register({ ...large, service: { ...large.service, id: 'second' } })
  const third = { ...large, service: { ...large.service, id: 'third' } }
  await assert.rejects(registry.register(third), /would take \d+ characters, and may have 32768/)
  assert.deepEqual(names(registry), ['large', 'large'])
})

it('the other nodes read what a node publishes, without what only its machine can reach', async (context) => {
  const registry = await open(context, join(await temporaryFolder(context), 'services.json'), [{ name: 'web' }])
  const service = { id: 'quorate-api', name: 'api', tags: [], meta: {}, address: '127.0.0.1', port: 9094 }
  registry.setOwn(() => [{ service, failure: undefined, isLocal: true }])
  assert.deepEqual(names(registry), ['web', 'api'])
  const [metric] = await createServicesInformer(registry, 1000).measure()
  let value = metric!.value
  const read = createServicesReader(() => value)
  assert.deepEqual(
    read('a')?.services.map(({ name }) => name),
    ['web']
  )
  value = '{"services": [{"id": 7}], "checks": []}'
  assert.equal(read('a'), undefined)
})

it('maintenance lasts over a restart, and ends when its service is removed', async (context) => {
  const file = join(await temporaryFolder(context), 'services.json')
  const first = await open(context, file, [{ name: 'db' }])
  await first.register(readService({ name: 'web' }))
  for (const id of ['', 'web', 'db']) await first.startMaintenance(id, `reason ${id}`)
  const again = await open(context, file)
  const checks = () => again.current().checks.map(({ id, status, notes }) => [id, status, notes])
  const node = ['_node_maintenance', 'critical', 'reason ']
  assert.deepEqual(checks(), [node, ['_service_maintenance:web', 'critical', 'reason web']])
  await again.deregister('web')
  assert.deepEqual(checks(), [node])
})

it('a file without weights and thresholds, as release 0.2.0 writes it, is read', async (context) => {
  const file = join(await temporaryFolder(context), 'services.json')
  const service = { id: 'web', name: 'web', tags: ['v1'], meta: {}, address: '', port: 80 }
  const check = { id: 'service:web', name: 'web', serviceId: 'web', notes: '' }
  const checks = [{ ...check, probe: { type: 'ttl', ttlMs: 60_000 }, initialStatus: 'passing', deregisterAfterMs: 0 }]
  await writeFile(file, JSON.stringify({ services: [{ service, checks }], checks: [] }))
  const registry = await open(context, file)
  registry.report('service:web', 'warning', 'slow')
  assert.deepEqual(registry.current().services, [service])
  assert.deepEqual(registry.current().checks, [{ ...check, status: 'warning', output: 'slow' }])
})

it('a service is removed when it was critical for its time, also between two runs of its check', async (context) => {
  const registry = await open(context, join(await temporaryFolder(context), 'services.json'))
  await registry.register(readService({ name: 'web', check: { ttl: '1h', deregister_critical_service_after: '20ms' } }))
  await until(() => names(registry).length === 0)
})

it('the other nodes get long tags, weights and metadata', async () => {
  const { service } = readService({
    name: 'web',
    tags: ['a', 'x'.repeat(3000), 'b'],
    weights: { passing: 5, warning: 0 },
    tagged_addresses: { wan: { address: '203.0.113.7', port: 80 } },
    enable_tag_override: true
  })
  const published = { services: [service], checks: [], meta: { rack: 'r7' } }
  const [metric] = await createServicesInformer({ published: () => published }, 1000).measure()
  assert.deepEqual(createServicesReader(() => metric!.value)('a'), published)
})
