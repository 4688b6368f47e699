/** Calls the API with the npm package `consul`, and with `fetch` where the package hides details. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { ApiError, type GroupMember } from '@quorate/client/api'
import type { AccessTokens, HttpAgent, StoredToken } from '@quorate/ports'
import Consul from 'consul'
import { defaultDocument } from '../../../config/src/document.ts'
import { readDocument } from '../../../config/src/load.ts'
import { objectAt } from '../../../config/src/schema.ts'
import { readService } from '../../../config/src/services/read-definition.ts'
import type { NodeServices } from '../../../config/src/services/types.ts'
import { ipfsClusterSecret } from '../../../config/test/ipfs-cluster-folder.ts'
import { rememberSender } from '../../../http/src/authenticate.ts'
import { clusterTokens } from '../../../service/src/cluster/access/cluster-tokens.ts'
import { silent, until } from '../../../service/test/cluster/consensus/fakes.ts'
import { groupMember as member } from '../../../service/test/cluster/members/group-member.ts'
import { Catalog } from '../../src/catalog/catalog.ts'
import { registerBuiltIn } from '../../src/catalog/register-built-in.ts'
import { ServiceRegistry } from '../../src/catalog/registry.ts'
import { createConsulApi } from '../../src/consul/consul-api.ts'

const one = member('a', 'agent-one', '/ip4/172.20.20.10/tcp/9096')
const two = member('b', 'agent-two', '/ip4/172.20.20.11/tcp/9096', { role: 'client', tags: { rack: 'r7' } })

async function serve(initial: readonly GroupMember[], settings = {}, tokens?: AccessTokens) {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-consul-'))
  after(() => rm(folder, { recursive: true }))
  const registry = new ServiceRegistry({
    configured: { services: [], checks: [] },
    file: join(folder, 'services.json'),
    logger: silent
  })
  await registry.start()
  after(() => registry.stop())
  const state = {
    members: initial,
    published: new Map<string, NodeServices>(),
    /** How often the members were read. While a request waits, this happens again and again. */
    reads: 0,
    leader: 'a' as string | undefined,
    refresh: async () => false,
    /** What the agent was told to do. */
    calls: [] as unknown[]
  }
  const agent = {
    datacenters: {
      local: 'dc1',
      list: async () => [{ name: 'dc1' }],
      members: () => [],
      request: () => Promise.reject(new ApiError('unknown-datacenter', 'there is no such datacenter'))
    },
    info: () => ({ bootstrapMode: 'single', clusterId: 'c', waitingFor: '' }),
    members: () => {
      state.reads++
      return state.members
    },
    join: async (addresses: readonly string[]) => {
      state.calls.push(['join', ...addresses])
      return addresses.includes('10.9.9.9')
        ? { joined: 0, errors: [{ address: '10.9.9.9', error: 'no answer' }] }
        : { joined: 1, errors: [] }
    },
    forceLeave: async (name: string) => void state.calls.push(['force-leave', name]),
    leave: async () => void state.calls.push(['leave'])
  } as unknown as HttpAgent
  const document = defaultDocument({ kind: 'embedded' })
  Object.assign(objectAt(document, ['cluster'])!, { secret: ipfsClusterSecret })
  Object.assign(objectAt(document, ['api', 'consul'])!, {
    http_listen_multiaddress: '/ip4/127.0.0.1/tcp/0',
    ...settings
  })
  const api = createConsulApi(
    {
      catalog: new Catalog({ agent, own: () => registry.current(), published: (id) => state.published.get(id) }, 'a'),
      registry,
      agent,
      pins: { refresh: () => state.refresh() },
      peer: {} as never,
      ownRaft: () => undefined,
      leader: () => state.leader,
      version: '1.2.3',
      ...(tokens && { tokens }),
      logger: silent
    },
    readDocument(document, '/q', {}, 'service.json').api.consul!
  )
  await api.start()
  after(() => api.stop())
  const port = Number(api.addresses()[0]?.split('/').at(-1))
  const get = (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${port}/v1/${path}`, init)
  return { state, port, get, api, agent, registry, consul: new Consul({ host: '127.0.0.1', port }) }
}

describe('the npm package consul', async () => {
  const { consul, state } = await serve([
    one,
    two,
    member('c', 'agent-three', '/ip4/172.20.20.12/tcp/9096', { status: 'left' })
  ])

  it('reads the leader', async () => {
    assert.equal(await consul.status.leader(), '172.20.20.10:9096')
  })

  it('reads this node and the members', async () => {
    const self = await consul.agent.self()
    assert.deepEqual(
      [self.Config.NodeName, self.Config.Datacenter, self.Config.Server, self.Config.Version],
      ['agent-one', 'dc1', true, '1.2.3']
    )
    const members: { Name: string; Status: number; Tags: Record<string, string> }[] = await consul.agent.members()
    assert.deepEqual(
      members.map(({ Name, Status, Tags }) => [Name, Status, Tags.role]),
      [
        ['agent-one', 1, 'consul'],
        ['agent-three', 3, 'consul'],
        ['agent-two', 1, 'node']
      ]
    )
    assert.deepEqual(await consul.agent.members({ wan: true }), [])
  })

  it('reads nodes, services and checks', async () => {
    assert.deepEqual(await consul.catalog.datacenters(), ['dc1'])
    const nodes: { Node: string; Address: string; Meta: object }[] = await consul.catalog.node.list()
    assert.deepEqual(
      nodes.map(({ Node, Address, Meta }) => [Node, Address, Meta]),
      [
        ['agent-one', '172.20.20.10', { peer_id: 'a' }],
        ['agent-two', '172.20.20.11', { peer_id: 'b', rack: 'r7' }]
      ]
    )
    assert.deepEqual(await consul.catalog.service.list(), { consul: [] })
    const [server] = await consul.catalog.service.nodes('consul')
    assert.deepEqual([server.Node, server.ServicePort], ['agent-one', 9096])
    assert.equal((await consul.catalog.node.services('agent-two')).Node.Address, '172.20.20.11')
    const [healthy] = await consul.health.service({ service: 'consul', passing: true })
    assert.deepEqual([healthy.Service.Service, healthy.Checks[0].Status], ['consul', 'passing'])
    assert.equal((await consul.health.node('agent-two'))[0]?.CheckID, 'serfHealth')
    assert.deepEqual(await consul.health.state('critical'), [])
  })

  it('joins, leaves, and removes failed nodes', async () => {
    await consul.agent.join('/ip4/10.0.0.1/tcp/9096')
    await consul.agent.join('10.0.0.2')
    await consul.agent.forceLeave('agent-two')
    await assert.rejects(consul.agent.join('10.9.9.9'), /no answer/)
    await assert.rejects(consul.agent.forceLeave('nobody'), /No node found with name 'nobody'/)
    assert.deepEqual(state.calls, [
      ['join', '/ip4/10.0.0.1/tcp/9096'],
      ['join', '10.0.0.2'],
      ['force-leave', 'agent-two'],
      ['join', '10.9.9.9']
    ])
  })

  it('watches the nodes', async () => {
    const watch = consul.watch({ method: consul.catalog.node.list, options: { wait: '60s' } })
    const names: string[][] = []
    const finished = new Promise<void>((resolve, reject) => {
      watch.on('error', reject)
      watch.on('change', (nodes: { Node: string }[]) => {
        names.push(nodes.map(({ Node }) => Node))
        if (names.length === 1) state.members = [one]
        else resolve()
      })
    })
    await finished
    watch.end()
    assert.deepEqual(names, [['agent-one', 'agent-two'], ['agent-one']])
  })
})

/** Resolves when the catalog was read so many times more, which a waiting request does until something changes. */
async function untilRead(state: { readonly reads: number }, times: number): Promise<void> {
  const { reads } = state
  await until(() => state.reads >= reads + times)
}

describe('a read that waits', () => {
  it('answers when its own result changes, with a higher index', async () => {
    const { get, state } = await serve([one, two])
    const first = await get('health/state/critical')
    const index = first.headers.get('X-Consul-Index')!
    assert.ok(Number(index) > 0)
    const waiting = get(`health/state/critical?index=${index}&wait=60s`)
    await untilRead(state, 3)
    // Another change of the catalog does not end the wait.
    state.members = [one, { ...two, tags: { rack: 'r8' } }]
    const nodes = await get(`catalog/nodes?index=${index}&wait=60s`)
    assert.equal(((await nodes.json()) as { Meta: { rack?: string } }[])[1]?.Meta.rack, 'r8')
    state.members = [one, { ...two, status: 'failed' }]
    const answer = await waiting
    assert.deepEqual(
      ((await answer.json()) as { Node: string }[]).map(({ Node }) => Node),
      ['agent-two']
    )
    assert.ok(Number(answer.headers.get('X-Consul-Index')) > Number(index))
  })

  it('answers also when another request finds the change first', async () => {
    const { get, state } = await serve([one])
    const index = (await get('catalog/nodes')).headers.get('X-Consul-Index')
    const waiting = get(`catalog/nodes?index=${index}&wait=60s`)
    await untilRead(state, 3)
    state.members = [one, two]
    while (((await (await get('catalog/nodes')).json()) as unknown[]).length < 2);
    assert.equal(((await (await waiting).json()) as unknown[]).length, 2)
  })

  it('tells nothing when the access token was revoked meanwhile', async () => {
    const records = new Map<string, StoredToken>()
    const tokens = clusterTokens({
      records: () => records,
      create: async (record) => void records.set(record.id, record),
      revoke: async (id) => void records.delete(id)
    })
    const { get, state } = await serve([one], {}, tokens)
    const { id, token } = await tokens.create({ name: '', role: 'read', expireAtMs: undefined })
    const index = (await get('catalog/nodes')).headers.get('X-Consul-Index')
    const waiting = get(`catalog/nodes?index=${index}&wait=60s`, { headers: { 'X-Consul-Token': token } })
    await untilRead(state, 3)
    await tokens.revoke(id)
    state.members = [one, two]
    const answer = await waiting
    assert.deepEqual([answer.status, await answer.text()], [401, 'unauthorized: invalid token'])
  })

  it('answers after the wait without a change', async () => {
    const { get } = await serve([one])
    const index = (await get('catalog/nodes')).headers.get('X-Consul-Index')
    const answer = await get(`catalog/nodes?index=${index}&wait=20ms`)
    assert.deepEqual([answer.status, answer.headers.get('X-Consul-Index')], [200, index])
  })
})

describe('without a leader', () => {
  it('only stale reads and the status are answered', async () => {
    const { get, state } = await serve([one])
    state.leader = undefined
    const refused = await get('catalog/nodes')
    assert.deepEqual([refused.status, await refused.text()], [500, 'No cluster leader'])
    const stale = await get('catalog/nodes?stale')
    assert.deepEqual([stale.status, stale.headers.get('X-Consul-KnownLeader')], [200, 'false'])
    assert.equal(await (await get('status/leader')).text(), '""')
  })

  it('a consistent read asks the cluster', async () => {
    const { get, state } = await serve([one])
    assert.equal((await get('catalog/nodes?consistent')).status, 200)
    state.refresh = () => Promise.reject(new Error('no quorum'))
    assert.equal((await get('catalog/nodes?consistent')).status, 500)
    assert.equal((await get('catalog/nodes')).status, 200)
  })
})

describe('a request that cannot be answered', async () => {
  const { get } = await serve([one])
  for (const [path, status, text] of [
    ['catalog/nodes?stale&consistent', 400, 'Cannot specify ?stale with ?consistent, conflicting semantics.'],
    ['catalog/nodes?index=x', 400, 'Invalid index'],
    ['catalog/nodes?index=1&wait=x', 400, 'Invalid wait time'],
    ['catalog/nodes?dc=dc2', 500, 'No path to datacenter'],
    ['catalog/nodes?filter=Node==x', 400, 'filter is not supported'],
    ['health/state/good', 400, 'state "good" is none of any, passing, warning, critical']
  ] as const) {
    it(`${path} gets ${status}`, async () => {
      const answer = await get(path)
      assert.deepEqual([answer.status, await answer.text()], [status, text])
    })
  }

  it('another method gets 405, and an unknown node null', async () => {
    const answer = await get('catalog/nodes', { method: 'PUT' })
    assert.deepEqual([answer.status, answer.headers.get('Allow')], [405, 'GET'])
    assert.equal(await (await get('catalog/node/nobody')).text(), 'null')
  })
})

it('foreign web pages and clients without the password are refused', async () => {
  const { get } = await serve([one], { basic_auth_credentials: { reader: 'secret' } })
  assert.equal((await get('catalog/nodes')).status, 401)
  const authorization = `Basic ${Buffer.from('reader:secret').toString('base64')}`
  assert.equal((await get('catalog/nodes', { headers: { authorization } })).status, 200)
  const origin = 'https://attacker.example'
  assert.equal((await get('agent/self', { headers: { authorization, origin } })).status, 403)
})

describe('a service of this node', async () => {
  const { consul, get } = await serve([one])
  /** The types of the package demand keys that the API does not. */
  const register = (service: object) => consul.agent.service.register(service as never)
  const passing = async (): Promise<number[]> =>
    (await consul.health.service({ service: 'web', passing: true })).map(
      ({ Service }: { Service: { Port: number } }) => Service.Port
    )

  /** Reads until the services that pass their checks are as expected; the runner ends a test that waits in vain. */
  async function untilPassing(expected: number[]): Promise<void> {
    while (JSON.stringify(await passing()) !== JSON.stringify(expected))
      await new Promise((resolve) => setTimeout(resolve, 10))
  }

  it('is in the catalog until it is removed, also under its tags', async () => {
    await consul.agent.service.register({ name: 'web', id: 'web1', port: 8080, tags: ['v1'], meta: { team: 'a' } })
    assert.deepEqual(await consul.catalog.service.list(), { consul: [], web: ['v1'] })
    assert.equal((await consul.agent.service.list()).web1?.Port, 8080)
    assert.deepEqual(await passing(), [8080])
    assert.equal((await consul.catalog.service.nodes({ service: 'web', tag: 'v2' })).length, 0)
    await consul.agent.service.deregister('web1')
    assert.deepEqual(await consul.catalog.service.list(), { consul: [] })
    const again = await get('agent/service/deregister/web1', { method: 'PUT' })
    assert.equal(again.status, 404)
    assert.match(await again.text(), /^Unknown service ID "web1"/)
  })

  it('passes while it reports so, and is critical when its time is over', async () => {
    await register({ name: 'web', port: 81, check: { name: 'web', ttl: '60s' } })
    assert.deepEqual(await passing(), [])
    await consul.agent.check.pass({ id: 'service:web', note: 'fine' })
    assert.deepEqual(await passing(), [81])
    assert.equal((await consul.agent.check.list())['service:web']?.Output, 'fine')
    await consul.agent.check.fail('service:web')
    assert.deepEqual(await passing(), [])
    await register({
      name: 'web',
      port: 81,
      check: { name: 'web', ttl: '100ms', status: 'passing' }
    })
    await untilPassing([])
    assert.equal((await consul.health.checks('web'))[0]?.Output, 'TTL expired')
    await consul.agent.service.deregister('web')
  })

  it('is checked by HTTP and TCP', async () => {
    let status = 200
    const server = createServer((_request, response) => response.writeHead(status).end()).listen(0, '127.0.0.1')
    after(() => server.close())
    await new Promise((resolve) => server.once('listening', resolve))
    const { port } = server.address() as AddressInfo
    const checks = [
      { name: 'health', http: `http://127.0.0.1:${port}/health`, interval: '100ms' },
      { name: 'port', tcp: `127.0.0.1:${port}`, interval: '100ms' }
    ]
    await register({ name: 'web', port, checks })
    await untilPassing([port])
    status = 503
    await untilPassing([])
    const outputs = (await consul.health.checks('web')).map(({ Output }: { Output: string }) => Output)
    assert.deepEqual(outputs, [
      `HTTP GET http://127.0.0.1:${port}/health: 503 Service Unavailable`,
      `TCP connect 127.0.0.1:${port}: Success`
    ])
  })

  for (const [definition, reason] of [
    [{}, 'service: the key name is missing'],
    [{ Name: 'a b' }, 'service: name is "a b", and may have at most 63 letters'],
    [{ Name: 'x', Connect: { Native: true } }, 'service: the key "Connect" is not supported, because'],
    [{ Name: 'x', Port: 70_000 }, 'service: port is 70000: it must be a whole number from 0 to 65535'],
    [{ Name: 'x', Check: { Args: ['rm'], Interval: '1s' } }, 'check: the key "Args" is not supported, because'],
    [{ Name: 'x', Check: { Interval: '1s' } }, 'check: it must have exactly one of http, tcp and ttl'],
    [{ Name: 'x', Check: { HTTP: 'file:///etc/passwd', Interval: '1s' } }, 'it must be an http or https address']
  ] as const) {
    it(`is refused: ${reason}`, async () => {
      const answer = await get('agent/service/register', { method: 'PUT', body: JSON.stringify(definition) })
      assert.equal(answer.status, 400)
      assert.ok((await answer.text()).includes(reason))
    })
  }
})

