/**
 * What strangers can do to DNS and Consul's HTTP API. Both run in this process, so an error that would end a daemon ends the test.
 *
 * QUORATE_GENERATED_QUERIES is the number of DNS packets, QUORATE_SEED begins another series.
 */

import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { after, describe, it } from 'node:test'
import type { Logger } from '@quorate/base'
import type { Agent } from '@quorate/ports'
import { defaultDocument } from '../../packages/config/src/document.ts'
import { readDocument } from '../../packages/config/src/load.ts'
import { Catalog } from '../../packages/discovery/src/catalog/catalog.ts'
import { createConsulApi } from '../../packages/discovery/src/consul/consul-api.ts'
import type { ConsulApiComponents } from '../../packages/discovery/src/consul/context.ts'
import { DnsServer } from '../../packages/discovery/src/dns/dns-server.ts'
import { until } from '../e2e/support/daemon.ts'
import { Random } from '../nemesis/random.ts'
import { noise, withFault } from './support/generated.ts'

const QUERIES = Number(process.env.QUORATE_GENERATED_QUERIES ?? 20_000)
const SEED = Number(process.env.QUORATE_SEED ?? 1)
/** So many packets fit into the buffer of a socket. */
const QUERIES_IN_BATCH = 50
const MAX_BYTES = 512
const MAX_EDNS_BYTES = 1232

const ignore = (): void => undefined
const logger: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }

/** So many servers that answers with all of them are too large for UDP. */
const members = Array.from({ length: 100 }, (_, at) => ({
  ...{
    id: `peer${at}`,
    name: `peer${at}`,
    address: '',
    addresses: [`/ip4/10.0.0.${at}/tcp/9096`],
    role: 'server' as const
  },
  ...{ status: 'alive' as const, build: '', protocol: '', datacenter: 'dc1', tags: {} }
}))
const agent = {
  members: () => members,
  info: () => ({}),
  datacenters: { local: 'dc1', members: () => [] }
} as unknown as Agent
const noServices = { services: [], checks: [] }
const catalog = new Catalog({ agent, own: () => noServices, published: () => undefined }, 'peer0')

const document = defaultDocument({ kind: 'embedded' })
const environment = {
  CLUSTER_SECRET: 'ab'.repeat(32),
  CLUSTER_DNS_LISTENMULTIADDRESS: '/ip4/127.0.0.1/udp/0',
  CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/0'
}
const { api } = readDocument(document, '/', environment, 'service.json')

const dns = new DnsServer({ catalog, logger }, api.dns!)
await dns.start()
after(() => dns.stop())
const dnsPort = dns.addresses()[0]!.port

const registry = { current: () => noServices, ttlCheckCount: () => 0 }
const components = { catalog, agent, registry, logger, ownRaft: () => undefined, leader: () => 'peer0', version: '' }
const consulApi = createConsulApi(components as unknown as ConsulApiComponents, api.consul!)
await consulApi.start()
after(() => consulApi.stop())
const consul = `http://127.0.0.1:${consulApi.addresses()[0]?.split('/').at(-1)}/v1`

const names = ['peer1.node.quorate', 'consul.service.consul', 'api.service.dc1.quorate', 'quorate', 'example.org', '']

/** A query as clients send it. */
function queryFor(name: string, type: number, id: number, ednsBytes: number | undefined): Buffer {
  const labels = name.split('.').filter((label) => label !== '')
  const header = Buffer.alloc(12)
  header.writeUInt16BE(id, 0)
  header.writeUInt16BE(1, 4)
  const question = labels.flatMap((label) => [Buffer.from([label.length]), Buffer.from(label)])
  const opt = Buffer.alloc(ednsBytes === undefined ? 0 : 11)
  if (ednsBytes !== undefined) {
    header.writeUInt16BE(1, 10)
    opt.writeUInt16BE(41, 1)
    opt.writeUInt16BE(ednsBytes, 3)
  }
  return Buffer.concat([header, ...question, Buffer.from([0, type >> 8, type & 0xff, 0, 1]), opt])
}

