/** The routes behind `consul info`, `consul operator raft` and `consul monitor`, and those that Quorate lacks. */

import assert from 'node:assert/strict'
import { after, describe, it } from 'node:test'
import { ApiError, type GroupMember } from '@quorate/client/api'
import type { HttpAgent, OwnRaftState, StoredToken } from '@quorate/ports'
import Consul from 'consul'
import { defaultDocument } from '../../../config/src/document.ts'
import { readDocument } from '../../../config/src/load.ts'
import { clusterTokens } from '../../../service/src/cluster/access/cluster-tokens.ts'
import { LogFollowers } from '../../../service/src/node/telemetry/log-followers.ts'
import { silent, until } from '../../../service/test/cluster/consensus/fakes.ts'
import { groupMember as member } from '../../../service/test/cluster/members/group-member.ts'
import { Catalog } from '../../src/catalog/catalog.ts'
import { createConsulApi } from '../../src/consul/consul-api.ts'
import type { ConsulApiComponents } from '../../src/consul/context.ts'

const one = member('a', 'one', '/ip4/10.0.0.1/tcp/9096')
const stopped = member('b', 'two', '/ip4/10.0.0.2/tcp/9096', { status: 'left' })
const learner = member('c', 'three', '/ip4/10.0.0.3/tcp/9096')
const client = member('d', 'four', '/ip4/10.0.0.4/tcp/9096', { role: 'client' })
const leading = {
  ...{ id: 'a', error: '', role: 'leader', voters: ['a', 'b'], learners: ['c'], outgoing: [] },
  ...{ term: 3, lastTerm: 2, durableIndex: 12, commitIndex: 11, appliedIndex: 9, configIndex: 4 }
} as unknown as OwnRaftState

