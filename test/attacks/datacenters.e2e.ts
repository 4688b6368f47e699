/** The port for other datacenters: strangers, servers without permission, and floods. */

import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { type Gossip, openGossip, type SelfDescription } from '../../packages/gossip/src/index.ts'
import { newKey } from '../../packages/gossip/test/support/node.ts'
import type { ClusterHost } from '../../packages/service/src/cluster/network/host.ts'
import { writePayload } from '../../packages/service/src/cluster/rpc/payloads.ts'
import { RPC_PROTOCOL } from '../../packages/service/src/cluster/rpc/peer-rpc.ts'
import { PeerHttp } from '../../packages/service/src/features/datacenters/peer-http.ts'
import { methodsByName } from '../../packages/service/test/cluster/rpc/all-methods.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../e2e/support/daemon.ts'
import { Attacker } from './support/attacker.ts'

const cid = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
const wanSecret = secret()
const HTTP = '/quorate/http/1'

/** A server of another datacenter that says what it likes. */
interface Outsider extends AsyncDisposable {
  readonly host: Attacker
  readonly gossip: Gossip
  ask(
    method: string,
    target: string,
    headers?: Record<string, string>
  ): Promise<{ readonly status: number; readonly body: string }>
}

describe('a server that knows other datacenters', () => {
  let daemon: Daemon
  let address = ''

  before(async () => {
    const port = await freePort()
    const env = {
      CLUSTER_WAN_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
      CLUSTER_WAN_SECRET: wanSecret,
      CLUSTER_WAN_MAYREAD: 'reader',
      CLUSTER_WAN_MAYPIN: 'writer'
    }
    daemon = await Daemon.init({ name: 'attacked', env })
    address = `/ip4/127.0.0.1/tcp/${port}/p2p/${daemon.id}`
    await daemon.start([], env).ready()
  })
  after(() => cleanUp([daemon]))

  async function open(datacenter: string, self: Partial<SelfDescription> = {}): Promise<Outsider> {
    const privateKey = await newKey()
    const host = await Attacker.open({ secret: wanSecret, privateKey })
    const gossip = await openGossip({
      libp2p: host.libp2p,
      privateKey,
      protocol: '/quorate/wan-gossip/1',
      self: {
        name: `outsider-${host.id.slice(-6)}.${datacenter}`,
        role: 'server',
        datacenter,
        addresses: host.libp2p.getMultiaddrs().map(String),
        ...self
      },
      log: { debug: () => {}, info: () => {}, warn: () => {} }
    })
    const http = new PeerHttp(host.libp2p as unknown as ClusterHost)
    return {
      host,
      gossip,
      async ask(method, target, headers = {}) {
        const signal = AbortSignal.timeout(30_000)
        const answer = await http.request(daemon.id, { method, target, headers, signal })
        return { status: answer.statusCode ?? 0, body: await text(answer) }
      },
      async [Symbol.asyncDispose]() {
        await http.stop()
        await gossip.close()
        await host[Symbol.asyncDispose]()
      }
    }
  }

  /** The port under attack, as `openStream` takes it. */
  const place = (): Daemon => ({ address }) as Daemon

  const times = (pattern: RegExp): number => daemon.log.match(new RegExp(pattern, 'g'))?.length ?? 0

  it('refuses a wrong secret, and logs it once', async () => {
    await using stranger = await Attacker.open({ secret: secret() })
    for (let attempt = 0; attempt < 3; attempt++) await assert.rejects(stranger.openStream(place(), HTTP))
    await until('it is logged', () => times(/wide-area pool: /) > 0)
    assert.equal(times(/wide-area pool: /), 1)
  })

  it('answers nothing to a peer with the secret that is not in the pool', async () => {
    await using outsider = await open('reader')
    await outsider.host.openStream(place(), HTTP).catch(() => undefined)
    await assert.rejects(outsider.ask('GET', '/id'))
  })

  it('refuses clients, and a second datacenter with its name', async () => {
    await using client = await open('reader', { role: 'client' })
    const refused = await client.gossip.join([address])
    assert.match(refused.failures[0]?.reason ?? '', /is a client, and only servers join the wide-area pool/)
    await using duplicate = await open('dc1', { tags: { cluster: 'another' } })
    const second = await duplicate.gossip.join([address])
    assert.match(second.failures[0]?.reason ?? '', /there is a datacenter 'dc1' already/)
    await until('it is logged', () => times(/there is a datacenter 'dc1' already/) > 0)
    assert.equal(times(/there is a datacenter 'dc1' already/), 1)
  })

  it('lets each datacenter do what the policy says', async () => {
    await using reader = await open('reader')
    await using writer = await open('writer')
    await using other = await open('other')
    for (const { gossip } of [reader, writer, other]) assert.equal((await gossip.join([address])).joined, 1)
    assert.equal((await reader.ask('GET', '/id')).status, 200)
    for (let attempt = 0; attempt < 3; attempt++) {
      const { status, body } = await reader.ask('POST', `/pins/${cid}`)
      assert.equal(status, 403)
      assert.match(body, /needs the role pin, but datacenter 'reader' has the role read/)
    }
    await until('it is logged', () => times(/refused POST .* of datacenter 'reader'/) > 0)
    assert.equal(times(/refused POST .* of datacenter 'reader'/), 1)
    assert.equal((await writer.ask('POST', `/pins/${cid}`)).status, 200)
    assert.equal((await writer.ask('DELETE', `/peers/${daemon.id}`)).status, 403)
    assert.equal((await writer.ask('GET', '/pins?dc=reader')).status, 403)
    assert.equal((await other.ask('GET', '/pins')).status, 403)
  })

  it('lets no datacenter read, change or act as an owner', async () => {
    await using writer = await open('writer')
    assert.equal((await writer.gossip.join([address])).joined, 1)
    assert.equal((await writer.ask('GET', '/backup/pins')).status, 200)
    await daemon.client.ownerCreate('blog')
    const requests = ['GET /owners', 'GET /owners/blog', 'POST /owners/blog', 'DELETE /owners/blog', 'POST /owners']
    for (const request of [
      ...requests,
      'GET /backup/owners',
      'POST /backup/owners',
      'GET /backup/pins',
      'GET /backup/series'
    ]) {
      const [method = '', target = ''] = request.split(' ')
      assert.equal((await writer.ask(method, target)).status, 403, request)
    }
    assert.equal((await writer.ask('POST', `/pins/${cid}`, { 'x-quorate-owner': 'blog' })).status, 403)
    for (const name of methodsByName.keys().filter((other) => /^(?:Owners|Backup)\./.test(other)))
      await assert.rejects(writer.host.call(place(), RPC_PROTOCOL, name, writePayload(null)), /protocol/i, name)
    assert.equal((await daemon.client.owner('blog')).pins, 0)
  })

  it('goes on while a member floods it with streams, headers without an end, and noise', async () => {
    await using flooder = await open('reader')
    assert.equal((await flooder.gossip.join([address])).joined, 1)
    for (let round = 0; round < 3; round++) {
      await Promise.allSettled(
        Array.from({ length: 64 }, async (_, at) => {
          const stream = await flooder.host.openStream(place(), HTTP)
          const line = at % 2 === 0 ? `GET / HTTP/1.1\r\nx: ${'y'.repeat(60_000)}` : 'noise\0\r\n\r\n'
          await stream.send(Buffer.from(line))
        })
      )
    }
    await using reader = await open('reader')
    assert.equal((await reader.gossip.join([address])).joined, 1)
    assert.equal((await reader.ask('GET', '/version')).status, 200)
    await daemon.client.pin(cid)
  })
})
