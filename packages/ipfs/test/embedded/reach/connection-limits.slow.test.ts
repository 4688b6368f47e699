/** A host with the options of a node and small limits, among real hosts on loopback. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { describe, it, type TestContext } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import type { Connection, Libp2p, MultiaddrConnection } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import { multiaddr } from '@multiformats/multiaddr'
import { hostOptions } from '../../../src/embedded/network/network-config.ts'
import { AddressGuard } from '../../../src/embedded/transport/address-guard.ts'
import { BITSWAP_PROTOCOL } from '../../../src/embedded/transport/bitswap-frames.ts'
import { ConnectionLimits, type Limits } from '../../../src/embedded/transport/connection-limits.ts'
import { DialGuard } from '../../../src/embedded/transport/dial-guard.ts'
import { AMINO_DHT_PROTOCOL } from '../../../src/embedded/transport/public-network.ts'
import { startHost, until } from './hosts.ts'

async function limitedHost(t: TestContext, small: Partial<Limits>) {
  const members = new Set<string>()
  const limits = new ConnectionLimits({ isKnown: (peer) => members.has(peer), isNeeded: () => false }, small)
  const options = await hostOptions({
    network: 'private',
    privateKey: await generateKeyPair('Ed25519'),
    listenMultiaddrs: ['/ip4/127.0.0.1/tcp/0'],
    guard: new DialGuard(new AddressGuard([])),
    limits,
    outerAddress: () => undefined,
    isSource: () => true
  })
  const host = await startHost(t, options)
  limits.start(host)
  t.after(() => limits.stop())
  await host.start()
  let requests = 0
  await host.handle(BITSWAP_PROTOCOL, (stream) => stream.addEventListener('message', () => requests++))
  const has = (other: Libp2p): boolean => host.getConnections(other.peerId).length > 0
  const dialIn = (other: Libp2p): Promise<Connection> => other.dial(host.getMultiaddrs())
  return {
    host,
    limits,
    has,
    dialIn,
    async member(): Promise<Libp2p> {
      const other = await startHost(t)
      members.add(other.peerId.toString())
      return other
    },
    async visitor(kind: 'idle' | 'asking' | 'busy', localAddress = '127.0.0.1'): Promise<Libp2p> {
      // The transport passes these options on to its socket.
      const dialOpts = { noDelay: true, localAddress }
      const other = await startHost(t, { transports: [tcp({ dialOpts })] })
      const connection = await dialIn(other)
      await until('it is connected', () => has(other))
      if (kind === 'idle') return other
      const before = requests
      const stream = await connection.newStream(BITSWAP_PROTOCOL)
      // The second message arrives while the limits listen.
      for (const count of [1, 2]) {
        stream.send(new Uint8Array(kind === 'busy' ? 2000 : 1))
        await until('its message has arrived', () => requests >= before + count)
      }
      return other
    }
  }
}

describe('the limits of connections', { timeout: 60_000 }, () => {
  it('let a stranger replace an idle one, and forget the one that has left', async (t) => {
    const { host, visitor, has, limits } = await limitedHost(t, { inbound: 2 })
    const [busy, idle] = [await visitor('busy'), await visitor('idle')]
    await until('it is stored', () => host.peerStore.has(idle.peerId))
    const next = await visitor('idle')
    await until('the idle one is gone', async () => !has(idle) && !(await host.peerStore.has(idle.peerId)))
    assert.deepEqual([has(busy), has(next), limits.isRefusing], [true, true, false])
  })

  it('refuse a stranger while all are busy and say so, but let a member in', async (t) => {
    const { visitor, member, has, dialIn, limits } = await limitedHost(t, { inbound: 2 })
    const busy = [await visitor('busy'), await visitor('busy')]
    const [late, known] = [await startHost(t), await member()]
    await dialIn(late).catch(() => undefined)
    await until('it is refused', () => limits.isRefusing)
    await dialIn(known)
    await until('the member is connected', () => has(known))
    assert.deepEqual([...busy, late].map(has), [true, true, false])
  })

  it('replace a stranger that has only asked before one that has sent a block', async (t) => {
    const { visitor, has, dialIn } = await limitedHost(t, { inbound: 2, idleMs: 10_000 })
    const late = await startHost(t)
    const [busy, asking] = [await visitor('busy'), await visitor('asking')]
    await until('there is room', async () => {
      await dialIn(late).catch(() => undefined)
      return has(late)
    })
    await until('one has left', () => !has(busy) || !has(asking))
    assert.deepEqual([busy, asking].map(has), [true, false])
  })

  it('close unused outbound connections early if there are too many', async (t) => {
    const { host, has } = await limitedHost(t, { outbound: 1, idleMs: 5000 })
    const others = [await startHost(t), await startHost(t), await startHost(t)]
    for (const other of others) await host.dial(other.getMultiaddrs())
    await until('two are closed', () => others.filter(has).length < 2)
    assert.deepEqual(others.map(has), [false, false, true])
  })

  it('take a connection from a network that holds them all', async (t) => {
    const { visitor, has } = await limitedHost(t, { inbound: 2, networkShare: 1 })
    const crowd = [await visitor('busy'), await visitor('busy')]
    await visitor('idle', '127.0.1.1')
    await until('one has made room', () => crowd.filter(has).length === 1)
  })

  it('let a member in while silent sockets fill the handshakes', async (t) => {
    const { host, member, has, dialIn } = await limitedHost(t, { handshakes: 110 })
    const port = Number(host.getMultiaddrs()[0]!.toString().split('/')[4])
    let closedCount = 0
    for (let at = 0; at < 120; at++) {
      const socket = connect({ host: '127.0.0.1', port, localAddress: `127.0.1.${1 + at}` })
      socket.on('error', () => undefined).on('close', () => closedCount++)
      t.after(() => socket.destroy())
    }
    await until('the oldest are closed', () => closedCount >= 10)
    const known = await member()
    await dialIn(known)
    await until('the member is connected', () => has(known))
    assert.ok(closedCount < 120)
  })

  it('close idle outbound connections, except to members, a few DHT servers, and nodes that owe an answer', async (t) => {
    const { host, member, has } = await limitedHost(t, { idleMs: 1500, dhtServers: 1 })
    const servers = [await startHost(t), await startHost(t), await startHost(t)] as const
    const known = await member()
    for (const server of servers) await server.handle(AMINO_DHT_PROTOCOL, () => undefined)
    await host.dial(known.getMultiaddrs())
    await host.dial(servers[0].getMultiaddrs())
    const request = await host.dialProtocol(servers[1].getMultiaddrs(), AMINO_DHT_PROTOCOL)
    await host.dial(servers[2].getMultiaddrs())
    await until('the idle one is closed', () => !has(servers[2]))
    assert.deepEqual([known, servers[0], servers[1]].map(has), [true, true, true])
    await request.close()
    await until('the one that was asked is closed', () => !has(servers[1]))
  })

  it('count a socket from the internet before its handshake', () => {
    const limits = new ConnectionLimits({ isKnown: () => false, isNeeded: () => false })
    for (const ip of ['44.0.0.1', '10.0.0.1']) {
      const socket = { remoteAddr: multiaddr(`/ip4/${ip}/tcp/1`), status: 'reset' } as MultiaddrConnection
      assert.equal(limits.gater.denyInboundConnection?.(socket), false)
    }
    assert.equal(limits.arrivals, 1)
  })

  it('dial a member while dials to strangers wait', async (t) => {
    const { host, member } = await limitedHost(t, { dials: 2 })
    const sockets: Socket[] = []
    const stopped = new AbortController()
    t.after(() => stopped.abort())
    const errors: string[] = []
    for (let at = 0; at < 11; at++) {
      const silent = createServer((socket) => sockets.push(socket.on('error', () => undefined).resume()))
      await once(silent.listen(0, '127.0.0.1'), 'listening')
      t.after(() => silent.close())
      const address = multiaddr(`/ip4/127.0.0.1/tcp/${(silent.address() as AddressInfo).port}`)
      host.dial(address, { signal: stopped.signal }).catch((error: Error) => errors.push(error.message))
    }
    await until('the queue is full', () => errors.includes('10 other dials are in progress'))
    await host.dial((await member()).getMultiaddrs())
    assert.ok(sockets.length < 10)
  })
})