describe('the health of the services of this node', async () => {
  const { consul, get, registry } = await serve([one])
  const put = (path: string) => get(`agent/${path}`, { method: 'PUT' })
  const text = async (pending: Promise<Response>): Promise<string> => {
    const answer = await pending
    return `${answer.status} ${await answer.text()}`
  }
  const health = (path: string) => text(get(`agent/health/service/${path}?format=text`))
  const long = `jobs/${'x'.repeat(120)}`
  for (const id of ['web1', long])
    await registry.register(readService({ name: 'web', id, check: { ttl: '1h', status: 'passing' } }))

  it('is plain text for a client that asks for it by a header', async () => {
    assert.equal(await text(get('agent/health/service/id/web1', { headers: { accept: 'text/plain' } })), '200 passing')
  })

  it('is the status code, which by name is that of the worst instance', async () => {
    assert.equal(await health('name/web'), '200 passing')
    await put(`check/warn/service:${long}`)
    assert.deepEqual([await health('name/web'), await health('id/web1')], ['429 warning', '200 passing'])
    await put(`check/fail/service:${long}`)
    const answer = await get(`agent/health/service/id/${long}`)
    const { AggregatedStatus, Service, Checks } = JSON.parse(await answer.text())
    assert.deepEqual([answer.status, AggregatedStatus, Service.ID, Checks.length], [503, 'critical', long, 1])
    assert.equal(await health('id/web'), '404 ServiceId web not found')
    assert.equal(await text(get('agent/health/service/name/db')), '404 []')
    assert.equal(await health('name/'), '400 Missing service Name')
    assert.equal(await text(put(`service/deregister/${long}`)), '200 ')
  })

  for (const [path, id] of [
    ['maintenance', '_node_maintenance'],
    ['service/maintenance/web1', '_service_maintenance:web1']
  ] as const) {
    it(`is critical during ${path}`, async () => {
      await put(`${path}?enable=true&reason=new+disk`)
      assert.equal(await health('name/web'), '503 maintenance')
      assert.equal((await consul.agent.check.list())[id]?.Notes, 'new disk')
      assert.deepEqual(await consul.health.service({ service: 'web', passing: true }), [])
      for (const _ of ['once', 'again']) assert.equal(await text(put(`${path}?enable=false`)), '200 ')
      assert.equal(await health('name/web'), '200 passing')
      assert.equal(await text(put(path)), '400 Missing value for enable')
      assert.equal(await text(put(`${path}?enable=maybe`)), '400 Invalid value for enable: "maybe"')
    })
  }

  it('has no maintenance for an unknown service', async () => {
    assert.match(await text(put('service/maintenance/db?enable=true')), /^404 Unknown service ID "db"/)
  })
})

