/**
 * Goes through the specifications of IPFS gateways, rule by rule. `docs/reference/endpoints.md` lists the rules that do not apply. `gateway.test.ts` has the rules
 * for the content itself.
 *
 * @see https://specs.ipfs.tech/http-gateways/
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { base32 } from 'multiformats/bases/base32'
import { CID } from 'multiformats/cid'
import { type Answer, readCar, serveFiles } from './gateway-server.ts'

const rules = `# a comment
/old /hello.txt
/named /größe%20a?b=☺ 301
/moved/:name/* https://example.org/:name/:splat 302
/gone/* /404.html 410
/app/* /index.html 200
/* /404.html 404
`
const large = Buffer.from(Array.from({ length: 700_000 }, (_, at) => at % 251))
const longName = `${'long '.repeat(30)}ü.txt`
const site = [
  { path: 'site/index.html', content: '<!doctype html><p>home' },
  { path: 'site/404.html', content: 'not here' },
  { path: 'site/hello.txt', content: 'hello' },
  { path: 'site/large.bin', content: large },
  { path: `site/folder/${longName}`, content: 'x' },
  { path: 'site/_redirects', content: rules }
]

let root: string
let host: string
let served: Awaited<ReturnType<typeof serveFiles>>
const get = (path: string, headers: Record<string, string> = {}, method = 'GET'): Promise<Answer> =>
  served.get(path, headers, method)
before(async () => {
  served = await serveFiles(site)
  root = served.root
  host = `${CID.parse(root).toV1().toString(base32)}.ipfs.localhost:${served.port}`
})
after(() => served.stop())

describe('the path gateway, request headers', () => {
  it('If-None-Match: a known ETag is answered with 304 and no payload, for each form', async () => {
    for (const path of ['/hello.txt', '/folder/', '/hello.txt?format=raw', '?format=car', '?format=tar']) {
      const { headers } = await get(`/ipfs/${root}${path}`)
      const again = await get(`/ipfs/${root}${path}`, { 'If-None-Match': headers.etag! })
      assert.deepEqual([again.status, again.body.length], [304, 0], path)
    }
  })

  it('Cache-Control: only-if-cached is answered with 412 if the node does not have the first block', async () => {
    const cached = { 'Cache-Control': 'only-if-cached' }
    assert.equal((await get(`/ipfs/${root}/hello.txt`, cached)).status, 412)
    assert.equal((await get(`/ipfs/${root}`, cached, 'HEAD')).status, 412)
    assert.equal((await get('/ipfs/bafkqabtimvwgy3yk', cached)).status, 200)
  })

  it('Accept: chooses the form, `format` counts more, and Content-Location tells caches', async () => {
    const path = `/ipfs/${root}/hello.txt`
    const types = { raw: 'application/vnd.ipld.raw', car: 'application/vnd.ipld.car', tar: 'application/x-tar' }
    for (const [format, type] of Object.entries(types)) {
      const { headers } = await get(path, { Accept: type })
      assert.ok(headers['content-type']!.startsWith(type))
      assert.equal(headers['content-location'], `${path}?format=${format}`)
    }
    const own = await get(`${path}?format=csv&id=7`, { Accept: types.raw })
    assert.equal(own.headers['content-location'], `${path}?id=7&format=raw`)
    const both = await get(`${path}?format=raw`, { Accept: types.car })
    assert.equal(both.headers['content-type'], types.raw)
  })

  it('Accept: Content-Location has the path prefix of a trusted proxy once, for each form', async (t) => {
    const proxied = await serveFiles(site.slice(0, 3), {}, { trustedProxies: ['127.0.0.1'] })
    t.after(() => proxied.stop())
    const path = `/ipfs/${proxied.root}/hello.txt`
    const types = { raw: 'application/vnd.ipld.raw', car: 'application/vnd.ipld.car', tar: 'application/x-tar' }
    for (const [format, type] of Object.entries(types))
      for (const method of ['GET', 'HEAD']) {
        const { headers } = await proxied.get(path, { Accept: type, 'X-Forwarded-Prefix': '/files' }, method)
        assert.equal(headers['content-location'], `/files${path}?format=${format}`)
      }
  })

  it('Range: one range of a file works, and of several the first is sent', async () => {
    const part = await get(`/ipfs/${root}/large.bin`, { Range: 'bytes=262140-262150' })
    assert.deepEqual([part.status, part.body], [206, large.subarray(262_140, 262_151)])
    assert.equal(
      (await get(`/ipfs/${root}/large.bin`, { Range: 'bytes=0-1,4-5' })).headers['content-range'],
      'bytes 0-1/700000'
    )
    assert.equal((await get(`/ipfs/${root}/large.bin`, { Range: 'bytes=700000-' })).status, 416)
  })

  it('Service-Worker: none can be registered for the whole gateway', async () => {
    assert.equal((await get(`/ipfs/${root}`, { 'Service-Worker': 'script' })).status, 400)
  })
})

describe('the path gateway, query parameters', () => {
  it('filename and download set Content-Disposition, also with other letters', async () => {
    const { headers } = await get(`/ipfs/${root}/hello.txt?filename=test%D1%82.pdf`)
    assert.equal(headers['content-disposition'], `inline; filename="test_.pdf"; filename*=UTF-8''test%D1%82.pdf`)
    assert.equal(headers['content-type'], 'application/pdf')
    const saved = await get(`/ipfs/${root}/hello.txt?download=true`)
    assert.match(saved.headers['content-disposition']!, /^attachment; filename="hello\.txt"/)
  })

  it('format=tar sends files that tar can unpack', async () => {
    const { status, headers, body } = await get(`/ipfs/${root}?format=tar`)
    assert.deepEqual([status, headers.etag], [200, `W/"${root}.x-tar"`])
    const folder = mkdtempSync(join(tmpdir(), 'quorate-tar-'))
    try {
      writeFileSync(join(folder, 'site.tar'), body)
      execFileSync('tar', ['-xf', 'site.tar'], { cwd: folder })
      assert.deepEqual(readFileSync(join(folder, root, 'large.bin')), large)
      assert.equal(readFileSync(join(folder, root, 'folder', longName), 'utf8'), 'x')
    } finally {
      rmSync(folder, { recursive: true })
    }
  })

  it('format=raw and car are downloads that a browser does not run', async () => {
    for (const [format, ending] of [
      ['raw', 'bin'],
      ['car', 'car']
    ]) {
      const { headers } = await get(`/ipfs/${root}?format=${format}`)
      assert.match(headers['content-disposition']!, new RegExp(`^attachment; filename="${root}.${ending}"`))
      assert.equal(headers['x-content-type-options'], 'nosniff')
    }
    assert.equal((await get(`/ipfs/${root}?format=car&car-version=2`)).status, 400)
  })

  it('dag-scope and entity-bytes limit a CAR file to what verifies the answer', async () => {
    const blocksOf = async (query: string) => readCar((await get(`/ipfs/${root}/large.bin?format=car&${query}`)).body)
    // The folder, the root of the file, and its three leaves.
    assert.equal((await blocksOf('dag-scope=all')).length, 5)
    assert.equal((await blocksOf('dag-scope=entity')).length, 5)
    assert.equal((await blocksOf('dag-scope=block')).length, 2)
    const cases = { '0:*': 5, '0:10': 3, '262140:262150': 4, '-10:*': 3, '5:-699990': 3, '800000:*': 2 }
    for (const [range, count] of Object.entries(cases))
      assert.equal((await blocksOf(`entity-bytes=${range}`)).length, count, range)
    assert.equal((await get(`/ipfs/${root}?format=car&entity-bytes=x`)).status, 400)
  })
})

describe('the path gateway, answers', () => {
  it('200 for the probe path, which needs no block', async () => {
    for (const method of ['GET', 'HEAD']) {
      const { status, body } = await get('/ipfs/bafkqaaa?format=raw', {}, method)
      assert.deepEqual([status, body.length], [200, 0], method)
    }
    assert.equal((await get('/ipfs/bafkqabtimvwgy3yk')).body.toString(), 'hello\n')
  })

  it('301 from a folder to its address with a slash', async () => {
    const { status, headers } = await get(`/ipfs/${root}/folder`)
    assert.deepEqual([status, headers.location], [301, `/ipfs/${root}/folder/`])
  })

  it('400 for an invalid CID, and 404 for content that the gateway does not have', async () => {
    assert.equal((await get('/ipfs/Qm')).status, 400)
    for (const format of ['', '?format=raw', '?format=car'])
      assert.equal(
        (await get(`/ipfs/bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy${format}`)).status,
        404
      )
    assert.equal((await get(`/ipfs/${root}/nothing`)).status, 404)
  })

  it('HEAD has the headers of GET, and no payload', async () => {
    for (const path of ['/hello.txt', '/folder/', '/', '?format=raw', '?format=car', '?format=tar']) {
      const [head, whole] = [await get(`/ipfs/${root}${path}`, {}, 'HEAD'), await get(`/ipfs/${root}${path}`)]
      assert.deepEqual([head.status, head.body.length], [200, 0], path)
      for (const name of ['etag', 'content-type', 'cache-control', 'x-ipfs-path', 'x-ipfs-roots'])
        assert.equal(head.headers[name], whole.headers[name], `${path}: ${name}`)
    }
  })
})

describe('the subdomain gateway', () => {
  it('leads from localhost to the host name of the content, with path and query', async () => {
    const { status, headers } = await get(`/ipfs/${root}/folder/?a=b`, { Host: `localhost:${served.port}` })
    assert.deepEqual([status, headers.location], [301, `http://${host}/folder/?a=b`])
  })

  it('opens ipfs:// addresses for browsers', async () => {
    const { status, headers } = await get(`/ipfs/?uri=${encodeURIComponent(`ipfs://${root}/a b`)}`)
    assert.deepEqual([status, headers.location], [301, `/ipfs/${root}/a%20b`])
    assert.equal((await get('/ipfs/?uri=https://example.org')).status, 400)
  })

  it('follows _redirects for paths that do not exist, by the first rule that matches', async () => {
    const cases: [string, number, string][] = [
      ['/old', 301, '/hello.txt'],
      ['/named', 301, '/gr%C3%B6%C3%9Fe%20a?b=%E2%98%BA'],
      ['/moved/a/b/c%20d', 302, 'https://example.org/a/b/c%20d'],
      ['/gone/x', 410, 'not here'],
      ['/app/users/7', 200, '<!doctype html><p>home'],
      ['/nothing', 404, 'not here'],
      ['/hello.txt', 200, 'hello']
    ]
    for (const [path, status, expected] of cases) {
      const answer = await get(path, { Host: host })
      assert.deepEqual([answer.status, answer.headers.location ?? answer.body.toString()], [status, expected], path)
    }
    // Without a host name of its own, a site has no rules.
    assert.match((await get(`/ipfs/${root}/old`)).body.toString(), /no link named/)
  })

  it('answers 500 if _redirects is invalid or too large', async () => {
    for (const content of ['/a /b 301!', 'a b', `#${'x'.repeat(70_000)}`]) {
      const other = await serveFiles([{ path: 'x/_redirects', content }])
      const name = `${CID.parse(other.root).toV1().toString(base32)}.ipfs.localhost`
      const { status, body } = await other.get('/a', { Host: name })
      assert.equal(status, 500)
      assert.match(body.toString(), /_redirects/)
      await other.stop()
    }
  })
})
