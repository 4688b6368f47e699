/** Host names, IPNS names and DNSLink in the gateway. */

import assert from 'node:assert/strict'
import { after, describe, it } from 'node:test'
import { ApiError } from '@quorate/client/api'
import { serveFiles } from './gateway-server.ts'

const PEER_ID = '12D3KooWRBy97UB99e3J6hiPesre1MZeuNQvfan4gBziswrRJsNK'
const KEY = 'k51qzi5uqu5dlvj2baxnqndepeb86cbk3ng7n3i46uzyxzyqj2xjonzllnv0v8'

const { get, root, names, resolved, pinned, stop } = await serveFiles(
  [
    { path: 'top/v1/a.txt', content: 'first' },
    { path: 'top/v2/a.txt', content: 'second' },
    { path: 'top/v2/_redirects', content: '/* /a.txt 404' }
  ],
  {},
  { allowedHosts: ['*.example.org'], subdomainHosts: ['example.net'], trustedProxies: ['127.0.0.1'] }
)
after(stop)
const version = (folder: string) => ({ root, segments: [folder], ttlMs: 90_500 })
const text = async (path: string, host = '127.0.0.1') => (await get(path, { Host: host })).body.toString()

describe('names in the gateway', () => {
  it('follows a name when it changes, and lets caches keep an answer only as long as the name', async () => {
    names.set(KEY, version('v1'))
    const { body, headers } = await get(`/ipns/${KEY}/a.txt`)
    assert.deepEqual([String(body), headers['cache-control']], ['first', 'public, max-age=90'])
    assert.equal(headers['x-ipfs-path'], `/ipns/${KEY}/a.txt`)
    names.set(KEY, version('v2'))
    assert.equal(await text(`/ipns/${KEY}/a.txt`), 'second')
    assert.equal((await get(`/ipns/${PEER_ID}/a.txt?b`)).headers.location, `/ipns/${KEY}/a.txt?b`)
    pinned.delete(root)
    assert.equal((await get(`/ipns/${KEY}/a.txt`)).status, 404)
    pinned.add(root)
    names.delete(KEY)
    assert.equal((await get(`/ipns/${KEY}/a.txt`)).status, 502)
  })

  it('sends the record of a key, and of nothing else', async () => {
    const { body, headers } = await get(`/ipns/${KEY}?format=ipns-record`)
    assert.deepEqual([String(body), headers['cache-control']], ['record', 'public, max-age=60'])
    for (const path of [`/ipns/${KEY}/a`, '/ipns/example.org', `/ipfs/${root}`])
      assert.equal((await get(`${path}?format=ipns-record`)).status, 400, path)
  })

  it('serves a site under its domain with its rules, and other content there only as downloads', async () => {
    const Host = 'blog.example.org'
    names.set(Host, version('v2'))
    assert.equal(await text('/a.txt', `${Host}:8080`), 'second')
    const other = await get(`/ipfs/${root}/v1/a.txt`, { Host })
    assert.deepEqual([other.status, String(other.body)], [404, 'second'])
    assert.equal(await text(`/ipfs/${root}/v1/a.txt?format=raw`, Host), 'first')
    names.set(Host, new ApiError('ipfs-timeout', 'DNS does not answer'))
    assert.equal((await get(`/ipfs/${root}/v1/a.txt`, { Host })).status, 504)
  })

  it('serves paths under each allowed host without a DNSLink, and asks DNS once', async () => {
    names.set('down.example.org', new ApiError('ipfs-timeout', 'DNS does not answer'))
    const hosts = ['files.ipfs.example.org', 'bafy.ipns.example.org', 'down.example.org']
    resolved.length = 0
    for (const host of [...hosts, ...hosts, 'peer.local'])
      assert.equal(await text(`/ipfs/${root}/v1/a.txt`, host), 'first', host)
    assert.deepEqual(resolved, hosts)
  })

  it('says why a host has no site', async () => {
    assert.match(await text('/', 'wiki.internal'), /"wiki.internal" is not a site.* not in api.gateway.allowed_hosts/)
    assert.match(await text('/', 'example.net'), /it is in api.gateway.subdomain_hosts/)
    assert.match(await text('/ipfs/'), /the path names nothing/)
    for (const host of ['127.0.0.1:8080', '[::1]:8080', 'localhost', 'backend'])
      assert.match(await text('/', host), /must pass on the Host header/)
  })

  it('gives each CID and name a host under subdomain_hosts', async () => {
    names.set('my-blog.example.com', version('v1'))
    const proxy = { 'X-Forwarded-Host': 'example.net', 'X-Forwarded-Proto': 'https' }
    const host = 'my--blog-example-com.ipns.example.net'
    assert.equal((await get('/ipns/my-blog.example.com/a+b?c', proxy)).headers.location, `https://${host}/a+b?c`)
    assert.equal(await text('/a.txt', host), 'first')
    assert.equal(await text(`http://${host}/a.txt`, host), 'first')
    assert.equal((await get(`/ipfs/${root}`, proxy)).headers.location, `https://${root}.ipfs.example.net/`)
    assert.equal((await get('/', { Host: 'wrong.ipfs.example.net' })).status, 400)
    assert.equal((await get('/ipns/other.example%23/', proxy)).status, 400)
  })
})
