import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { IpfsConnector } from '@quorate/ipfs'
import * as fc from 'fast-check'
import { LookupCache } from '../../../src/features/names/resolve/lookup-cache.ts'
import { NameResolver } from '../../../src/features/names/resolve/name-resolver.ts'
import { resolvingNames } from '../../../src/features/names/resolve/resolving-connector.ts'
import { newName, serveDns } from './fixtures.ts'

const one = 'bafkreibme22gw2h7y2h7tg2fhqotaqjucnbc24deqo72b6mkl2egezxhvy'
const two = 'bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354'

/** A resolver whose routers answer with `records`, and whose DNS server with `zone`. */
async function setUp(zone: Parameters<typeof serveDns>[0] = {}, records: Uint8Array[] = []) {
  const dns = await serveDns(zone)
  const names = new NameResolver({ routing: { getNameRecords: async () => records }, dnsServers: [dns.address] })
  const stack = new DisposableStack()
  stack.use(dns)
  stack.use(names)
  return { names, asked: dns.asked, [Symbol.dispose]: () => stack.dispose() }
}

describe('DNSLink', () => {
  it('joins the strings of a record, and takes the first valid link of several', async () => {
    const links = [['v=spf1'], [`dnslink=/ipfs/${two}`], ['dnslink=/ipfs/', one, '/ü'], ['dnslink=/ipfs/a']]
    using peer = await setUp({ '_dnslink.site.test': links })
    const { root, segments } = await peer.names.resolve('Site.Test.')
    assert.deepEqual([root, segments], [one, ['ü']])
  })

  it('remembers answers and failures for a time, and serves an old answer while the DNS fails', async (t) => {
    t.mock.timers.enable({ apis: ['Date'], now: Date.now() })
    const zone: Parameters<typeof serveDns>[0] = { '_dnslink.site.test': [[`dnslink=/ipfs/${one}`]] }
    using peer = await setUp(zone)
    await peer.names.resolve('site.test')
    await assert.rejects(peer.names.resolve('none.test'), { code: 'content-not-found', message: /_dnslink.none.test/ })
    zone['_dnslink.site.test'] = zone['_dnslink.none.test'] = [[`dnslink=/ipfs/${two}`]]
    assert.deepEqual(await peer.names.resolve('site.test'), { root: one, segments: [], ttlMs: 60_000 })
    await assert.rejects(peer.names.resolve('none.test'))
    t.mock.timers.tick(60_000)
    for (const name of ['site.test', 'none.test']) assert.equal((await peer.names.resolve(name)).root, two)
    zone['_dnslink.site.test'] = 'fails'
    delete zone['_dnslink.none.test']
    t.mock.timers.tick(60_000)
    assert.deepEqual(await peer.names.resolve('site.test'), { root: two, segments: [], ttlMs: 0 })
    await assert.rejects(peer.names.resolve('site.test', { isFresh: true }), { code: 'ipfs-timeout' })
    await assert.rejects(peer.names.resolve('none.test'), { code: 'content-not-found' })
  })

  it('asks again after the clock was set back', async (t) => {
    t.mock.timers.enable({ apis: ['Date'], now: Date.now() })
    const zone: Parameters<typeof serveDns>[0] = { '_dnslink.site.test': [[`dnslink=/ipfs/${one}`]] }
    using peer = await setUp(zone)
    await peer.names.resolve('site.test')
    await assert.rejects(peer.names.resolve('none.test'), { code: 'content-not-found' })
    zone['_dnslink.site.test'] = zone['_dnslink.none.test'] = [[`dnslink=/ipfs/${two}`]]
    t.mock.timers.setTime(Date.now() - 86_400_000)
    for (const name of ['site.test', 'none.test']) assert.equal((await peer.names.resolve(name)).root, two)
  })

  it('refuses a circle, and asks no server for an invalid name', async () => {
    using peer = await setUp({ '_dnslink.a.test': [['dnslink=/ipns/a.test']] })
    for (const name of ['', 'word', 'a..test', 'a b.test', `${'a'.repeat(64)}.test`, `${'a.'.repeat(130)}test`])
      await assert.rejects(peer.names.resolve(name), { code: 'bad-request' })
    assert.deepEqual(peer.asked, [])
    await assert.rejects(peer.names.resolve('a.test'), /circle/)
  })
})

