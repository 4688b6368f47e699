/** What the gateway remembers between requests. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ImporterOptions } from 'ipfs-unixfs-importer'
import { serveFiles } from './gateway-server.ts'

const large = Buffer.concat([Buffer.from('%PDF-'), Buffer.alloc(700_000, 'abcdefg')])
const files = [
  ...Array.from({ length: 50 }, (_, at) => ({ path: `top/below/${at}.txt`, content: `file ${at}` })),
  { path: 'top/below/large', content: large }
]
const forms: readonly ImporterOptions[] = [{}, { cidVersion: 0, rawLeaves: false }, { shardSplitThresholdBytes: 100 }]

for (const form of forms)
  it(`with ${JSON.stringify(form)}, a repeated request reads one block, and fails once the content is gone`, async (t) => {
    const served = await serveFiles(files, form)
    t.after(() => served.stop())
    const path = `/ipfs/${served.root}/below`
    const getSmall = () => served.get(`${path}/7.txt`)
    const getRange = () => served.get(`${path}/large`, { Range: 'bytes=600000-600009' })
    const getCar = async () => (await served.get(`${path}/7.txt?format=car`)).body
    const car = await getCar()
    await getSmall()
    await getRange()
    const reads = t.mock.method(served.blocks, 'get')
    assert.equal((await getSmall()).body.toString(), 'file 7')
    const { headers, body } = await getRange()
    assert.deepEqual([headers['content-type'], body], ['application/pdf', large.subarray(600_000, 600_010)])
    assert.equal(reads.mock.callCount(), 2)
    assert.deepEqual(await getCar(), car)

    // The blocks can still be fetched, but the root is neither pinned nor on this node.
    served.pinned.clear()
    assert.deepEqual([(await getSmall()).status, (await getRange()).status], [404, 404])
    served.pinned.add(served.root)
    served.blocks.clear()
    assert.deepEqual([(await getSmall()).status, (await served.get(`${path}/large`, {}, 'HEAD')).status], [404, 404])
  })
