/** Offers whose answers are wrong or late. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { PeerRpc } from '../../../src/cluster/rpc/peer-rpc.ts'
import { Offers } from '../../../src/content/upload/offers.ts'

const HOLDERS = ['holder']
const blocksOf = (cid: string, kib: number) => [{ cid, bytes: new Uint8Array(kib * 1024) }]

/** Sends the uploads `a` and `b`, with 200 KiB in all, as one group. */
async function sendGroup(rows: (signal: AbortSignal) => AsyncIterable<boolean[]>): Promise<Offers> {
  const rpc = { stream: (...args: { signal: AbortSignal }[]) => rows(args[3]!.signal), call: async () => true }
  const offers = new Offers({ rpc: rpc as unknown as PeerRpc, tracker: { offer: async () => [] } }, 'self')
  // Uploads form a group only while another one is in progress.
  using _earlier = offers.send('earlier', [], [])
  await Promise.all(['a', 'b'].map((cid) => offers.sendInGroup(cid, blocksOf(cid, 100), HOLDERS)))
  return offers
}

it('stops reading from a holder that sends rows without end, and counts only the copies that it names', async () => {
  let count = 0
  const offers = await sendGroup(async function* () {
    while (++count < 1000) yield [true]
  })
  assert.deepEqual(await offers.confirmed('a', HOLDERS, 1), HOLDERS)
  assert.equal(await offers.confirmed('b', HOLDERS, 1), undefined)
  assert.equal(count, 3)
})

it('ends a call that a holder keeps open without a row, so that it can get offers again', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const offers = await sendGroup(async function* (signal) {
    await once(signal, 'abort')
    yield Promise.reject(signal.reason)
  })
  const sendMore = () => offers.send('c', blocksOf('c', 400), HOLDERS)
  assert.equal(sendMore(), undefined)
  t.mock.timers.tick(30_000)
  await turn()
  assert.notEqual(sendMore(), undefined)
  assert.equal(await offers.confirmed('a', HOLDERS, 1), undefined)
})

it('counts an early copy only if its pin is committed within a second', async (t) => {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  const rpc = { call: async () => true, roundTripMs: () => 80 }
  const offers = new Offers({ rpc: rpc as unknown as PeerRpc, tracker: { offer: async () => [] } }, 'self')
  offers.send('early', [], HOLDERS, 'files')
  offers.send('pinned', [], HOLDERS)
  const ask = () => Promise.all(['early', 'pinned'].map((cid) => offers.confirmed(cid, HOLDERS, 1)))
  nowMs = 1000
  assert.deepEqual(await ask(), [HOLDERS, HOLDERS])
  nowMs = 1001
  assert.deepEqual(await ask(), [undefined, HOLDERS])
})
