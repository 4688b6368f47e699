/** Asks a DNS server with the resolver of Node, and with packets of its own where the resolver hides details. */

import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { connect } from 'node:net'
import { after, describe, it } from 'node:test'
import type { Logger } from '@quorate/base'
import type { GroupMember } from '@quorate/client/api'
import { type DecodedPacket, decode, encode, type Packet, type RecordType, streamEncode } from 'dns-packet'
import type { NodeServices } from '../../../config/src/services/types.ts'
import { silent } from '../../../service/test/cluster/consensus/fakes.ts'
import { groupMember as member } from '../../../service/test/cluster/members/group-member.ts'
import { Catalog } from '../../src/catalog/catalog.ts'
import { DnsServer, type DnsServerComponents } from '../../src/dns/dns-server.ts'

const members = [
  member('a', 'agent-one', '/ip4/172.20.20.10/tcp/9096', { tags: { build: '1.2.3' } }),
  member('b', 'Agent-Two', '/ip4/172.20.20.11/tcp/9096', {
    addresses: ['/ip4/127.0.0.1/tcp/9096', '/ip4/172.20.20.11/tcp/9096', '/ip6/fd00::11/tcp/9096'],
    role: 'client'
  }),
  member('c', 'agent.three', '/ip4/172.20.20.12/tcp/9096'),
  member('d', 'named', '/dns4/host.example/tcp/9096', { role: 'client' }),
  member('e', 'down', '/ip4/172.20.20.13/tcp/9096', { status: 'failed' }),
  member('f', 'gone', '/ip4/172.20.20.14/tcp/9096', { status: 'left' }),
  member('g', 'down', '/ip4/172.20.20.15/tcp/9096', { status: 'left' })
]

const noServices = { services: [], checks: [] }

/** Services whose values no resolver takes. */
const oddServices = ['fe80::1%eth0', '::ffff:1.2.3.4', 'a'.repeat(300), 'a..b', '\0', '*'].map((address, at) => ({
  ...{ id: `odd${at}`, name: 'odd', tags: [], meta: {}, address, port: 1 }
}))

const weighted = { name: 'web', tags: [], meta: {}, address: '', weights: { passing: 10, warning: 3 } }
const published: NodeServices = {
  services: [...oddServices, { ...weighted, id: 'well', port: 1 }, { ...weighted, id: 'slow', port: 2 }],
  checks: [{ id: 'load', name: 'load', status: 'warning', notes: '', output: '', serviceId: 'slow' }],
  meta: { rack: 'r7', 'rfc1035-text': 'only this', long: 'x'.repeat(300) }
}

async function serve(
  list: readonly GroupMember[],
  address = '/ip4/127.0.0.1/udp/0',
  logger: Logger = silent,
  others?: DnsServerComponents['others']
) {
  const catalog = new Catalog(
    { agent: { members: () => list }, own: () => noServices, published: () => published },
    'a'
  )
  const server = new DnsServer(
    { catalog, logger, ...(others && { others }) },
    { listenMultiaddress: [address], domains: ['quorate', 'consul'], ttlMs: 0 }
  )
  await server.start()
  after(() => server.stop())
  return { server, port: server.addresses()[0]?.port ?? 0 }
}

const { port } = await serve(members)
const resolver = new Resolver({ timeout: 30_000 })
resolver.setServers([`127.0.0.1:${port}`])

const question = (name: string, type: string) => [{ name, type: type as RecordType }]

async function overUdp(packet: Packet, at = port): Promise<DecodedPacket & { readonly size: number }> {
  const socket = createSocket('udp4')
  try {
    socket.send(encode(packet), at, '127.0.0.1')
    const [answer] = (await once(socket, 'message')) as [Buffer]
    return { ...decode(answer), size: answer.length }
  } finally {
    socket.close()
  }
}

const ask = (name: string, type = 'A', at = port) =>
  overUdp({ type: 'query', id: 7, questions: question(name, type) }, at)
// The types of `dns-packet` do not have the text of the code.
const rcode = (packet: DecodedPacket): unknown => (packet as { rcode?: unknown }).rcode

