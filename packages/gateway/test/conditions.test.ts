/** `Last-Modified` and the conditions on it. Under `/ipfs`, Kubo 0.40 gives the same statuses. */

import assert from 'node:assert/strict'
import { after, describe, it } from 'node:test'
import { serveFiles } from './gateway-server.ts'

const mtime = { secs: 1_600_000_000n }
const [EARLIER, TIME, LATER] = [39, 40, 41].map((seconds) => `Sun, 13 Sep 2020 12:26:${seconds} GMT`) as [
  string,
  string,
  string
]
const ODD_TIMES = [0n, 253_402_300_800n, 2n ** 63n - 1n, -(2n ** 62n)]

const { get, root, cids, names, stop } = await serveFiles([
  { path: 'site/small', content: 'small', mtime },
  { path: 'site/large', content: Buffer.alloc(3_000_000), mtime },
  { path: 'site/plain', content: 'plain' },
  { path: 'site/dir', mtime },
  { path: 'site/dir/index.html', content: 'index', mtime: { secs: 5n } },
  { path: 'site/_redirects', content: '/gone /small 404\n' },
  ...ODD_TIMES.map((secs) => ({ path: `site/at${secs}`, content: 'odd', mtime: { secs } }))
])
after(stop)

async function ask(path: string, headers: Record<string, string> = {}, method = 'GET') {
  const answer = await get(path.startsWith('/') ? path : `/ipfs/${root}/${path}`, headers, method)
  return [answer.status, answer.headers['last-modified']]
}

describe('the modification time in the gateway', () => {
  it('is sent for a file, and for index.html it is that of the directory', async () => {
    // The second answer for the small file comes from memory.
    for (const path of ['small', 'small', 'large', 'dir/'])
      for (const method of ['GET', 'HEAD']) {
        assert.deepEqual(await ask(path, {}, method), [200, TIME])
        assert.deepEqual(await ask(path, { 'If-Modified-Since': TIME }, method), [304, undefined])
      }
  })

  it('decides conditional requests, unless they have a tag', async () => {
    const etag = `"${cids.get('site/small')}"`
    const cases: [Record<string, string>, number][] = [
      [{ 'If-Modified-Since': EARLIER }, 200],
      [{ 'If-Modified-Since': LATER }, 304],
      [{ 'If-Modified-Since': 'Sunday, 13-Sep-20 12:26:40 GMT' }, 304],
      [{ 'If-Modified-Since': 'Sun Sep 13 12:26:40 2020' }, 304],
      [{ 'If-Modified-Since': '2030' }, 200],
      [{ 'If-Modified-Since': 'Sun, 31 Feb 2030 00:00:00 GMT' }, 200],
      [{ 'If-Modified-Since': 'Mon, 01 Jan 0030 00:00:00 GMT' }, 200],
      [{ 'If-Modified-Since': TIME, 'If-None-Match': '"other"' }, 200],
      [{ 'If-Modified-Since': EARLIER, 'If-None-Match': etag }, 304],
      [{ 'If-Unmodified-Since': TIME }, 200],
      [{ 'If-Unmodified-Since': EARLIER }, 412],
      [{ 'If-Unmodified-Since': EARLIER, 'If-Match': etag }, 200],
      [{ 'If-Match': '"other"' }, 412],
      [{ Range: 'bytes=1-2', 'If-Range': TIME }, 206],
      [{ Range: 'bytes=1-2', 'If-Range': LATER }, 200]
    ]
    for (const [headers, status] of cases)
      assert.equal((await ask('small', headers))[0], status, JSON.stringify(headers))
  })

  it('is left out where it is unknown, out of range, or not that of the answer', async () => {
    const since = { 'If-Modified-Since': LATER }
    for (const path of ['plain', '', 'small?format=raw', 'small?format=car', ...ODD_TIMES.map((secs) => `at${secs}`)])
      assert.deepEqual(await ask(path, since), [200, undefined], path)
    assert.deepEqual(await ask('/gone', { ...since, Host: `${root}.ipfs.localhost` }), [404, undefined])
  })

  it('does not count under a name, which may be set back to an older file', async () => {
    names.set('example.org', { root, segments: [], ttlMs: 1000 })
    for (const headers of [{ 'If-Modified-Since': LATER }, { Range: 'bytes=1-2', 'If-Range': TIME }])
      assert.deepEqual(await ask('/ipns/example.org/small', headers), [200, undefined])
  })
})