async function serve(self = 'a', members: readonly GroupMember[] = [one, stopped, learner, client]) {
  const state = {
    own: self === 'a' ? leading : undefined,
    leader: 'a' as string | undefined,
    waitingFor: '',
    refusal: undefined as Error | undefined,
    removed: [] as string[]
  }
  const log = new LogFollowers()
  const records = new Map<string, StoredToken>()
  const tokens = clusterTokens({
    records: () => records,
    create: async (record) => void records.set(record.id, record),
    revoke: async (id) => void records.delete(id)
  })
  const agent = {
    datacenters: { local: 'dc1', members: () => [] },
    members: () => members,
    info: () => ({ bootstrapMode: 'expect', clusterId: 'x', waitingFor: state.waitingFor }),
    log: (level: 'info', { signal }: { signal: AbortSignal }) => log.follow(level, signal)
  } as unknown as HttpAgent
  const nothing = { services: [], checks: [] }
  const parts = {
    catalog: new Catalog({ agent, own: () => nothing, published: () => undefined }, self),
    registry: { current: () => nothing, ttlCheckCount: () => 0 },
    peer: {
      peers: {
        async *raft() {
          yield { ...leading, id: 'b', role: 'follower', learners: [] }
          yield leading
        },
        async remove(peer: string) {
          if (state.refusal !== undefined) throw state.refusal
          state.removed.push(peer)
        }
      }
    },
    ...{ agent, tokens, ownRaft: () => state.own, leader: () => state.leader, version: '1.2.3', logger: silent }
  }
  const env = { CLUSTER_SECRET: 'ab'.repeat(32), CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/0' }
  const { consul } = readDocument(defaultDocument({ kind: 'embedded' }), '/q', env, 'service.json').api
  const api = createConsulApi(parts as unknown as ConsulApiComponents, consul!)
  await api.start()
  after(() => api.stop())
  const port = Number(api.addresses()[0]?.split('/').at(-1))
  const get = (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${port}/v1/${path}`, init)
  const outcome = (path: string, init?: RequestInit) =>
    get(path, init).then(async (answer) => `${answer.status} ${await answer.text()}`)
  const servers = async (query = '') =>
    ((await (await get(`operator/raft/configuration${query}`)).json()) as { Servers: Record<string, unknown>[] })
      .Servers
  const remove = (query: string) => outcome(`operator/raft/peer?${query}`, { method: 'DELETE' })
  return { state, log, tokens, get, outcome, servers, remove, consul: new Consul({ host: '127.0.0.1', port }) }
}

describe('the sections of consul info', () => {
  it('count the other voters, also one that has stopped', async () => {
    const { Stats } = await (await serve()).consul.agent.self()
    const { latest_configuration, ...raft } = Stats.raft
    assert.deepEqual(raft, {
      ...{ applied_index: '9', commit_index: '11', fsm_pending: '2', last_contact: '0', last_log_index: '12' },
      ...{ last_log_term: '2', latest_configuration_index: '4', num_peers: '1', state: 'Leader', term: '3' }
    })
    assert.match(latest_configuration, / {Suffrage:Nonvoter ID:[\da-f-]{36} Address:10\.0\.0\.3:9096}]$/)
    assert.deepEqual([Stats.consul.leader, Stats.consul.leader_addr], ['true', '10.0.0.1:9096'])
    assert.deepEqual(Stats.serf_lan, { encrypted: 'true', failed: '0', left: '1', members: '4' })
  })

  it('have no peers on a learner and on a server that waits, and no raft on a client', async () => {
    const { consul, state } = await serve('c')
    state.own = { ...leading, id: 'c', role: 'follower' }
    assert.equal((await consul.agent.self()).Stats.raft.num_peers, '0')
    Object.assign(state, { own: undefined, leader: undefined, waitingFor: 'it waits for 2 servers' })
    assert.equal((await consul.agent.self()).Stats.raft.last_log_index, '0')
    assert.deepEqual(await consul.status.peers(), [])
    const { Stats } = await (await serve('d')).consul.agent.self()
    assert.deepEqual([Stats.raft, Stats.consul.known_servers], [undefined, '2'])
  })
})

describe('the servers', () => {
  it('are those of Raft, on a server and on a client', async () => {
    for (const self of ['a', 'd']) {
      const { servers, consul } = await serve(self)
      assert.deepEqual(
        (await servers()).map(({ Node, Leader, Voter }) => `${Node} ${Leader} ${Voter}`),
        ['one true true', 'two false true', 'three false false']
      )
      assert.deepEqual(await consul.status.peers(), ['10.0.0.1:9096', '10.0.0.2:9096', '10.0.0.3:9096'])
    }
  })

  it('are listed without a leader only with stale, and none is removed then', async () => {
    const { state, outcome, servers, remove } = await serve()
    state.leader = undefined
    assert.equal(await outcome('operator/raft/configuration'), '500 No cluster leader')
    assert.equal((await servers('?stale')).length, 3)
    assert.equal(await remove('id=b'), '500 No cluster leader')
  })

  it('are removed by address, ID or peer ID, also one that gossip has forgotten', async () => {
    const { state, servers, remove } = await serve('a', [one, learner])
    const forgotten = (await servers())[1]!
    assert.equal(forgotten.Node, '(unknown)')
    for (const query of ['address=10.0.0.3:9096', `id=${forgotten.ID}`, 'id=c'])
      assert.equal(await remove(query), '200 ')
    assert.deepEqual(state.removed, ['c', 'b', 'c'])
  })

  it('stay if the request names none, a client or several, or the cluster needs the server', async () => {
    const { state, remove } = await serve('a', [one, stopped, { ...learner, addresses: stopped.addresses }, client])
    assert.match(await remove('address='), /^400 Must specify either/)
    assert.match(await remove('id=b&address=10.0.0.2:9096'), /^400 Must specify only one/)
    assert.equal(await remove('id=d'), '500 id "d" was not found in the Raft configuration')
    assert.match(await remove('address=10.0.0.2:9096'), /^400 .* belongs to several servers.*\(two\), .*\(three\)$/)
    state.refusal = new ApiError('peer-needed', 'it has the only copy')
    assert.equal(await remove('id=b'), '409 it has the only copy')
    assert.deepEqual(state.removed, [])
  })
})

it('only an administrator removes a server or reads the log', async () => {
  const { tokens, get, state } = await serve()
  const { token } = await tokens.create({ name: '', role: 'pin', expireAtMs: undefined })
  const headers = { 'X-Consul-Token': token }
  assert.equal((await get('operator/raft/configuration', { headers })).status, 200)
  assert.equal((await get('operator/raft/peer?id=b', { headers, method: 'DELETE' })).status, 403)
  for (const path of ['agent/monitor', 'agent/%6donitor']) assert.equal((await get(path, { headers })).status, 403)
  assert.deepEqual(state.removed, [])
})

describe('the log', () => {
  const record = (level: number, msg: string): string => JSON.stringify({ level, time: 0, component: 'raft', msg })
  const readerOf = (answer: Response) => answer.body!.pipeThrough(new TextDecoderStream()).getReader()

  it('is sent from the given level on, as text or JSON, until the client goes away', async () => {
    const { get, log, outcome } = await serve()
    assert.equal(await outcome('agent/monitor?loglevel=loud'), '400 Unknown log level: loud')
    const text = readerOf(await get('agent/monitor?loglevel=ERR'))
    const json = readerOf(await get('agent/monitor?loglevel=warn&logjson=true'))
    log.publish(record(30, 'low'))
    log.publish(record(50, 'high'))
    const time = '1970-01-01T00:00:00.000Z'
    assert.equal((await text.read()).value, `${time}\tERROR\traft\thigh\n`)
    const expected = { '@level': 'error', '@message': 'high', '@module': 'raft', '@timestamp': time }
    assert.deepEqual(JSON.parse((await json.read()).value!), expected)
    await Promise.all([text.cancel(), json.cancel()])
    await until(() => !log.isFollowed('error'))
  })

  it('leaves out lines for a client that does not read', async () => {
    const { get, log } = await serve()
    const reader = readerOf(await get('agent/monitor'))
    // Each batch fits the queue, so only a connection that takes no more can fill it.
    const line = record(30, 'x'.repeat(8_000))
    for (let batch = 0; batch < 8; batch++) {
      for (let count = 0; count < 500; count++) log.publish(line)
      await new Promise((resolve) => setImmediate(resolve))
    }
    log.publish(record(30, 'end'))
    let tail = ''
    while (!/(end|too slow)\n$/.test(tail)) tail = (tail + (await reader.read()).value).slice(-100)
    assert.match(tail, /\d+ lines were left out/)
    await reader.cancel()
  })

  it('ends when the access token is revoked', async () => {
    const { get, log, tokens } = await serve()
    const { id, token } = await tokens.create({ name: '', role: 'admin', expireAtMs: undefined })
    const answer = await get('agent/monitor', { headers: { 'X-Consul-Token': token } })
    await tokens.revoke(id)
    log.publish(record(30, 'later'))
    await assert.rejects(answer.text())
  })
})

it('what Quorate lacks gets 501 with any method and body, and other paths 404', async () => {
  const { outcome, consul } = await serve()
  for (const path of ['kv', 'kv/', 'kv/a/b?recurse', 'kv/a?dc=dc2'])
    assert.equal(await outcome(path), '501 Quorate has no key-value store.')
  assert.match(await outcome('snapshot', { method: 'PUT', body: 'x'.repeat(100_000) }), /^501 Quorate has no snapshots/)
  assert.equal(await outcome('config/a/b', { method: 'DELETE' }), '501 Quorate has no service mesh.')
  await assert.rejects(consul.kv.get('a'), /not implemented|no key-value store/i)
  for (const path of ['kvs', 'agent/nothing']) assert.equal(await outcome(path), '404 not found')
})
