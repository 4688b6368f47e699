import assert from 'node:assert/strict'
import { after, describe, it } from 'node:test'
import type { HttpApiSection } from '../../../config/src/sections/api.ts'
import { publicNodes } from '../../../service/src/agent/shared/public-nodes.ts'
import { NameResolver } from '../../../service/src/features/names/resolve/name-resolver.ts'
import { examplePin, section } from '../../../service/test/api/rest/api-server.ts'
import { silent } from '../../../service/test/cluster/consensus/fakes.ts'
import { newName } from '../../../service/test/features/names/fixtures.ts'
import { createGateway } from '../../src/gateway.ts'
import type { PeerRecord } from '../../src/routing/peer-records.ts'
import { nodeRecord } from '../../src/routing/peer-records.ts'

const RECORD = 'application/vnd.ipfs.ipns-record'
const pinned = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'
const pinnedV1 = 'bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354'
const unknown = 'bafkreibme22gw2h7y2h7tg2fhqotaqjucnbc24deqo72b6mkl2egezxhvy'
const holder = 'QmYyQSo1c1Ym7orWxLYvCrM2EmxFTANf8wXmmE7DWjhx5N'
const addresses = ['/dns4/a.example.org/tcp/443/tls/ws', '/ip4/10.0.0.1/tcp/4001', '/ip4/127.0.0.1/tcp/4001']

const running: { stop(): Promise<void> }[] = []
after(() => Promise.all(running.map((gateway) => gateway.stop())))

async function serve(settings: Partial<HttpApiSection> = {}) {
  const gateway = createGateway(
    {
      pins: {
        get: async (cid) => (cid === pinned ? { ...examplePin, cid, allocations: ['a'] } : undefined),
        refresh: async () => false,
        listed: {} as never,
        scan: {} as never,
        claims: {} as never
      },
      connector: { getBlock: () => Promise.reject(new Error('not here')) },
      peer: { blocks: { async *read() {} }, ownerClaims: {} as never },
      names: new NameResolver({ routing: undefined, dnsServers: ['127.0.0.1:1'] }),
      publicNodes: () => [
        { member: 'a', isOwn: false, id: holder, addresses: addresses.map((one) => `${one}/p2p/${holder}`) },
        { member: 'b', isOwn: true, id: pinned, addresses }
      ],
      logger: silent
    },
    { ...section, corsAllowedOrigins: ['*'], subdomainHosts: [], ...settings }
  )
  await gateway.start()
  running.push(gateway)
  const port = gateway.addresses()[0]!.split('/').at(-1)
  const ask = (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${port}/routing/v1/${path}`, init)
  const addressesAt = async (path: string, headers = {}) => {
    const lists = (await (await ask(path, { headers })).json()) as Record<string, PeerRecord[]>
    return lists[path.startsWith('peers') ? 'Peers' : 'Providers']!.map(({ Addrs }) => Addrs)
  }
  const put = (name: string, body: Uint8Array, headers = {}) =>
    ask(`ipns/${name}`, { method: 'PUT', body: Buffer.from(body), headers: { 'content-type': RECORD, ...headers } })
  return { ask, addressesAt, put, own: `/ip4/127.0.0.1/tcp/${port}/http` }
}

describe('/routing/v1', () => {
  it('names the gateway and the holders of a pin, with the addresses that the caller can use', async () => {
    const { addressesAt, own } = await serve()
    assert.deepEqual(await addressesAt(`providers/${pinnedV1}`), [[own], addresses])
    assert.deepEqual(await addressesAt(`peers/${holder}`, { via: '1.1 proxy' }), [[addresses[0]]])
    assert.deepEqual(await addressesAt(`providers/${unknown}`), [])
    assert.deepEqual(await addressesAt(`peers/${(await newName()).name}`), [])
  })

  it('filters, and streams to pages of any origin', async () => {
    const { ask, addressesAt, own } = await serve()
    assert.deepEqual(await addressesAt(`providers/${pinned}?filter-addrs=TCP,!ip4`), [[addresses[0]]])
    assert.deepEqual(await addressesAt(`providers/${pinned}?filter-protocols=transport-ipfs-gateway-http`), [[own]])
    const answer = await ask(`providers/${pinned}`, {
      headers: { accept: 'application/x-ndjson', origin: 'https://app.example.org' }
    })
    assert.equal(answer.headers.get('access-control-allow-origin'), '*')
    assert.match(answer.headers.get('cache-control')!, /^private, max-age=300/)
    assert.equal(JSON.parse((await answer.text()).split('\n')[1]!).ID, holder)
  })

  it('refuses invalid requests', async () => {
    const { ask } = await serve()
    const expected = { 'providers/x': 422, 'peers/x': 422, 'ipns/x': 400, other: 400, 'dht/closest/peers/x': 501 }
    for (const [path, status] of Object.entries(expected)) assert.equal((await ask(path)).status, status, path)
    assert.equal((await ask(`ipns/${holder}`, { headers: { accept: 'text/html' } })).status, 406)
  })

  it('takes a record only from a caller that may pin', async () => {
    const { name, sign } = await newName()
    const record = await sign(`/ipfs/${pinned}`, 1)
    assert.equal((await (await serve()).put(name, record)).status, 401)
    assert.equal((await (await serve({ anonymousRole: 'read' })).put(name, record)).status, 403)
    const { ask, put } = await serve({ anonymousRole: 'pin' })
    assert.equal((await put(name, record, { 'content-type': 'text/plain' })).status, 406)
    assert.equal((await put(holder, record)).status, 400)
    assert.match((await ask(`ipns/${name}`)).headers.get('content-type')!, /^text\/plain/)
    assert.equal((await put(name, record)).status, 200)
    const answer = await ask(`ipns/${name}`, { headers: { accept: RECORD } })
    assert.deepEqual(await answer.bytes(), new Uint8Array(record))
    assert.match(answer.headers.get('cache-control')!, /^public, max-age=30,/)
  })

  it('tells a caller behind a proxy of no name that only a local network knows', () => {
    const local = ['/dns/a-0.a.default.svc.cluster.local/tcp/4001', '/dns/peer0/tcp/4001']
    const node = { member: 'a', isOwn: false, id: holder, addresses: [...local, ...addresses, '/ip6/2a00::1/tcp/4001'] }
    const request = { headers: { 'x-forwarded-for': '44.0.0.1' }, socket: { remoteAddress: '10.0.0.9' } }
    assert.deepEqual(nodeRecord(node, request as never).Addrs, [addresses[0], '/ip6/2a00::1/tcp/4001'])
  })

  it('tells of no node that is private, down, or only stores', () => {
    const members = [{ id: 'a' }, { id: 'b', status: 'failed' }, { id: 'c', storing: 'extra' }]
    const listed = (ipfsConnector: object) =>
      publicNodes(
        { ipfsConnector } as never,
        'own',
        { list: () => members.map((member) => ({ status: 'alive', ...member })) as never },
        { id: () => undefined, nodeOf: () => holder, addressesOf: () => addresses }
      ).map(({ member }) => member)
    assert.deepEqual(listed({ kind: 'embedded', network: 'public' }), ['a'])
    assert.deepEqual(listed({ kind: 'embedded', network: 'private' }), [])
    assert.deepEqual(listed({ kind: 'ipfshttp' }), [])
  })
})
