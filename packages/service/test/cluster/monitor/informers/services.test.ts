import assert from 'node:assert/strict'
import { it } from 'node:test'
import { MAX_PUBLISHED_TEXT } from '@quorate/config'
import { createServicesInformer, createServicesReader } from '../../../../src/cluster/monitor/informers/services.ts'

const LONG = 'x'.repeat(MAX_PUBLISHED_TEXT + 1)
const service = { id: 'web', name: 'web', tags: ['first', LONG, 'last'], meta: {}, address: '', port: 80 }
const tagsIn = (value: string | undefined) => createServicesReader(() => value)('peer')?.services[0]?.tags

it('publishes a long tag in its place among the others', async (t) => {
  const informer = createServicesInformer({ published: () => ({ services: [service], checks: [] }) }, 1000)
  const [metric] = await informer.measure({ signal: t.signal })
  assert.deepEqual(tagsIn(metric?.value), service.tags)
})
