import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { it, type TestContext } from 'node:test'
import { linkIdOf, newShareId } from '@quorate/client/api'
import { blockKey, DenyList, parseDenylist } from '@quorate/ipfs/dag'
import { INERT_HEADERS } from '../src/answer.ts'
import { type Answer, serveFiles } from './gateway-server.ts'

const HTML = { accept: 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8' }
const FILES = [
  { path: 'top/a.png', content: 'a picture' },
  { path: 'top/<b>&"\'.svg', content: '<svg xmlns="http://www.w3.org/2000/svg"/>' },
  { path: 'top/sub/deep/page.html', content: '<script></script>' },
  { path: 'top/site/index.html', content: 'a site' },
  { path: 'top/site/js/app.mjs', content: 'export {}' }
]

async function serve(t: TestContext, ...parameters: Parameters<typeof serveFiles>) {
  const served = await serveFiles(...parameters)
  t.after(() => served.stop())
  const share = (path: string, shown = '/Private/Trip/'): string => {
    const cid = served.cids.get(path)!.toString()
    const key = `key ${served.owned.size}`
    const pin = newShareId(cid, Date.UTC(2099, 0, 2, 3, 4), hash('sha256', key, 'buffer'))
    served.pinned.add(pin).add(cid)
    served.owned.set(pin, [
      { holder: 'owner', id: 'anna', metadata: { 'quorate-share': shown, 'quorate-share-key': key } }
    ])
    return `/share/${linkIdOf(pin)}`
  }
  return { ...served, share }
}

const linksOf = ({ body }: Answer): string[] => String(body).match(/(?<=(?:href|src)=")[^"]*/g) ?? []

it('shows a shared folder under its own address, with nothing of the path above it', async (t) => {
  const { get, share, root } = await serve(t, FILES)
  const link = share('top')
  assert.equal((await get(link, HTML)).headers.location, `./${link.slice('/share/'.length)}/`)
  const page = await get(`${link}/`, HTML)
  assert.match(String(page.body), /<title>Trip<.*4 items.*2 January 2099 at 03:04 UTC.*&lt;b&gt;&amp;&quot;&#39;\.svg/s)
  assert.doesNotMatch(`${page.body}${JSON.stringify(page.headers)}`, new RegExp(`Private|<b>|${root}`))
  assert.equal(page.headers['cache-control'], 'no-store')
  for (const wanted of ['./?format=zip', './sub/', './a.png?preview=true']) assert.ok(linksOf(page).includes(wanted))
  assert.deepEqual(linksOf(await get(`${link}/sub/deep/`, HTML)).slice(0, 2), ['./../../', './../'])
  for (const shown of ['/', `/ipfs/${root}/`, ''])
    assert.match(String((await get(`${share('top', shown)}/`, HTML)).body), /<title>Shared files</)
})

it('sends every file of a shared folder inert and uncached', async (t) => {
  const { get, share } = await serve(t, FILES)
  const link = share('top')
  const { etag } = (await get(`${link}/a.png`, HTML)).headers
  for (const [path, asked, status, type] of [
    ['a.png?preview=true', {}, 200, 'image/png'],
    ['a.png', { ...HTML, range: 'bytes=1-2' }, 206, 'image/png'],
    ['a.png', { ...HTML, 'if-none-match': etag! }, 304, undefined],
    ['%3Cb%3E%26%22%27.svg', HTML, 200, 'text/plain; charset=utf-8'],
    ['site/index.html', HTML, 200, 'text/plain; charset=utf-8'],
    ['sub?format=zip', {}, 200, 'application/zip']
  ] as const) {
    const answer = await get(`${link}/${path}`, asked)
    assert.deepEqual([answer.status, answer.headers['content-type']], [status, type], path)
    assert.partialDeepStrictEqual({ ...answer.headers }, { ...INERT_HEADERS, 'cache-control': 'no-store' })
  }
})

it('runs a web site and a single file in a sandbox with an opaque origin', async (t) => {
  const { get, share } = await serve(t, FILES)
  const [site, file] = [share('top/site'), share('top/sub/deep/page.html', '/Private/page.html')]
  for (const [path, type, body] of [
    [`${site}/`, 'text/html', 'a site'],
    [`${site}/js/app.mjs`, 'text/javascript', 'export {}'],
    [file, 'text/html', '<script></script>'],
    [`${file}/other.txt`, 'text/plain', '<script></script>']
  ]) {
    const { headers, ...answer } = await get(path!, { origin: 'null' })
    assert.deepEqual([headers['content-type'], String(answer.body)], [`${type}; charset=utf-8`, body])
    assert.match(String(headers['content-security-policy']), /^sandbox allow-scripts(?!.*allow-same-origin)/)
    assert.equal(headers['access-control-allow-origin'], '*')
  }
  assert.match((await get(file)).headers['content-disposition']!, /filename="page.html"/)
  assert.equal((await get(`${site}/js/app.mjs`, { 'service-worker': 'script' })).status, 400)
})

it('names no CID and no other address in any answer', async (t) => {
  const { get, share, cids, blocks, denied } = await serve(t, FILES)
  const links = ['top', 'top/site', 'top/a.png'].map((path) => share(path, `/ipfs/${cids.get(path)}`))
  const formats = ['zip', 'tar', 'car', 'raw', 'dag-json', 'dag-cbor', 'json', 'ipns-record']
  const paths = ['', '/', '/a.png', '/sub', '/sub/', '/none/x', '/a.png/x', '/a%5C..']
  const requests = [
    ...formats.map((format) => [`?format=${format}`, {}] as const),
    ...[{}, HTML, { range: 'bytes=1-2' }, { accept: 'application/vnd.ipld.car' }].map((asked) => ['', asked] as const)
  ]
  const statuses = new Set<number>()
  async function askAll(): Promise<void> {
    for (const link of links)
      for (const path of paths)
        for (const [query, asked] of requests) {
          // An archive breaks off at a block that cannot be read.
          const answer = await get(link + path + query, asked).catch(() => undefined)
          if (answer === undefined) continue
          const seen = `${JSON.stringify(answer.headers)}${answer.body}`.replaceAll(link.slice('/share/'.length), '')
          assert.doesNotMatch(seen, /baf[ky][a-z2-7]{20}|Qm\w{44}|\/ipfs\/|"x-ipfs/, link + path + query)
          assert.equal(answer.headers['cache-control'], 'no-store')
          statuses.add(answer.status)
        }
  }
  await askAll()
  blocks.delete(blockKey(cids.get('top/a.png')!))
  denied.list = DenyList.of([{ cid: `${cids.get('top/sub')}`, erasedIndex: 0 }])
  await askAll()
  for (const status of [200, 206, 302, 404, 406, 410]) assert.ok(statuses.has(status), `${status}`)
})

it('explains a missing path and an ended share on a page', async (t) => {
  const { get, share, pinned } = await serve(t, FILES)
  const link = share('top/sub')
  const missing = await get(`${link}/deep/none`, HTML)
  assert.deepEqual([missing.status, linksOf(missing)], [404, ['./../']])
  assert.equal((await get(`${link}/%2e%2e/a.png`, HTML)).status, 400)
  pinned.clear()
  for (const path of ['', '/deep/', '/deep/page.html?preview=true', '/?format=zip']) {
    const { status, headers, body } = await get(link + path, HTML)
    assert.deepEqual([status, headers['content-type']], [410, 'text/html; charset=utf-8'])
    assert.match(String(body), /<h1>This is no longer shared/)
  }
})

it('applies the deny list to the page, to files and to the ZIP file', async (t) => {
  const { get, share, cids, denied, root } = await serve(t, FILES)
  const link = share('top')
  const { table } = await parseDenylist([`/ipfs/${root}/site\n`])
  denied.list = DenyList.of([{ cid: `${cids.get('top/a.png')}`, erasedIndex: 0 }], [table])
  assert.doesNotMatch(linksOf(await get(`${link}/`, HTML)).join(), /a\.png|site/)
  for (const path of ['a.png', 'site/', 'site?format=zip'])
    assert.equal((await get(`${link}/${path}`, HTML)).status, 410)
  await assert.rejects(get(`${link}/?format=zip`), { code: 'ECONNRESET' })
  denied.list = DenyList.of([{ cid: root, erasedIndex: 0 }])
  assert.match(String((await get(`${link}/`, HTML)).body), /<h1>This is not available/)
})

it('lists a large folder in sorted pages, each entry once', async (t) => {
  const files = Array.from({ length: 401 }, (_, at) => ({ path: `top/${at}`, content: 'x' }))
  const { get, share } = await serve(t, files, { shardSplitThresholdBytes: 100 })
  const link = share('top')
  const pages = await Promise.all([1, 2, 3].map((page) => get(`${link}/?page=${page}`, HTML)))
  const names = pages.flatMap(({ body }) => String(body).match(/(?<=<bdi>)\d+/g))
  assert.deepEqual(
    names,
    files.map(({ path }) => path.slice('top/'.length))
  )
  assert.deepEqual(
    pages.map((page) => linksOf(page).filter((to) => to.includes('page='))),
    [['./?page=2'], ['./?page=1', './?page=3'], ['./?page=2']]
  )
  for (const [page, status] of Object.entries({ 4: 404, 0: 400, x: 400 }))
    assert.equal((await get(`${link}/?page=${page}`, HTML)).status, status)
})

it('ends the links to subfolders with a slash in the ordinary listing, and caches only a complete one', async (t) => {
  const { get, root, blocks, cids } = await serve(t, FILES, { rawLeaves: false })
  const listing = await get(`/ipfs/${root}/`)
  assert.deepEqual(linksOf(listing).slice(1), ['./a.png', './site/', './sub/'])
  assert.match(listing.headers['cache-control']!, /^public/)
  blocks.delete(blockKey(cids.get('top/sub')!))
  const { status, headers } = await get(`/ipfs/${root}/`)
  assert.deepEqual([status, headers['cache-control'], headers.etag], [200, 'no-store', undefined])
})
