import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Logger } from '@quorate/base'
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
