import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { CID } from 'multiformats/cid'
import { parseCid } from '../../../src/dag/cids.ts'
import { BlockClient } from '../../../src/embedded/exchange/block-client.ts'
import { Exchange } from '../../../src/embedded/exchange/exchange.ts'
import { randomBlock } from '../../blocks.ts'

/** Returns a function that fetches the blocks of one pin from a source that answers with `get`. */
function wantFrom(t: TestContext, get: unknown) {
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
  return (pin: readonly { cid: string }[]) => {
    const { signal } = new AbortController()
    return Promise.all(pin.map(({ cid }) => exchange.want(parseCid(cid), signal, () => undefined)))
  }
}

it('lets pins take turns at a source, and keeps the order of each', async (t) => {
  const pins = [300, 300, 1].map((length) => Array.from({ length }, () => randomBlock()))
  const blocks = new Map(pins.flat().map(({ cid, bytes }) => [cid, bytes]))
  const asked: string[] = []
  async function* get(_source: string, cids: CID[]) {
    asked.push(...cids.map(String))
    yield cids.map((cid) => ({ cid, bytes: blocks.get(String(cid)) }))
  }
  await Promise.all(pins.map(wantFrom(t, get)))
  const inTurns = pins[0]!.flatMap((_, at) => pins.flatMap((pin) => pin[at]?.cid ?? []))
  assert.deepEqual(asked, inTurns)
})

it('gives a new pin the next turn, also if the requests of a large one name more blocks than their answers hold', async (t) => {
  const [tiny, large] = [200, 300].map((length) => Array.from({ length }, () => randomBlock(10)))
  const small = randomBlock(10)
  const blocks = new Map([...tiny!, ...large!, small].map(({ cid, bytes }) => [cid, bytes]))
  const sent: string[] = []
  const isBusy = Promise.withResolvers<void>()
  let isLimited = false
  async function* get(_source: string, cids: CID[]) {
    if (isLimited) isBusy.resolve()
    await setImmediate()
    const fitting = isLimited ? cids.slice(0, 2) : cids
    sent.push(...fitting.map(String))
    yield fitting.map((cid) => ({ cid, bytes: blocks.get(String(cid)) }))
  }
  const want = wantFrom(t, get)
  // After these, the client expects tiny blocks, and names many in each request.
  await want(tiny!)
  isLimited = true
  await Promise.all([want(large!), isBusy.promise.then(() => want([small]))])
  const before = sent.indexOf(small.cid) - tiny!.length
  assert.ok(before >= 0 && before < 20, `${before} blocks were sent before the small pin`)
})
