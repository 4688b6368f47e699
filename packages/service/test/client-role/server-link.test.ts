import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Logger } from '@quorate/base'
import { errorResponse } from '@quorate/http'
import { RpcRemoteError } from '@quorate/wire'
import { ServerLink } from '../../src/client-role/server-link.ts'
import { FakeRpc, silent } from '../cluster/consensus/fakes.ts'

it('the log names a server that does not answer once, and again when it fails after an answer', async () => {
  const logged: unknown[] = []
  const logger: Logger = { ...silent, info: (about: unknown) => logged.push((about as { server: string }).server) }
  const link = new ServerLink({ rpc: new FakeRpc().asPeerRpc, servers: () => ['a', 'b'], logger, random: () => 0 })
  const fail = (): void => link.leave(link.server()!, new Error('no answer'))
  for (let attempt = 0; attempt < 10; attempt++) fail()
  assert.deepEqual(logged, ['a', 'b'])
  const answering = await link.ask('ask', {}, async (server) => server)
  fail()
  assert.deepEqual(logged, ['a', 'b', answering])
})

it('asks the next server if one has closed its database, but not after another error', async () => {
  const link = new ServerLink({
    rpc: new FakeRpc().asPeerRpc,
    servers: () => ['a', 'b'],
    logger: silent,
    random: () => 0
  })
  const askWith = (code: string) =>
    link.ask('ask', {}, async (server) =>
      server === 'b' ? server : Promise.reject(new RpcRemoteError('a', 'Error', code, code))
    )
  for (const part of ['DATABASE', 'ITERATOR', 'SNAPSHOT']) assert.equal(await askWith(`LEVEL_${part}_NOT_OPEN`), 'b')
  await assert.rejects(askWith('pin-not-found'), { code: 'pin-not-found' })
})

it('knows that a feature is off by the name of the error', async () => {
  const link = new ServerLink({ rpc: new FakeRpc().asPeerRpc, servers: () => ['a'], logger: silent, random: () => 0 })
  const headersFor = (name: string, message: string) =>
    link
      .ask('ask', { findMs: 0 }, () => Promise.reject(new RpcRemoteError('a', name, 'not-ready', message)))
      .catch((error: unknown) => errorResponse(error).headers)
      .then((headers) => [headers['X-Quorate-Error'], headers['X-Quorate-Reason']])
  assert.deepEqual(await headersFor('FeatureOffError', 'other words'), ['not-ready', 'feature-off'])
  assert.deepEqual(await headersFor('ApiError', 'there is no leader'), ['consensus-unavailable', undefined])
})
