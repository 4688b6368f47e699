import assert from 'node:assert/strict'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { defaultDocument } from '../../src/document.ts'
import { loadConfig } from '../../src/load.ts'
import { temporaryFolder } from '../temporary-folder.ts'

it('each file of --config-dir may define services and checks; a mistake names its file', async (context) => {
  const folder = await temporaryFolder(context)
  const services = join(folder, 'services')
  await mkdir(services)
  const write = (name: string, json: object) => writeFile(join(services, name), JSON.stringify(json))
  await writeFile(join(folder, 'service.json'), JSON.stringify(defaultDocument({ kind: 'embedded' })))
  await write('db.json', { service: { name: 'db', port: 5432, check: { tcp: '127.0.0.1:5432', interval: '10s' } } })
  await write('web.json', { services: [{ name: 'web', id: 'web1' }], check: { name: 'disk', ttl: '30s' } })
  const env = { CLUSTER_SECRET: 'ab'.repeat(32) }
  const load = () => loadConfig(folder, env, { files: [services] })

  const config = await load()
  assert.deepEqual(config.warnings, [])
  assert.deepEqual(
    config.services.map(({ service, checks }) => [service.id, checks.map(({ id }) => id)]),
    [
      ['db', ['service:db']],
      ['web1', []]
    ]
  )
  assert.deepEqual(
    config.checks.map(({ id }) => id),
    ['disk']
  )

  await write('web2.json', { service: { name: 'other', id: 'web1' } })
  await assert.rejects(load(), /cannot use .*web2\.json: service "web1" is also defined in .*web\.json/)
  await write('web2.json', { service: { name: 'web2', prot: 80 } })
  await assert.rejects(load(), /web2\.json: service: the key "prot" is not supported/)
})
