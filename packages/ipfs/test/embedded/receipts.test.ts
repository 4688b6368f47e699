/** When a pin may rely on the upload that has just brought its blocks, and what a batch is made of. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { it, type TestContext } from 'node:test'
import { type IpfsBlock, sizeOfBlocks } from '../../src/connector.ts'
import { blockKey, parseCid } from '../../src/dag/cids.ts'
import { OpenLinks } from '../../src/dag/open-links.ts'
import { batchesOf, recordsOf } from '../../src/embedded/receiving/block-batches.ts'
import { listRecords } from '../../src/embedded/store/pack-listing.ts'
import { collect, node, randomBlock, streamOf } from '../blocks.ts'
import { temporaryFolder } from './embedded-node.ts'
import { startNode } from './store/churn.ts'

const [a, b] = [randomBlock(), randomBlock(200_000)]
const inner = node([a, b, a])
const root = node([inner, b])
const dag = [a, b, inner, root]

async function withUpload(t: TestContext, blocks: readonly IpfsBlock[]) {
  const folder = await temporaryFolder()
  const ipfs = await startNode(folder)
  t.after(() => ipfs.stop().then(() => rm(folder, { recursive: true })))
  await ipfs.uploads.put(batchesOf(streamOf([blocks])), 1, t.signal)
  return { ipfs, totals: () => ipfs.uploads.receipts.totalsOf(parseCid(root.cid)) }
}

it('proves a DAG from every order of its blocks, and from no other set of blocks', () => {
  const all = [...dag, randomBlock()]
  for (let code = 0; code < all.length ** 5; code++) {
    const order = [...code.toString(all.length).padStart(5, '0')].map((digit) => all[Number(digit)]!)
    const links = new OpenLinks()
    for (const { cid, bytes } of order) assert.ok(links.add(parseCid(cid), bytes))
    const isWhole = dag.every((block) => order.includes(block))
    assert.equal(links.completes(parseCid(root.cid)), isWhole)
    assert.equal(links.isDagOf(parseCid(root.cid)), isWhole && !order.includes(all[4]!))
  }
})

it('pins an upload without reading it, with the size of its distinct blocks', async (t) => {
  const { ipfs } = await withUpload(t, [...dag, a])
  const reads = t.mock.method(ipfs.blocks, 'get')
  const pin = { cid: root.cid, mode: 'recursive' } as const
  await ipfs.pinner.pin(root.cid, pin, t.signal, () => undefined)
  assert.equal(reads.mock.callCount(), 0)
  ipfs.uploads.end(1)
  assert.deepEqual(await collect(ipfs.collector.collect(t.signal)), [])
  assert.deepEqual(await ipfs.sizes.get([pin]), [sizeOfBlocks(dag)])
})

it('does not rely on an upload that has ended, or after which a block was lost', async (t) => {
  const [ended, damaged] = [await withUpload(t, dag), await withUpload(t, dag)]
  assert.deepEqual([ended.totals()?.blocks, damaged.totals()?.blocks], [4, 4])
  ended.ipfs.uploads.end(1)
  const cid = parseCid(a.cid)
  assert.ok(damaged.ipfs.blocks.forget(blockKey(cid), damaged.ipfs.blocks.locate(cid)!))
  assert.deepEqual([ended.totals(), damaged.totals()], [undefined, undefined])
})

it('keeps the blocks of a pin that begins during a collection, although their upload ends', async (t) => {
  const { ipfs } = await withUpload(t, dag)
  const permit = ipfs.gate.permit.bind(ipfs.gate)
  t.mock.method(ipfs.gate, 'permit', async (...args: Parameters<typeof permit>) => {
    const granted = await permit(...args)
    await ipfs.pinner.pin(root.cid, { mode: 'recursive' }, t.signal, () => undefined)
    ipfs.uploads.end(1)
    return granted
  })
  assert.deepEqual(await collect(ipfs.collector.collect(t.signal)), [])
  assert.ok((await ipfs.pinner.verify({ cid: root.cid, mode: 'recursive' }, t.signal)).isWhole)
})

it('refuses a batch in which one block has wrong bytes, although the others need no check', async (t) => {
  const blocks = [
    { ...a, isHashed: true },
    { ...randomBlock(), bytes: a.bytes }
  ]
  await assert.rejects(withUpload(t, blocks), { code: 'corrupt' })
})

it('lists a new pack as a scan does', async (t) => {
  const { blocks } = (await withUpload(t, dag)).ipfs
  const pack = blocks.newestPack!
  const scanned = [...(await listRecords(blocks, pack, blocks.pace.turn(t.signal)))]
  assert.equal(scanned.length, 4)
  assert.deepEqual([...blocks.written.take(pack, blocks.packs.sizes.get(pack)!)!], scanned)
})

it('keeps the order and the bytes of blocks in batches, and limits each batch', async () => {
  const blocks = Array.from({ length: 3000 }, (_, at) =>
    randomBlock(at % 1500 === 7 ? 300_000 : at < 1500 ? at % 3 : 2000)
  )
  const batches = await collect(batchesOf(streamOf([blocks])))
  const records = batches.map(recordsOf)
  assert.ok(batches.length < 12 && batches.every(({ bytes }) => bytes.length <= 2 ** 20))
  assert.ok(records.every(({ length }) => length <= 1024))
  assert.deepEqual(
    records.flat().map(({ cid, bytes }) => [String(cid), Buffer.from(bytes!)]),
    blocks.map(({ cid, bytes }) => [cid, Buffer.from(bytes)])
  )
})
