import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { CID } from 'multiformats/cid'
import { parseCid } from '../../../src/dag/cids.ts'
import { BlockClient } from '../../../src/embedded/exchange/block-client.ts'
import { Exchange } from '../../../src/embedded/exchange/exchange.ts'
import { randomBlock } from '../../blocks.ts'

it('lets pins take turns at a source, and keeps the order of each', async (t) => {
  const pins = [300, 300, 1].map((length) => Array.from({ length }, () => randomBlock()))
  const blocks = new Map(pins.flat().map(({ cid, bytes }) => [cid, bytes]))
  const asked: string[] = []
  async function* get(_source: string, cids: CID[]) {
    asked.push(...cids.map(String))
    yield cids.map((cid) => ({ cid, bytes: blocks.get(String(cid)) }))
  }
  const exchange = new Exchange({ askSources: (...request) => client.ask(...request), onMissed() {}, onStored() {} })
  const client: BlockClient = new BlockClient({
    rpc: { roundTripMs: () => 0 },
    requests: { get },
    isWanted: () => true,
    sources: () => ['source'],
    unreached: () => [],
    onBlock: exchange.received.bind(exchange),
    room() {}
  } as never)
  t.after(() => client.stop())
  await Promise.all(
    pins.flatMap((pin) => {
      const { signal } = new AbortController()
      return pin.map(({ cid }) => exchange.want(parseCid(cid), signal, () => undefined))
    })
  )
  const inTurns = pins[0]!.flatMap((_, at) => pins.flatMap((pin) => pin[at]?.cid ?? []))
  assert.deepEqual(asked, inTurns)
})