describe('IPNS', () => {
  it('takes the valid record with the highest sequence number, and never goes back', async () => {
    const [{ name, sign }, other] = [await newName(), await newName()]
    const old = await sign(`/ipfs/${one}`, 1)
    const invalid = [await other.sign(`/ipfs/${one}`, 9), await sign(`/ipfs/${one}`, 9, -1000), new Uint8Array(3)]
    const records = [old, ...invalid, await sign(`/ipfs/${two}`, 2)]
    using peer = await setUp({}, records)
    assert.equal((await peer.names.resolve(name)).root, two)
    records.pop()
    assert.equal((await peer.names.resolve(name, { isFresh: true })).root, two)
    await assert.rejects(peer.names.put(name, old), /sequence number 1 is older/)
  })

  it('stops serving a record when it expires', async (t) => {
    t.mock.timers.enable({ apis: ['Date'], now: Date.now() })
    const { name, sign } = await newName()
    using peer = await setUp()
    await peer.names.put(name, await sign(`/ipfs/${one}`, 1, 10_000))
    assert.ok((await peer.names.resolve(name)).ttlMs <= 10_001)
    t.mock.timers.tick(10_002)
    await assert.rejects(peer.names.resolve(name), { code: 'content-not-found' })
  })

  it('refuses any bytes that are not a record', async () => {
    const { name } = await newName()
    using peer = await setUp()
    const refuses = (bytes: Uint8Array) => assert.rejects(peer.names.put(name, bytes), { code: 'bad-request' })
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), refuses))
  })

  it('gives the embedded node the current path at the end of a chain of names', async () => {
    const { name, sign } = await newName()
    const zone = { '_dnslink.site.test': [[`dnslink=/ipfs/${two}`]] }
    using peer = await setUp(zone, [await sign(`/ipfs/${one}/a`, 1)])
    await peer.names.resolve('site.test')
    zone['_dnslink.site.test'] = [[`dnslink=/ipns/${name}/b`]]
    const node = { embedded: {}, resolve: async (path: string) => path } as IpfsConnector
    assert.equal(await resolvingNames(node, peer.names).resolve('/ipns/site.test/c'), `/ipfs/${one}/a/b/c`)
  })
})

describe('a flood of new names', () => {
  it('starts few lookups, and stops neither a known name nor the API', async () => {
    const stopping = new AbortController()
    let started = 0
    const lookUp = async (name: string) => {
      started++
      if (name.startsWith('slow')) await new Promise(() => undefined)
      return { value: started, freshUntilMs: 0, usableUntilMs: 0 }
    }
    const cache = new LookupCache({ lookUp, timeoutMs: 60_000, stopping: stopping.signal })
    await cache.get('known', {})
    const flood = Promise.allSettled(Array.from({ length: 500 }, (_, at) => cache.get(`slow${at % 250}`, {})))
    await assert.rejects(cache.get('new', {}), { code: 'rate-limited' })
    assert.equal((await cache.get('known', {})).value, 34)
    assert.equal((await cache.get('new', { isFresh: true })).value, 35)
    stopping.abort()
    await flood
  })

  it('is limited in its rate', async (t) => {
    t.mock.method(performance, 'now', () => 1000)
    const lookUp = async () => ({ value: 0, freshUntilMs: 0, usableUntilMs: 0 })
    const cache = new LookupCache({ lookUp, timeoutMs: 60_000, stopping: new AbortController().signal })
    for (let at = 0; at < 200; at++) await cache.get(`name${at}`, {})
    await assert.rejects(cache.get('another', {}), { code: 'rate-limited' })
  })
})
