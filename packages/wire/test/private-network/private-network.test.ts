/** Tests which peers can connect, and what both sides report if they cannot. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { describe, it } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p, type Libp2p } from 'libp2p'
import { until } from '../../../base/test/until.ts'
import { SecretMismatchError, secretProtector } from '../../src/private-network/private-network.ts'

const one = Buffer.alloc(32, 1)
const two = Buffer.alloc(32, 2)
const three = Buffer.alloc(32, 3)

interface Host extends AsyncDisposable {
  readonly libp2p: Libp2p
  readonly port: number
  readonly problems: SecretMismatchError[]
}

/** @param greetingTimeoutMs - long enough never to expire, unless the test waits for it */
async function openHost(
  secret: Uint8Array | undefined,
  greetingTimeoutMs = 60_000,
  previousSecret?: Uint8Array
): Promise<Host> {
  const problems: SecretMismatchError[] = []
  const libp2p = await createLibp2p({
    addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionManager: { inboundConnectionThreshold: 1_000, inboundUpgradeTimeout: greetingTimeoutMs },
    connectionProtector: secretProtector({
      secret,
      previousSecret,
      greetingTimeoutMs,
      onMismatch: (error) => problems.push(error)
    })
  })
  return {
    libp2p,
    port: Number(
      libp2p
        .getMultiaddrs()[0]!
        .getComponents()
        .find(({ name }) => name === 'tcp')!.value
    ),
    problems,
    async [Symbol.asyncDispose]() {
      await libp2p.stop()
    }
  }
}

const codes = (host: Host): string[] => host.problems.map(({ code }) => code)

/** Opens a connection that does not use libp2p. The other side may close or reset it. */
function stranger(host: Host): { socket: Socket; closed: Promise<void> } {
  const socket = connect(host.port, '127.0.0.1')
  socket.on('error', () => undefined)
  socket.resume()
  return { socket, closed: new Promise((resolve) => socket.on('close', () => resolve())) }
}

describe('two hosts', () => {
  it('with the same secret, or both without one, can connect and communicate', async () => {
    for (const secret of [one, undefined]) {
      await using a = await openHost(secret)
      await using b = await openHost(secret)
      const { promise: heard, resolve } = Promise.withResolvers<string>()
      await b.libp2p.handle('/hello', (stream) => {
        stream.addEventListener('message', (event) => resolve(Buffer.from(event.data.subarray()).toString()))
      })
      const stream = await a.libp2p.dialProtocol(b.libp2p.getMultiaddrs()[0]!, '/hello')
      stream.send(Buffer.from('hello'))
      assert.equal(await heard, 'hello')
      assert.deepEqual([...codes(a), ...codes(b)], [])
    }
  })

  it('can connect if they have one secret in common, as new or previous one', async () => {
    for (const [[secretA, previousA], [secretB, previousB], connects] of [
      [[two, one], [one, undefined], true],
      [[two, one], [two, undefined], true],
      [[two, one], [two, one], true],
      [[two, one], [one, two], true],
      [[two, one], [three, two], true],
      [[two, one], [three, undefined], false],
      [[two, undefined], [one, undefined], false]
    ] as const) {
      await using a = await openHost(secretA, 60_000, previousA)
      await using b = await openHost(secretB, 60_000, previousB)
      for (const [from, to] of [
        [a, b],
        [b, a]
      ] as const) {
        const dial = from.libp2p.dial(to.libp2p.getMultiaddrs()[0]!)
        if (connects) await (await dial).close()
        else await assert.rejects(dial)
      }
      assert.equal(codes(a).includes('different-secret'), !connects)
    }
  })

  it('name the key of the secret that differs', () => {
    const { message } = new SecretMismatchError('different-secret', '/ip4/10.0.0.1', 'cluster.wan.secret')
    assert.match(message, /its cluster\.wan\.secret differs from ours/)
  })

  it('with different secrets report this on both sides', async () => {
    for (const [secretA, secretB, codeA, codeB] of [
      [one, two, 'different-secret', 'different-secret'],
      [one, undefined, 'they-have-none', 'we-have-none'],
      [undefined, two, 'we-have-none', 'they-have-none']
    ] as const) {
      await using a = await openHost(secretA)
      await using b = await openHost(secretB)
      await assert.rejects(a.libp2p.dial(b.libp2p.getMultiaddrs()[0]!))
      await until(() => b.problems.length > 0)
      assert.deepEqual([codes(a), codes(b)], [[codeA], [codeB]])
      assert.match(
        a.problems[0]!.message,
        new RegExp(`^Cannot connect with the peer at /ip4/127\\.0\\.0\\.1/tcp/${b.port}`)
      )
      assert.deepEqual([a.libp2p.getConnections(), b.libp2p.getConnections()], [[], []])
    }
  })
})

