/** Pages of pins between peers: what is packed comes out as it was. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { PinInfo } from '@quorate/client/api'
import type { ListedCopy } from '@quorate/ports'
import { rpcMethods } from '../../../src/cluster/rpc/methods.ts'
import { readPayload, writePayload } from '../../../src/cluster/rpc/payloads.ts'
import { listedCopyOf, packPage, unpackPage } from '../../../src/pins/status/status-pages.ts'
import { decodePin } from '../../../src/state/pins/pin-codec.ts'

const peer = '12D3KooWCryG7Mon9orvQxcS1rYZjotPgpwoJNHHKcLLfE4Hf5mV'

const infoOf = (cid: string, more: Partial<PinInfo> = {}): PinInfo => ({
  cid,
  name: '',
  peer,
  allocations: [],
  origins: [],
  createdMs: 1_000,
  metadata: {},
  peername: 'alpha',
  ipfsPeerId: undefined,
  ipfsPeerAddresses: ['/ip4/127.0.0.1/tcp/4001'],
  status: 'pinned',
  timestampMs: 2,
  error: '',
  next: '',
  attemptCount: 0,
  priorityPin: false,
  ...more
})

const cids = [
  'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy',
  'bafkqaaa',
  'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG'
] as const

function pinInfoOf({ record, copy, timestampMs }: ListedCopy): PinInfo {
  const { cid, name, allocations, origins, timestampMs: createdMs, metadata } = decodePin(record).pin
  return { cid, name, peer, allocations, origins, createdMs, metadata, ...copy, timestampMs }
}

/** As the other peer receives it. */
const received = (infos: readonly PinInfo[]) => {
  const bytes = writePayload([packPage({ copies: infos.map(listedCopyOf) })])
  return readPayload(rpcMethods.tracker.statusPages, 'response', bytes, peer)[0]!
}

it('gives the pins back as they were', () => {
  const infos = [
    infoOf(cids[0], { name: 'ü', metadata: { a: 'b' }, allocations: [peer] }),
    infoOf(cids[1], { name: 'ü', metadata: { a: 'b' }, allocations: [peer], status: 'pin_error', error: 'x' }),
    infoOf(cids[2])
  ]
  assert.deepEqual(
    unpackPage(peer, received(infos)).copies.map((listed) => pinInfoOf(listed as ListedCopy)),
    infos
  )
})

it('sends only the key of a pin that the other peer has', () => {
  const { record: _, ...copy } = listedCopyOf(infoOf(cids[0]))
  const { copies, others } = unpackPage(peer, packPage({ copies: [copy] }))
  assert.deepEqual([copies, others], [[copy], undefined])
})

it('sends copies that differ only in the time once', () => {
  const [first, second] = [infoOf(cids[0]), infoOf(cids[1], { timestampMs: 3 })].map(listedCopyOf)
  const { copies } = packPage({ copies: [first!, { ...second!, copy: first!.copy }] })
  assert.equal(copies.length, 1)
})

it('refuses a page with a pin that has no status, or that ends too early', () => {
  const page = received([infoOf(cids[0]), infoOf(cids[1])])
  assert.throws(() => unpackPage(peer, { ...page, copies: page.copies.slice(1) }), { name: 'RangeError' })
  assert.throws(() => unpackPage(peer, { ...page, pins: page.pins.subarray(0, -1) }), { name: 'MalformedError' })
})