describe('a node', () => {
  it('is found by its name, in both domains, with and without the datacenter, in any case', async () => {
    for (const name of [
      'agent-one.node.quorate',
      'agent-one.node.dc1.quorate',
      'agent-one.node.dc1.dc.quorate',
      'agent-one.node.consul',
      'AGENT-one.node.dc1.Consul'
    ])
      assert.deepEqual(await resolver.resolve4(name, { ttl: true }), [{ address: '172.20.20.10', ttl: 0 }])
  })

  it('has the address that other machines reach, for IPv4 and IPv6', async () => {
    assert.deepEqual(await resolver.resolve4('agent-two.node.quorate'), ['172.20.20.11'])
    assert.deepEqual(await resolver.resolve6('agent-two.node.quorate'), ['fd00::11'])
  })

  it('may have dots in its name', async () => {
    assert.deepEqual(await resolver.resolve4('agent.three.node.dc1.quorate'), ['172.20.20.12'])
  })

  it('has a CNAME record if it announces a DNS name', async () => {
    assert.deepEqual((await ask('named.node.quorate')).answers, [
      { name: 'named.node.quorate', type: 'CNAME', class: 'IN', flush: false, ttl: 0, data: 'host.example' }
    ])
  })

  it('says its tags in TXT records', async () => {
    assert.deepEqual(await resolver.resolveTxt('agent-one.node.quorate'), [['peer_id=a'], ['build=1.2.3']])
  })

  it('says its metadata in TXT records', async () => {
    assert.deepEqual(await resolver.resolveTxt('agent-two.node.quorate'), [
      ['peer_id=b'],
      ['rack=r7'],
      ['only this'],
      [`long=${'x'.repeat(250)}`, 'x'.repeat(50)]
    ])
  })

  it('is found by its address', async () => {
    assert.deepEqual(await resolver.reverse('172.20.20.11'), ['Agent-Two.node.dc1.quorate'])
    assert.deepEqual(await resolver.reverse('fd00::11'), ['Agent-Two.node.dc1.quorate'])
  })

  it('is found after it has failed', async () => {
    assert.deepEqual(await resolver.resolve4('down.node.consul'), ['172.20.20.13'])
    assert.deepEqual(await resolver.reverse('172.20.20.13'), ['down.node.dc1.quorate'])
  })

  it('is not found after it has left, or in another datacenter', async () => {
    for (const name of ['gone.node.quorate', 'nobody.node.quorate', 'agent-one.node.dc2.quorate'])
      assert.equal(rcode(await ask(name)), 'NXDOMAIN', name)
    await assert.rejects(resolver.reverse('172.20.20.14'), { code: 'ENOTFOUND' })
  })
})

it('a datacenter that does not answer is no reason to say that its names do not exist', async () => {
  const others = { read: (datacenter: string) => (datacenter === 'dc2' ? ('unreachable' as const) : undefined) }
  const { port } = await serve(members, undefined, undefined, others)
  assert.equal(rcode(await ask('agent-one.node.dc2.quorate', 'A', port)), 'SERVFAIL')
  assert.equal(rcode(await ask('agent-one.node.dc1.quorate', 'A', port)), 'NOERROR')
})

describe('a name without records of a type', () => {
  it('exists, and the answer has an SOA record', async () => {
    for (const [name, type] of [
      ['agent-one.node.quorate', 'AAAA'],
      ['agent-one.node.quorate', 'MX'],
      ['node.quorate', 'A'],
      ['service.dc1.quorate', 'A'],
      ['quorate', 'A']
    ] as const) {
      const answer = await ask(name, type)
      assert.deepEqual([rcode(answer), answer.answers], ['NOERROR', []], name)
      assert.deepEqual(
        answer.authorities?.map((record) => [record.type, record.name]),
        [['SOA', 'quorate']]
      )
    }
  })
})

describe('the servers', () => {
  it('are a service with SRV records, and the addresses beside them', async () => {
    assert.deepEqual((await resolver.resolve4('consul.service.quorate')).sort(), ['172.20.20.10', '172.20.20.12'])
    const { answers, additionals } = await ask('_consul._tcp.service.consul', 'SRV')
    assert.deepEqual(
      answers!
        .map((record) => record.type === 'SRV' && record.data)
        .sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1)),
      ['agent-one', 'agent.three'].map((name) => ({
        priority: 1,
        weight: 1,
        port: 9096,
        target: `${name}.node.dc1.consul`
      }))
    )
    assert.deepEqual(additionals!.map(({ name }) => name).sort(), [
      'agent-one.node.dc1.consul',
      'agent.three.node.dc1.consul'
    ])
  })

  it('are the name servers of the domain', async () => {
    assert.deepEqual((await resolver.resolveNs('quorate')).sort(), [
      'agent-one.node.dc1.quorate',
      'agent.three.node.dc1.quorate'
    ])
    assert.equal((await resolver.resolveSoa('quorate')).hostmaster, 'hostmaster.quorate')
  })
})

it('SRV records have the weight for the status of the instance, and none leads to a failed node', async () => {
  const found = await resolver.resolveSrv('web.service.consul')
  assert.deepEqual(new Set(found.map(({ port, weight }) => `${port} ${weight}`)), new Set(['1 10', '2 3']))
  assert.ok(!found.some(({ name }) => name.startsWith('down.')))
})

