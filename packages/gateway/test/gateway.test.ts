/** Requests to the gateway, for a small tree of files in memory. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { encode } from '@ipld/dag-pb'
import { blockKey, matchesCid } from '@quorate/ipfs/dag'
import { base32 } from 'multiformats/bases/base32'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'
import { identity } from 'multiformats/hashes/identity'
import { readCar, serveFiles } from './gateway-server.ts'

const text = 'hello gateway\n'
const large = Buffer.alloc(700_000, 'abcdefg')
const files = [
  { path: 'docs/hello.txt', content: text },
  { path: 'docs/large.bin', content: large },
  { path: 'docs/a <b> & "ü".txt', content: 'odd' },
  { path: 'docs/site/index.html', content: '<!doctype html><p>site' },
  { path: 'docs/site/style.css', content: 'p{}' }
]

describe('the gateway', () => {
  let served: Awaited<ReturnType<typeof serveFiles>>
  let [cids, blocks]: [Map<string, CID>, Map<string, Uint8Array>] = [new Map(), new Map()]
  let port: number
  let root: string
  const get = (path: string, headers: Record<string, string> = {}, method = 'GET') => served.get(path, headers, method)
  before(async () => {
    served = await serveFiles(files)
    ;({ cids, blocks, port, root } = served)
  })
  after(() => served.stop())

  it('sends a file with its type, and says that it never changes', async () => {
    const { status, headers, body } = await get(`/ipfs/${root}/hello.txt`)
    assert.deepEqual([status, body.toString()], [200, text])
    assert.equal(headers['content-type'], 'text/plain; charset=utf-8')
    assert.match(headers['cache-control']!, /immutable/)
    assert.equal(headers['x-ipfs-path'], `/ipfs/${root}/hello.txt`)
    assert.equal(headers['x-ipfs-roots'], `${root},${cids.get('docs/hello.txt')}`)
    const again = await get(`/ipfs/${root}/hello.txt`, { 'If-None-Match': `"other", W/${headers.etag}` })
    assert.deepEqual([again.status, again.body.length], [304, 0])
  })

  it('sends parts of a file', async () => {
    const path = `/ipfs/${root}/large.bin`
    const cases: [string, number, number][] = [
      ['bytes=300000-300009', 300_000, 300_010],
      ['bytes=699990-', 699_990, 700_000],
      ['bytes=-7', 699_993, 700_000],
      ['bytes=0-9999999', 0, 700_000]
    ]
    for (const [range, start, end] of cases) {
      const { status, headers, body } = await get(path, { Range: range })
      assert.equal(status, 206, range)
      assert.equal(headers['content-range'], `bytes ${start}-${end - 1}/700000`)
      assert.ok(body.equals(large.subarray(start, end)), range)
    }
    assert.equal((await get(path, { Range: 'bytes=700000-' })).status, 416)
    const head = await get(path, {}, 'HEAD')
    assert.deepEqual([head.status, head.headers['content-length'], head.body.length], [200, '700000', 0])
  })

  it('sends the target of a symbolic link', async () => {
    // The block is in the CID: DAG-PB around a UnixFS node of type 4 with the data "a".
    const link = CID.createV1(0x70, identity.digest(Buffer.from([0x0a, 5, 0x08, 4, 0x12, 1, 0x61])))
    const { status, headers, body } = await get(`/ipfs/${link}`)
    assert.deepEqual([status, headers['content-type'], body.toString()], [200, 'inode/symlink', 'a'])
  })

  it('lists a directory, with names escaped, or sends its index.html', async () => {
    const moved = await get(`/ipfs/${root}?x=1`)
    assert.deepEqual([moved.status, moved.headers.location], [301, `/ipfs/${root}/?x=1`])
    const page = (await get(`/ipfs/${root}/`)).body.toString()
    assert.match(page, /a &lt;b&gt; &amp; &quot;ü&quot;\.txt/)
    assert.match(page, /href="\.\/a%20%3Cb%3E%20%26%20%22%C3%BC%22\.txt"/)
    const site = await get(`/ipfs/${root}/site/`)
    assert.deepEqual(
      [site.body.toString(), site.headers['content-type']],
      ['<!doctype html><p>site', 'text/html; charset=utf-8']
    )
    assert.equal((await get(`/ipfs/${root}/a%20%3Cb%3E%20%26%20%22%C3%BC%22.txt`)).body.toString(), 'odd')
  })

  it('gives each content its own host name, so that pages cannot read the data of others', async () => {
    const host = `${CID.parse(root).toV1().toString(base32)}.ipfs.localhost:${port}`
    const moved = await get(`/ipfs/${root}/site/?a=b`, { Host: `localhost:${port}` })
    assert.deepEqual([moved.status, moved.headers.location], [301, `http://${host}/site/?a=b`])
    const { status, body } = await get('/hello.txt', { Host: host })
    assert.deepEqual([status, body.toString()], [200, text])
    assert.match((await get('/', { Host: host })).body.toString(), /hello\.txt/)
  })

  it('sends blocks and CAR files that can be verified', async () => {
    const raw = await get(`/ipfs/${root}/hello.txt?format=raw`)
    assert.ok(matchesCid(cids.get('docs/hello.txt')!, raw.body))
    const byHeader = await get(`/ipfs/${root}/hello.txt`, { Accept: 'application/vnd.ipld.raw' })
    assert.ok(byHeader.body.equals(raw.body))
    const all = readCar((await get(`/ipfs/${root}?format=car`)).body)
    assert.equal(all.length, blocks.size)
    const part = readCar((await get(`/ipfs/${root}/hello.txt?format=car`)).body)
    assert.deepEqual(part.map(String), [root, String(cids.get('docs/hello.txt'))])
    assert.equal(readCar((await get(`/ipfs/${root}?format=car&dag-scope=entity`)).body).length, 1)
  })

  it('does not serve what the cluster does not hold', async () => {
    const other = cids.get('docs/site')!
    const { status, body } = await get(`/ipfs/${other}/index.html`)
    assert.equal(status, 404)
    assert.match(body.toString(), /serves only content that is pinned/)
    // A directory whose block is in the CID, so that anybody can make one for any content.
    const around = (cid: CID): CID => {
      const bytes = encode({ Data: Uint8Array.of(0x08, 1), Links: [{ Name: 'a', Hash: cid, Tsize: 1 }] })
      return CID.createV1(0x70, identity.digest(bytes))
    }
    assert.equal((await get(`/ipfs/${around(other)}/a/index.html`)).status, 404)
    assert.equal((await get(`/ipfs/${around(around(other))}/a/a/index.html`)).status, 404)
    const text = CID.createV1(0x55, identity.digest(Buffer.from('text')))
    assert.equal((await get(`/ipfs/${around(text)}/a`)).body.toString(), 'text')
  })

  it('serves a pin that another peer has just acknowledged', async (t) => {
    const other = await serveFiles(files)
    t.after(() => other.stop())
    const site = other.cids.get('docs/site')!.toString()
    assert.equal((await other.get(`/ipfs/${site}/style.css`)).status, 404)
    other.committed.add(site)
    assert.equal((await other.get(`/ipfs/${site}/style.css`)).body.toString(), 'p{}')
  })

  it('keeps little of a directory in memory whose names are very long', async (t) => {
    const other = await serveFiles([{ path: 'a/b', content: 'x' }])
    t.after(() => other.stop())
    const put = (cid: CID, links: readonly (readonly [string, CID])[]): void => {
      // A UnixFS node of type 5 with an empty bit field, Murmur3 as its hash function, and 256 branches.
      const Data = Uint8Array.of(0x08, 5, 0x12, 1, 0, 0x28, 0x22, 0x30, 0x80, 2)
      other.blocks.set(blockKey(cid), encode({ Data, Links: links.map(([Name, Hash]) => ({ Name, Hash, Tsize: 1 })) }))
    }
    const leaf = other.cids.get('a/b')!
    const shards = [1, 2, 3, 4, 5].map((at) => CID.createV1(0x70, create(0x12, new Uint8Array(32).fill(at))))
    for (const shard of shards) put(shard, [[`00${'n'.repeat(1_000_000)}`, leaf]])
    put(
      CID.parse(other.root),
      shards.map((shard, at) => [`1${at}`, shard])
    )
    const page = await other.get(`/ipfs/${other.root}/`, { accept: 'text/html' })
    assert.match(page.body.toString('latin1', page.body.length - 100), /Only the first 3 entries are listed/)
    // A program that copies the listing would not see that sentence.
    const forProgram = await other.get(`/ipfs/${other.root}/`)
    assert.equal(forProgram.status, 413)
    assert.match(String(forProgram.body), /a listing can show only 3 of the entries .* \?format=tar/)
    assert.match(
      String((await other.get(`/ipfs/${other.root}?format=tar`)).body),
      /the path of .* has more than 4096 characters/
    )
  })

  it('puts a name with a backslash into a TAR file, unless it leads out of the folder', async (t) => {
    const tarOf = async (name: string): Promise<Buffer> => {
      const other = await serveFiles([{ path: `a/${name}`, content: 'x' }])
      t.after(() => other.stop())
      return (await other.get(`/ipfs/${other.root}?format=tar`)).body
    }
    assert.ok((await tarOf('back\\slash')).includes('/back\\slash'))
    assert.match(String(await tarOf('x\\..\\..\\y')), /^a TAR file cannot have the name/)
  })

  it('explains what is wrong with a request', async () => {
    const wrong: [string, number, RegExp][] = [
      ['/ipfs/nonsense', 400, /"nonsense" is not a CID/],
      [`/ipfs/${root}/nothing`, 404, /no link named "nothing"/],
      [`/ipfs/${root}%2Fa`, 400, /contains an escaped slash/],
      [`/ipfs/${root}/a%00b`, 400, /contains a zero/],
      [`/ipfs/${root}/..%2Fbafkqaaa`, 400, /leads above its root/],
      [`/ipfs/${root}/%zz`, 400, /not a valid url component/],
      [`/ipfs/${root}?format=dag-json`, 406, /does not convert/],
      [`/ipfs/${root}?format=car&dag-scope=x`, 400, /none of block/],
      ['/ipns/example.org', 404, /example.org/],
      ['/pins', 404, /not found/]
    ]
    for (const [path, status, message] of wrong) {
      const answer = await get(path)
      assert.equal(answer.status, status, path)
      assert.match(answer.body.toString(), message)
    }
  })
})
