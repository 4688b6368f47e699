/** Tests how a client knows the services of other nodes. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ClusterHealth } from '@quorate/ports'
import { FollowedServices } from '../../src/client-role/followed-services.ts'

const silent = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }
const reportOf = (value: string) =>
  ({ metrics: [{ peer: 'a', value }] }) as unknown as ReturnType<ClusterHealth['report']>

it('a look-up waits for a server if the services were not asked for recently', async () => {
  const services = new FollowedServices(async () => reportOf('web'), silent)
  await services.refresh()
  assert.equal(services.valueOf('a'), 'web')
  assert.equal(services.refresh(), undefined)
  await services.stop()
})

it('a look-up uses what is known if no server answers in time', async () => {
  const answer = Promise.withResolvers<void>()
  const services = new FollowedServices(() => answer.promise.then(() => reportOf('web')), silent)
  const refreshing = services.refresh()
  assert.equal(services.refresh(), refreshing)
  await refreshing
  assert.equal(services.valueOf('a'), undefined)
  assert.equal(services.refresh(), undefined)
  answer.resolve()
  await services.stop()
})