it('the metadata of a node is shown, and selects nodes, services and checks', async () => {
  const { get, state } = await serve([one, two])
  const service = { id: 'web', name: 'web', tags: [], meta: {}, address: '', port: 80 }
  const check = { id: 'up', name: 'up', status: 'passing', notes: '', output: '', serviceId: 'web' } as const
  state.published.set('b', { services: [service], checks: [check], meta: { zone: 'a:1', peer_id: 'other' } })
  const read = async (path: string) => JSON.parse(await (await get(path)).text())
  const meta = { peer_id: 'b', rack: 'r7', zone: 'a:1' }
  assert.deepEqual((await read('catalog/node/agent-two')).Node.Meta, meta)
  assert.deepEqual((await read('catalog/service/web'))[0].NodeMeta, meta)
  for (const path of ['catalog/nodes', 'catalog/service/web', 'health/service/web', 'health/checks/web']) {
    assert.equal((await read(`${path}?node-meta=zone:a:1`)).length, 1, path)
    assert.deepEqual(await read(`${path}?node-meta=zone:b`), [], path)
  }
  assert.deepEqual(await read('health/state/any?node-meta=zone:b'), [])
})

it('other datacenters get the address that a node has for them', async () => {
  const tags = { wan_address: '203.0.113.7' }
  const { api, get } = await serve([one, member('b', 'agent-two', '/ip4/172.20.20.11/tcp/9096', { tags })])
  const outside = createServer((request, response) => {
    rememberSender(request, { name: "datacenter 'dc2'", role: 'read', datacenter: 'dc2' })
    api.answer(request, response)
  }).listen(0, '127.0.0.1')
  after(() => outside.close())
  await once(outside, 'listening')
  const addresses = async (answer: Promise<Response>): Promise<string[]> =>
    ((await (await answer).json()) as { Address: string }[]).map(({ Address }) => Address)
  const { port } = outside.address() as AddressInfo
  assert.deepEqual(await addresses(get('catalog/nodes')), ['172.20.20.10', '172.20.20.11'])
  assert.deepEqual(await addresses(fetch(`http://127.0.0.1:${port}/v1/catalog/nodes`)), ['172.20.20.10', '203.0.113.7'])
})

