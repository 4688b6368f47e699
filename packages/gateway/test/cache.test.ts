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
  it(`with ${JSON.stringify(form)}, a repeated request reads at most one block, and fails once the content is gone`, async (t) => {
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
    assert.equal(reads.mock.callCount(), 1)
    assert.deepEqual(await getCar(), car)

    // The blocks can still be fetched, but the root is neither pinned nor on this node.
    served.pinned.clear()
    assert.deepEqual([(await getSmall()).status, (await getRange()).status], [404, 404])
    served.pinned.add(served.root)
    served.blocks.clear()
    assert.deepEqual(
      [(await served.get(`${path}/8.txt`)).status, (await served.get(`${path}/large`, {}, 'HEAD')).status],
      [404, 404]
    )
  })

it('repeats an answer only for a request that would get the same one', async (t) => {
  const served = await serveFiles([
    { path: 'top/a/page', content: 'first site' },
    { path: 'top/b/page', content: 'second site' }
  ])
  t.after(() => served.stop())
  const path = `/ipfs/${served.root}/a/page`
  const first = await served.get(path, { Origin: 'https://a.example' })
  const { headers } = first
  const again = await served.get(path)
  // Only these depend on the origin.
  const others = { date: '', 'access-control-allow-methods': '', 'access-control-allow-headers': '' }
  assert.deepEqual({ ...again.headers, ...others }, { ...headers, ...others })
  assert.equal(headers['access-control-allow-methods'], undefined)
  assert.equal(again.headers['access-control-allow-methods'], 'GET')
  assert.equal((await served.get(path, { Range: 'bytes=0-4' })).body.toString(), 'first')
  assert.equal((await served.get(path, { 'If-None-Match': headers.etag! })).status, 304)
  const block = await served.get(path, { Accept: 'application/vnd.ipld.raw' })
  assert.equal(block.headers['content-type'], 'application/vnd.ipld.raw')
  assert.equal((await served.get(path, { Host: 'localhost' })).status, 301)
  const pageOf = async (site: string): Promise<string> => {
    const root = served.cids.get(`top/${site}`)!.toString()
    served.pinned.add(root)
    return (await served.get('/page', { Host: `${root}.ipfs.localhost` })).body.toString()
  }
  assert.deepEqual([await pageOf('a'), await pageOf('b')], ['first site', 'second site'])
})

it('tells caches that each answer depends on Accept', async (t) => {
  const served = await serveFiles(files)
  t.after(() => served.stop())
  for (const path of ['below/', 'below/7.txt', 'below/7.txt', 'below/large'])
    for (const Accept of ['*/*', 'application/vnd.ipld.raw', 'application/x-tar', 'application/vnd.ipld.car']) {
      const { headers } = await served.get(`/ipfs/${served.root}/${path}`, { Accept })
      const again = await served.get(`/ipfs/${served.root}/${path}`, { Accept, 'If-None-Match': headers.etag! })
      assert.deepEqual([headers.vary, again.status, again.headers.vary], ['Origin, Accept', 304, 'Origin, Accept'])
    }
})
