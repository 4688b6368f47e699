/** Content inside its own CID, which anybody can make. `test/e2e/web/gateway-strangers.e2e.ts` shows it to a real browser. */

import assert from 'node:assert/strict'
import { after, describe, it } from 'node:test'
import { encode } from '@ipld/dag-pb'
import { blockKey, DAG_JSON, DAG_PB } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { type HeldContentComponents, isStored } from '../src/held-content.ts'
import { serveFiles } from './gateway-server.ts'
import { inline, inlineFile, inlineFolder, inlineJoin } from './inline-cids.ts'

const KEY = 'k51qzi5uqu5dlvj2baxnqndepeb86cbk3ng7n3i46uzyxzyqj2xjonzllnv0v8'
const HTML = '<html><script>1</script>'
const [TEXT_TYPE, HTML_TYPE] = ['text/plain; charset=utf-8', 'text/html; charset=utf-8']

const { get, cids, blocks, onMembers, pinned, committed, names, stop } = await serveFiles(
  [
    { path: 'top/a.txt', content: '<html>' },
    { path: 'top/b.txt', content: '<script>' }
  ],
  {},
  { allowedHosts: ['*.example.org'], subdomainHosts: ['example.net'] }
)
after(stop)
const html = inlineFile(HTML)

async function assertInert(path: string, type = TEXT_TYPE, sent: Record<string, string> = {}): Promise<void> {
  for (const method of ['GET', 'HEAD']) {
    const { headers, body } = await get(path, sent, method)
    assert.deepEqual(
      [headers['content-type'], headers['x-content-type-options'], headers['content-security-policy']],
      [type, 'nosniff', 'sandbox allow-downloads'],
      `${method} ${path}: ${body}`
    )
  }
}

describe('content inside a CID', () => {
  it('is sent with a type that no browser runs, whatever its name or its first bytes say', async () => {
    assert.equal(String((await get(`/ipfs/${html}`)).body), HTML)
    for (const cid of [html, inlineFile('<svg/>'), inlineJoin([inlineFile('<ht'), 3], [inlineFile('ml>'), 3])])
      await assertInert(`/ipfs/${cid}`)
    await assertInert(`/ipfs/${html}`, TEXT_TYPE, { Range: 'bytes=6-' })
    const endings = {
      [TEXT_TYPE]: 'html HTM xhtml svg xml xsl rss js mjs cjs css',
      'application/octet-stream': 'pdf wasm'
    }
    for (const [type, list] of Object.entries({ ...endings, 'image/png': 'png' }))
      for (const ending of list.split(' ')) {
        await assertInert(`/ipfs/${html}?filename=a.${ending}`, type)
        await assertInert(`/ipfs/${inlineFolder({ [`a.${ending}`]: html })}/a.${ending}`, type)
      }
    await assertInert('/ipfs/bafkqaaa')
    await assertInert(`/ipfs/${inlineFolder({ 'index.html': html })}/`)
    await assertInert(`/ipfs/${inlineFolder({ a: html })}/`, HTML_TYPE)
    await assertInert(`/ipfs/${inline(DAG_JSON, Buffer.from(`{"a":{"/":"${html}"}}`))}/a`)
    await assertInert('/', TEXT_TYPE, { Host: `${html}.ipfs.example.net` })
  })

  it('is no site under a name, until it is pinned', async () => {
    const site = inlineFolder({ 'index.html': html, _redirects: inlineFile('/* https://example.com/ 302') })
    for (const name of [KEY, 'www.example.org']) names.set(name, { root: String(site), segments: [], ttlMs: 1000 })
    await assertInert(`/ipns/${KEY}/`)
    for (const Host of ['www.example.org', 'www-example-org.ipns.example.net', `${KEY}.ipns.example.net`]) {
      await assertInert('/', TEXT_TYPE, { Host })
      assert.equal((await get('/other', { Host })).status, 404)
      pinned.add(String(site))
      assert.equal((await get('/', { Host })).headers['content-type'], HTML_TYPE)
      assert.equal((await get('/other', { Host })).status, 302)
      pinned.delete(String(site))
    }
  })

  it('gives stored blocks no other name and no other order', async () => {
    const [a, b] = [cids.get('top/a.txt')!, cids.get('top/b.txt')!]
    for (const cid of [a, b]) onMembers.set(blockKey(cid), blocks.get(blockKey(cid))!)
    assert.equal((await get(`/ipfs/${b}`)).status, 200)
    const link = Buffer.from(`{"b.html":{"/":"${b}"}}`)
    const wrappers = [inlineFolder({ 'b.html': b }), inline(DAG_JSON, link)]
    for (const path of [inlineJoin([a, 6], [b, 8]), ...wrappers.map((cid) => `${cid}/b.html`)])
      assert.equal((await get(`/ipfs/${path}`)).status, 404, String(path))
  })

  it('has its own type exactly while it is pinned, and no cache keeps the other one', async () => {
    const cid = inlineFile('<html>pinned')
    assert.equal((await get(`/ipfs/${cid}`)).headers['cache-control'], 'no-store')
    committed.add(String(cid))
    const { headers } = await get(`/ipfs/${cid}`)
    assert.deepEqual([headers['content-type'], headers['content-security-policy']], [HTML_TYPE, undefined])
    committed.clear()
    pinned.delete(String(cid))
    await assertInert(`/ipfs/${cid}`)
  })

  it('counts as not pinned if the servers fail or do not answer', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    for (const get of [() => Promise.reject(new Error('no server')), () => new Promise<never>(() => undefined)]) {
      const answer = isStored({ pins: { get } } as unknown as HeldContentComponents, html, t.signal)
      t.mock.timers.tick(2000)
      assert.equal(await answer, false)
    }
  })

  it('has its own type inside a stored folder', async () => {
    const bytes = encode({ Data: Uint8Array.of(0x08, 1), Links: [{ Name: 'index.html', Hash: html, Tsize: 1 }] })
    const folder = CID.createV1(DAG_PB, await sha256.digest(bytes))
    blocks.set(blockKey(folder), bytes)
    pinned.add(String(folder))
    const { headers } = await get(`/ipfs/${folder}/`)
    assert.deepEqual([headers['content-type'], headers['content-security-policy']], [HTML_TYPE, undefined])
  })
})