it('addresses of services that no resolver takes are left out', async () => {
  assert.deepEqual(await resolver.resolve6('odd.service.quorate'), ['::ffff:1.2.3.4'])
  const [found] = await resolver.resolveSrv('odd.service.quorate')
  assert.equal(found?.name, '00000000000000000000ffff01020304.addr.dc1.quorate')
})

describe('the protocol', () => {
  it('repeats the question as it was written', async () => {
    const answer = await ask('aGeNt-oNe.NODE.quorate')
    assert.deepEqual([answer.id, answer.questions?.[0]?.name], [7, 'aGeNt-oNe.NODE.quorate'])
    assert.equal(answer.answers?.[0]?.name, 'aGeNt-oNe.NODE.quorate')
  })

  it('refuses other domains, transfers, other versions of EDNS, and messages with several questions', async () => {
    assert.equal(rcode(await ask('example.org')), 'REFUSED')
    assert.equal(rcode(await ask('notquorate')), 'REFUSED')
    assert.equal(rcode(await ask('quorate', 'AXFR')), 'NOTIMP')
    const two = [...question('quorate', 'A'), ...question('quorate', 'NS')]
    assert.equal(rcode(await overUdp({ type: 'query', questions: two })), 'FORMERR')
    const opt = { type: 'OPT', name: '.', udpPayloadSize: 4096, extendedRcode: 0, ednsVersion: 1, flags: 0 }
    const additionals = [{ ...opt, flag_do: false, options: [] }] as unknown as NonNullable<Packet['additionals']>
    const answer = await overUdp({ type: 'query', questions: question('quorate', 'A'), additionals })
    assert.equal(answer.additionals?.[0]?.type === 'OPT' && answer.additionals[0].extendedRcode, 1)
  })

  const many = Array.from({ length: 200 }, (_, at) => member(`p${at}`, `node-${at}`, `/ip4/10.0.0.${at}/tcp/9096`))

  it('cuts an answer to what the client takes over UDP, and gives all of it over TCP', async () => {
    const { port } = await serve([member('a', 'self', '/ip4/10.0.1.1/tcp/1', { role: 'client' }), ...many])
    const small = await ask('consul.service.quorate', 'A', port)
    assert.ok(small.flag_tc && small.size <= 512 && small.answers!.length > 20)
    const opt = { type: 'OPT', name: '.', udpPayloadSize: 4096, extendedRcode: 0, ednsVersion: 0, flags: 0 }
    const additionals = [{ ...opt, flag_do: false, options: [] }] as unknown as NonNullable<Packet['additionals']>
    const questions = question('consul.service.quorate', 'A')
    const larger = await overUdp({ type: 'query', questions, additionals }, port)
    assert.ok(larger.flag_tc && larger.size > 512 && larger.size <= 1232)
    const local = new Resolver()
    local.setServers([`127.0.0.1:${port}`])
    assert.equal((await local.resolve4('consul.service.quorate')).length, 200)
  })

  it('answers several queries on one TCP connection, also if they arrive in pieces', async () => {
    const socket = connect(port, '127.0.0.1')
    const names = ['agent-one.node.quorate', 'agent-two.node.quorate']
    const bytes = Buffer.concat(names.map((name) => streamEncode({ type: 'query', questions: question(name, 'A') })))
    socket.write(bytes.subarray(0, 50))
    setImmediate(() => socket.write(bytes.subarray(50)))
    let received = Buffer.alloc(0)
    const answers: unknown[] = []
    for await (const chunk of socket) {
      received = Buffer.concat([received, chunk])
      while (received.length > 2 && received.length >= 2 + received.readUInt16BE(0)) {
        const end = 2 + received.readUInt16BE(0)
        const record = decode(received.subarray(2, end)).answers?.[0]
        answers.push(record?.type === 'A' && record.data)
        received = received.subarray(end)
      }
      if (answers.length === 2) break
    }
    assert.deepEqual(answers, ['172.20.20.10', '172.20.20.11'])
  })

  it('does not start, and warns, if the port is in use', async () => {
    const warnings: string[] = []
    const logger = { ...silent, warn: (text: unknown) => warnings.push(String(text)) } as Logger
    const { server } = await serve(members, `/ip4/127.0.0.1/udp/${port}`, logger)
    assert.deepEqual(server.addresses(), [])
    assert.match(warnings.join(), /DNS is not served on \/ip4\/127\.0\.0\.1\/udp\/\d+: .*EADDRINUSE/)
  })
})
