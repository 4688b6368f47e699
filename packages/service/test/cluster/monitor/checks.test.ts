/** Which ports the nodes check for `doctor`, and what they make of the results. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { describe, it } from 'node:test'
import type { Member, Members } from '@quorate/ports'
import { Checks } from '../../../src/cluster/monitor/checks.ts'
import { PortChecks } from '../../../src/cluster/monitor/port-checks.ts'
import { endpointsOf, formatEndpoint, PortProbe } from '../../../src/cluster/network/port-probe.ts'
import type { PeerRpc } from '../../../src/cluster/rpc/peer-rpc.ts'
import { FakeRpc } from '../consensus/fakes.ts'
import { staticMembers } from '../members/static-members.ts'

const { signal } = new AbortController()

/** Each has its ID as its host name. Those that begin with `s` are servers. */
function membersOf(ids: string[]): Members {
  const list = staticMembers(...ids)
    .list()
    .map(
      (member): Member => ({
        ...member,
        role: member.id.startsWith('s') ? 'server' : 'client',
        addresses: [`/dns4/${member.id}/tcp/9096`]
      })
    )
  return { ids: () => ids, list: () => list }
}

describe('the probe of a port', () => {
  it('leaves out loopback, relays and what is not TCP', () => {
    const useless = [
      '/ip4/127.0.0.1/tcp/1',
      '/ip4/10.0.0.1/udp/2/quic-v1',
      '/ip4/10.0.0.9/tcp/3/p2p/r/p2p-circuit',
      '/ip4/10.0.0.1/tcp/99999'
    ]
    assert.deepEqual(endpointsOf([...useless, '/ip6/fd00::1/tcp/4/p2p/a']).map(formatEndpoint), ['[fd00::1]:4'])
    assert.deepEqual(endpointsOf(useless).map(formatEndpoint), ['127.0.0.1:1'])
  })

  it('connects once for many callers, and does not take its own node for another', async () => {
    const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const endpoints = [{ host: '127.0.0.1', port: (server.address() as AddressInfo).port }]
    const probe = new PortProbe()
    assert.equal((await probe.probe(endpoints, [])).error, '')
    assert.equal((await probe.probe(endpoints, endpoints)).error, 'both nodes have this address')
    await new Promise((resolve) => server.close(resolve))
    const [again, fresh] = await Promise.all([probe, new PortProbe()].map((some) => some.probe(endpoints, [])))
    assert.deepEqual([again!.error, fresh!.error], ['', 'connection refused'])
    const named = await probe.probe([{ ...endpoints[0]!, host: 'localhost' }], [])
    assert.match(named.error, /\(the name resolves to .*127\.0\.0\.1/)
  })
})

describe('the checks of one node', () => {
  async function check(peers: string[], open: string[]) {
    const dialled: string[] = []
    const checks = await new PortChecks({
      id: 's1',
      members: membersOf(['s1', 's2', 'c1', 'c2']),
      ...{ gossiped: () => [], wideArea: () => [], remoteIpfsNodes: () => [] },
      swarm: {
        id: () => undefined,
        nodeOf: (peer) => peer,
        addressesOf: (peer) => [`/dns4/${peer}/tcp/4001`],
        connectNow: async () => undefined
      },
      connector: { swarmPeers: async () => ['s2'] },
      probe: {
        probe: async (endpoints) => {
          dialled.push(...endpoints.map(formatEndpoint))
          return { endpoints, error: open.includes(dialled.at(-1)!) ? '' : 'connection refused' }
        }
      }
    }).members(peers, signal)
    return { dialled, states: checks.map(({ addresses, state }) => `${addresses} ${state}`) }
  }

  it('dial only members, whatever the caller names', async () => {
    const { dialled } = await check(['s2', 'stranger', '/dns4/stranger/tcp/80', 's1'], [])
    assert.deepEqual(dialled, ['s2:9096', 's2:4001'])
  })

  it('let a client be behind a router, but not have one of its ports blocked', async () => {
    const { states } = await check(['s2', 'c1', 'c2'], ['s2:4001', 'c2:9096'])
    assert.deepEqual(states, [
      's2:9096 closed',
      's2:4001 open',
      'c1:9096 dial-out',
      'c1:4001 dial-out',
      'c2:9096 open',
      'c2:4001 closed'
    ])
  })
})

describe('the checks of a cluster', () => {
  it('wait for a member that is alive but slow, and not for one that has failed', async () => {
    // Each answer would take 5 s.
    const call = async (peer: string, _method: unknown, _request: unknown, { timeoutMs }: { timeoutMs: number }) => {
      if (peer === 's3') throw Object.assign(new Error('refused'), { code: 'dial-failed' })
      if (timeoutMs < 5_000) throw new Error('timeout')
      return { ports: [], stalledPins: [] }
    }
    const { ids, list } = membersOf(['s1', 's2', 's3'])
    const nodes = await new Checks({
      id: 's1',
      members: {
        ids,
        list: () => list().map((member) => ({ ...member, status: member.id === 's3' ? 'failed' : 'alive' }))
      },
      rpc: { handle: () => undefined, call, roundTripMs: () => 0 } as unknown as PeerRpc,
      ports: { members: async () => [], datacenters: async () => [], own: async () => [] },
      datacenters: undefined,
      stalledPins: () => []
    }).run({ local: false })
    assert.deepEqual(
      nodes.map(({ state }) => state),
      ['checked', 'checked', 'silent']
    )
  })

  it('take a sample of a thousand nodes, and share a run', async () => {
    const asked = new Map<string, string[]>()
    const rpc = new FakeRpc(async (peer, method, request) => {
      if (method === 'Health.links') return {}
      assert.ok(!asked.has(peer))
      asked.set(peer, (request as { peers: string[] }).peers)
      return { ports: [], stalledPins: [] }
    })
    const checks = new Checks({
      id: 's1',
      members: membersOf([...Array.from({ length: 1000 }, (_, at) => `c${at}`), 's1', 's2', 's3']),
      rpc: rpc.asPeerRpc,
      ports: { members: async () => [], datacenters: async () => [], own: async () => [] },
      datacenters: undefined,
      stalledPins: () => []
    })
    const [nodes, same] = await Promise.all([checks.run({ local: false }), checks.run({ local: false })])
    assert.equal(nodes, same)
    assert.equal(nodes.length, 65)
    assert.ok(nodes.every(({ state }) => state === 'checked'))
    asked.delete('s2')
    for (const peers of asked.values()) assert.ok(peers.length <= 7 && peers.includes('s1') && peers.includes('s2'))
  })
})
