import assert from 'node:assert/strict'
import { it } from 'node:test'
import { MetricsExchange } from '../../../src/cluster/monitor/exchange.ts'
import { measured } from '../../../src/cluster/monitor/informers/measured.ts'
import { silent } from '../consensus/fakes.ts'

it('a server gets the metrics of members that have not noticed its restart', async (t) => {
  const handlers = new Map<string, (request: unknown, caller: { peer: string }) => Promise<unknown>>()
  async function start(id: string) {
    const known = new Set<string>()
    const rpc = {
      handle: (_method: unknown, handler: never) => handlers.set(id, handler),
      call: (to: string, _method: unknown, request: unknown) => handlers.get(to)!(request, { peer: id })
    }
    const exchange = new MetricsExchange(
      {
        rpc: rpc as never,
        informers: [{ name: 'ping', ttlMs: 2 ** 30, measure: async () => [measured('ping', '')] }],
        logger: silent,
        servers: () => ['a', 'b'],
        connected: () => new Set(handlers.keys()),
        put: (peer) => known.add(peer).has(peer)
      },
      id
    )
    t.after(() => exchange.stop())
    await exchange.start()
    await exchange.introduce(t.signal)
    return { exchange, known }
  }
  const first = await start('a')
  for (const id of ['b', 'client']) await start(id)
  await first.exchange.stop()
  assert.deepEqual((await start('a')).known, new Set(['a', 'b', 'client']))
})
