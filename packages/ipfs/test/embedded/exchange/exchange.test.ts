import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { parseCid } from '../../../src/dag/cids.ts'
import { decodeGet, encodeCids, MAX_WANTED, withTerms } from '../../../src/embedded/exchange/block-frames.ts'
import { Exchange } from '../../../src/embedded/exchange/exchange.ts'
import { randomBlock } from '../../blocks.ts'

const cids = Array.from({ length: MAX_WANTED }, () => parseCid(randomBlock(10).cid))
const cid = cids[0]!
const lengthOf = ({ length }: Uint8Array) => length
/** Its sources have no block. */
const exchangeOf = () => new Exchange({ askSources: async () => {}, onMissed() {}, onStored() {} })

it('gives a block to all that wait, although one of them stores it and another fails', async () => {
  const [exchange, { signal }] = [exchangeOf(), new AbortController()]
  const store = (bytes: Uint8Array) => exchange.stored(cid, () => bytes)
  const waits = [store, () => assert.fail('full'), lengthOf].map((take) => exchange.want<unknown>(cid, signal, take))
  exchange.received(cid, new Uint8Array(3))
  const outcomes = (await Promise.allSettled(waits)).map((one) => ('value' in one ? one.value : one.reason.message))
  assert.deepEqual(outcomes, [undefined, 'full', 3])
  assert.deepEqual([exchange.wanted(), getEventListeners(signal, 'abort')], [[], []])
})

it('ends only the waits of the signal that aborts, and their requests to strangers', async () => {
  const [exchange, leaving, staying] = [exchangeOf(), new AbortController(), new AbortController()]
  const asked: AbortSignal[] = []
  const strangers = (_cid: unknown, signal: AbortSignal) => void asked.push(signal)
  const left = Promise.allSettled(cids.map((one) => exchange.want(one, leaving.signal, lengthOf, strangers)))
  const stays = exchange.want(cid, staying.signal, lengthOf, strangers)
  await nextTurn()
  assert.equal(getEventListeners(leaving.signal, 'abort').length, 1)
  leaving.abort('gone')
  assert.ok((await left).every((one) => 'reason' in one && one.reason === 'gone'))
  assert.deepEqual([exchange.wanted(), asked.length], [[cid], cids.length + 1])
  assert.equal(asked.filter(({ aborted }) => !aborted).length, 1)
  exchange.stop()
  await assert.rejects(stays, /is stopping/)
  assert.ok(asked.every(({ aborted }) => aborted))
})

it('fails a request that may ask nobody else, while another one for the block goes on', async () => {
  const [exchange, { signal }] = [exchangeOf(), new AbortController()]
  const [once, patient] = [exchange.want(cid, signal, lengthOf, 'nobody'), exchange.want(cid, signal, lengthOf)]
  await assert.rejects(once, /no source has sent/)
  exchange.received(cid, new Uint8Array(3))
  assert.equal(await patient, 3)
})

it('reads the terms of a request, and refuses a request without them', async () => {
  const property = fc.property(fc.nat(), fc.boolean(), fc.nat(MAX_WANTED), (limitBytes, withBelow, count) => {
    const some = cids.slice(0, count)
    const read = (list: typeof cids) => ({
      ...decodeGet(encodeCids(list)),
      cids: decodeGet(encodeCids(list)).cids.join()
    })
    assert.deepEqual(read(withTerms({ limitBytes, withBelow }, some)), { cids: some.join(), limitBytes, withBelow })
  })
  assert.throws(() => decodeGet(encodeCids([cid])), { code: 'bad-request' })
  assert.deepEqual(decodeGet(encodeCids([])).cids, [])
  await fc.assert(property, { numRuns: 30, seed: 114 })
})

it('reads or refuses a request whose terms are damaged', async () => {
  const intact = encodeCids(withTerms({ limitBytes: 1000, withBelow: false }, [cid]))
  const property = fc.property(fc.nat(12), fc.nat(255), fc.nat(intact.length), (at, byte, length) => {
    try {
      assert.ok(decodeGet(intact.with(at, byte).subarray(0, length)).limitBytes >= 0)
    } catch (error) {
      assert.equal((error as { code?: string }).code, 'bad-request')
    }
  })
  await fc.assert(property, { numRuns: 500, seed: 114 })
})