describe('a stranger', () => {
  it('that uses another protocol is reported as such and disconnected', async () => {
    for (const text of [
      'GET / HTTP/1.1\r\nHost: example.org\r\nUser-Agent: somebody\r\n\r\n',
      '\x13/multistream/1.0.0\n'.repeat(3)
    ]) {
      await using host = await openHost(one)
      const { socket, closed } = stranger(host)
      socket.write(text)
      await closed
      assert.deepEqual(codes(host), ['not-quorate'])
    }
  })

  it('that sends nothing, or too little, is disconnected after a while and not reported', async () => {
    for (const text of ['', 'QRT2 and no more']) {
      await using host = await openHost(one, 50)
      const { socket, closed } = stranger(host)
      socket.write(text)
      await closed
      assert.deepEqual(codes(host), [])
    }
  })

  it('that does not answer a dial makes the dial fail after a while', async () => {
    const sockets: Socket[] = []
    const server = createServer((socket) => void sockets.push(socket.on('error', () => undefined))).listen(
      0,
      '127.0.0.1'
    )
    await once(server, 'listening')
    const { port } = server.address() as { port: number }
    await using host = await openHost(one, 50)
    await assert.rejects(host.libp2p.dial(multiaddr(`/ip4/127.0.0.1/tcp/${port}`)))
    for (const socket of sockets) socket.destroy()
    server.close()
  })

  it('that sends random bytes is disconnected, and does not keep others from connecting', async () => {
    await using host = await openHost(one, 300)
    await using friend = await openHost(one)
    let state = 7
    const random = (below: number): number => {
      state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0
      return (state >>> 8) % below
    }
    const strangers = Array.from({ length: 60 }, (_, i) => {
      const bytes = Buffer.from(Array.from({ length: random(200) }, () => random(256)))
      // Some begin like a peer, so that the tag is checked. Some of these continue as if they had been accepted.
      if (i % 3 === 0) bytes.write('QRT2')
      const { socket, closed } = stranger(host)
      const cut = random(bytes.length + 1)
      socket.write(bytes.subarray(0, cut))
      socket.write(bytes.subarray(cut))
      return closed
    })
    // This many connections may fill the queue of greetings. A refused peer dials again, as every link does.
    const address = host.libp2p.getMultiaddrs()[0]!
    let connected = false
    for (let tries = 0; !connected && tries < 20; tries++) {
      connected = await friend.libp2p.dial(address).then(
        () => true,
        () => false
      )
    }
    await Promise.all(strangers)
    if (!connected) await friend.libp2p.dial(address)
    assert.deepEqual(
      [...new Set(codes(host))].filter((code) => code !== 'not-quorate' && code !== 'different-secret'),
      []
    )
    assert.ok(codes(host).includes('not-quorate') && codes(host).includes('different-secret'))
    // The dial ends before the host has finished its side.
    await until(() => host.libp2p.getConnections().length > 0)
    assert.deepEqual(
      host.libp2p.getConnections().map(({ remotePeer }) => remotePeer.toString()),
      [friend.libp2p.peerId.toString()]
    )
  })

  it('that sends back the greeting of the peer that it dialled is refused', async () => {
    await using host = await openHost(one)
    const dialled = connect(host.port, '127.0.0.1')
    const [greeting] = await once(dialled, 'data')
    dialled.destroy()
    const { socket, closed } = stranger(host)
    socket.write(greeting)
    await closed
    assert.deepEqual(codes(host), ['different-secret'])
  })

  it('that replays a recorded greeting gets no further than the encryption', async () => {
    await using host = await openHost(one, 200)
    await using member = await openHost(one, 200)
    const server = createServer((socket) => void socket.on('error', () => undefined)).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { port } = server.address() as { port: number }
    const dial = member.libp2p.dial(multiaddr(`/ip4/127.0.0.1/tcp/${port}`))
    const [connection] = (await once(server, 'connection')) as [Socket]
    const [greeting] = await once(connection, 'data')
    server.close()
    connection.destroy()
    await assert.rejects(dial)
    const { socket, closed } = stranger(host)
    socket.write(Buffer.concat([greeting, Buffer.alloc(200, 7)]))
    await closed
    assert.deepEqual(host.libp2p.getConnections(), [])
    assert.deepEqual(codes(host), [])
  })
})

describe('a greeting', () => {
  it('is different each time, and does not contain the secret', async () => {
    await using host = await openHost(one)
    const greetings = new Set<string>()
    for (let i = 0; i < 3; i++) {
      const socket = connect(host.port, '127.0.0.1')
      const [greeting] = await once(socket, 'data')
      socket.destroy()
      greetings.add(greeting.toString('hex'))
      assert.equal(greeting.includes(one.subarray(0, 8)), false)
    }
    assert.equal(greetings.size, 3)
  })
})