describe('the services that peers are themselves', async () => {
  const { state, get, agent, registry, consul } = await serve([one, two])
  const listeners = { api: ['/ip4/127.0.0.1/tcp/9094'], gateway: ['/ip4/0.0.0.0/tcp/8080'] }
  registerBuiltIn({ registry, agent, id: 'a', failure: () => undefined }, listeners)
  // As every release publishes it.
  const check = { name: "Service 'api' check", status: 'passing', notes: '', output: '' } as const
  state.published.set('b', {
    services: [{ id: 'quorate-api', name: 'api', tags: [], meta: {}, address: '', port: 9094 }],
    checks: [{ ...check, id: 'service:quorate-api', serviceId: 'quorate-api' }]
  })
  const instances = async (name: string): Promise<string[]> => {
    const found: { Node: { Node: string }; Service: Record<string, string> }[] = await consul.health.service(name)
    return found.map(({ Node, Service }) => `${Node.Node} ${Service.Service} ${Service.Address}:${Service.Port}`)
  }

  it('are listed under names of their own, hidden from Traefik, and only if other machines reach them', async () => {
    const tags = ['traefik.enable=false']
    assert.deepEqual(await consul.catalog.service.list(), { consul: [], 'quorate-api': tags, 'quorate-gateway': tags })
    for (const route of ['agent/services', 'agent/checks', 'catalog/node/agent-one', 'health/node/agent-one']) {
      const text = await (await get(route)).text()
      assert.match(text, /"Service(Name)?":"quorate-gateway".*traefik\.enable=false/, route)
      assert.doesNotMatch(text, /api|["']gateway/, route)
    }
    assert.doesNotMatch(await (await get('health/state/any')).text(), /["'](api|gateway)/)
    assert.deepEqual(await instances('quorate-api'), ['agent-two quorate-api :9094'])
  })

  it('are found by their short names, until a service of a user has that name', async () => {
    const own = ['agent-one api 127.0.0.1:9094', 'agent-two api :9094']
    assert.deepEqual(await instances('api'), own)
    await consul.agent.service.register({ name: 'API', port: 3000 })
    assert.deepEqual(await instances('api'), ['agent-one API :3000'])
    assert.deepEqual(await instances('gateway'), ['agent-one gateway :8080'])
    assert.deepEqual(await instances('quorate-api'), ['agent-two quorate-api :9094'])
    await consul.agent.service.deregister('API')
    assert.deepEqual(await instances('api'), own)
  })
})