function damagedQuery(random: Random): Uint8Array {
  if (random.below(4) === 0) return noise(random, 600)
  const type = random.pick([1, 28, 33, 2, 6, 16, 12, 255, 252, random.below(65_536)])
  const edns = random.pick([undefined, 0, 512, 4096, 65_535])
  let query: Uint8Array = queryFor(random.pick(names), type, random.below(65_535), edns)
  for (let faults = random.below(4); faults > 0; faults--) query = withFault(random, query)
  return query
}

describe('DNS', () => {
  it(`${QUERIES} random and damaged packets get no answer that is too large, and cause no crash`, async () => {
    const random = new Random(SEED)
    const socket = createSocket('udp4').bind(0, '127.0.0.1')
    await once(socket, 'listening')
    const faults: string[] = []
    let answers = 0
    let markAnswered = (): void => undefined
    // An ID that no generated query begins with, unless by chance.
    const mark = queryFor('quorate', 6, 0xffff, undefined)
    socket.on('message', (answer) => {
      answers++
      if (answer.readUInt16BE(0) === 0xffff) markAnswered()
      const hasEdns = answer.length >= 12 && answer.readUInt16BE(10) > 0
      const limit = hasEdns ? MAX_EDNS_BYTES : MAX_BYTES
      if (answer.length > limit || answer.length < 12 || (answer[2]! & 0x80) === 0)
        faults.push(answer.toString('base64'))
    })
    let sent = 0
    while (sent < QUERIES) {
      for (let count = 0; count < QUERIES_IN_BATCH; count++, sent++)
        socket.send(damagedQuery(random), dnsPort, '127.0.0.1')
      // The next batch waits until this one has been read. A lost packet is sent again.
      const answered = new Promise<void>((resolve) => {
        markAnswered = resolve
      })
      const again = setInterval(() => socket.send(mark, dnsPort, '127.0.0.1'), 500)
      socket.send(mark, dnsPort, '127.0.0.1')
      await answered
      clearInterval(again)
    }
    socket.close()
    assert.deepEqual(faults, [])
    assert.ok(answers > QUERIES / 4, `${answers} answers`)
  })

  it('clients that keep connections open do not keep others out', async () => {
    const sockets: Socket[] = []
    after(() => {
      for (const socket of sockets) socket.destroy()
    })
    for (let count = 0; count < 150; count++) {
      const socket = connect(dnsPort, '127.0.0.1').on('error', () => undefined)
      sockets.push(socket)
      await once(socket, 'connect')
    }
    const socket = connect(dnsPort, '127.0.0.1')
    sockets.push(socket)
    const query = queryFor('quorate', 6, 1, undefined)
    socket.write(Buffer.concat([Buffer.from([0, query.length]), query]))
    const [answer] = (await once(socket, 'data')) as [Buffer]
    assert.equal(answer.readUInt16BE(2), 1)
  })
})

describe("Consul's HTTP API", () => {
  it('answers others while many requests wait for a change', async () => {
    // A change of the catalog at the wrong moment ends the waits, and then it is tried again.
    await until('some are refused, because too many wait', async () => {
      const index = (await fetch(`${consul}/catalog/nodes?stale`)).headers.get('X-Consul-Index')
      const stop = new AbortController()
      const url = `${consul}/catalog/nodes?stale&wait=10m&index=${index}`
      const isRefused = async (): Promise<void> => {
        const { status } = await fetch(url, { signal: stop.signal })
        if (status !== 429) throw new Error(`status ${status}`)
      }
      const waiting = Array.from({ length: 450 }, isRefused)
      try {
        await Promise.any(waiting)
        return (await fetch(`${consul}/agent/self`)).status === 200
      } finally {
        stop.abort()
        await Promise.allSettled(waiting)
      }
    })
  })
})

it('names are found after all this', async () => {
  const resolver = new Resolver({ timeout: 10_000 })
  resolver.setServers([`127.0.0.1:${dnsPort}`])
  assert.deepEqual(await resolver.resolve4('peer1.node.quorate'), ['10.0.0.1'])
})
