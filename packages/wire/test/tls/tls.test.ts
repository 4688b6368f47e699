/** TLS between hosts on real sockets, and against clients that break its rules. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { connect as connectTcp } from 'node:net'
import { Duplex } from 'node:stream'
import { describe, it, type TestContext } from 'node:test'
import { type ConnectionOptions, connect } from 'node:tls'
import { noise } from '@chainsafe/libp2p-noise'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { tls as libraryTls } from '@libp2p/tls'
import { errorMessage } from '@quorate/base'
import type { Libp2p } from 'libp2p'
import { createCredentials } from '../../src/tls/certificate.ts'
import { tls } from '../../src/tls/tls.ts'
import { openHost, until } from '../support/host.ts'
import { dialRaw } from '../support/raw-connection.ts'

const PROTOCOL = '/echo/1'
const identity = await generateKeyPair('Ed25519')
const credentials = await createCredentials(identity)

describe('tls', () => {
  const ours = [tls(), noise()]
  const cases = [
    ['connects two hosts', ours, ours, '/tls/1.0.0'],
    ['dials @libp2p/tls', ours, [libraryTls()], '/tls/1.0.0'],
    ['accepts @libp2p/tls', [libraryTls()], ours, '/tls/1.0.0'],
    ['dials a host that has only Noise', ours, [noise()], '/noise'],
    ['accepts a host that has only Noise', [noise()], ours, '/noise']
  ] as const
  for (const [fact, dialing, listening, encryption] of cases) {
    it(fact, async (context) => {
      const dialer = await openHost(context, { connectionEncrypters: [...dialing] })
      const listener = await openHost(context, { connectionEncrypters: [...listening] })
      await listener.handle(PROTOCOL, (stream) => stream.addEventListener('message', ({ data }) => stream.send(data)))
      const stream = await dialer.dialProtocol(listener.getMultiaddrs(), PROTOCOL)
      const sent = randomBytes(1_000_000)
      const received: Uint8Array[] = []
      stream.addEventListener('message', ({ data }) => received.push(data.subarray()))
      stream.send(sent)
      await until('the bytes are back', () => Buffer.concat(received).equals(sent))
      assert.equal(dialer.getConnections(listener.peerId)[0]?.encryption, encryption)
      assert.equal(listener.getConnections(dialer.peerId)[0]?.encryption, encryption)
      dialer.getConnections()[0]!.abort(new Error('enough'))
      await until('the listener notices the end', () => listener.getConnections().length === 0)
    })
  }

  it('refuses another peer than the dialed one', async (context) => {
    const [dialer, listener] = [await openTls(context), await openTls(context)]
    const address = listener.getMultiaddrs()[0]!.decapsulate(`/p2p/${listener.peerId.toString()}`)
    const other = address.encapsulate(`/p2p/${peerIdFromPrivateKey(identity).toString()}`)
    assert.match(await dialer.dial(other).then(String, errorMessage), /another peer, \w+, answers at its address/)
  })

  it('closes the socket of a connection that is aborted while it shuts down', async (context) => {
    const socketCount = () => process.getActiveResourcesInfo().filter((type) => type === 'TCPSocketWrap').length
    await until('earlier sockets are closed', () => socketCount() === 0)
    const connection = await dialRaw((await openTls(context)).getMultiaddrs()[0]!.toString(), context, 'tls')
    connection.close().catch(() => undefined)
    await new Promise((resolve) => process.nextTick(resolve))
    connection.abort(new Error('enough'))
    await until('both sockets are closed', () => socketCount() === 0, 3000)
  })
})

describe('a TLS listener', () => {
  it('accepts a hello that arrives with the choice of the protocol, and disconnects after a forged record', async (context) => {
    const listener = await openTls(context)
    const socket = dial(listener, credentials)
    await until('the client is accepted', () => listener.getConnections(peerIdFromPrivateKey(identity)).length === 1)
    socket.write(Buffer.concat([Buffer.from('1703030040', 'hex'), Buffer.alloc(0x40)]))
    await until('the client is disconnected', () => socket.destroyed && listener.getConnections().length === 0)
  })

  const clients: Record<string, () => Promise<ConnectionOptions> | ConnectionOptions> = {
    'has no certificate': () => ({}),
    'has only TLS 1.2': () => ({ ...credentials, maxVersion: 'TLSv1.2' }),
    'names an identity whose key it does not have': async () => {
      const { publicKey } = await generateKeyPair('Ed25519')
      return createCredentials(Object.create(identity, { publicKey: { value: publicKey } }) as typeof identity)
    }
  }
  for (const [what, options] of Object.entries(clients)) {
    it(`refuses a client that ${what}`, async (context) => {
      const listener = await openTls(context)
      listener.addEventListener('connection:open', () => assert.fail('the client was accepted'))
      const socket = dial(listener, await options())
      await until('the client is disconnected', () => socket.destroyed, 5000)
    })
  }

  it('disconnects a client that sends other bytes, or does not finish its hello', async (context) => {
    const listener = await openTls(context, 300)
    for (const bytes of [Buffer.alloc(100_000, 7), Buffer.from('160301', 'hex')]) {
      const socket = socketTo(listener).resume()
      socket.write(Buffer.concat([CHOICE, bytes]))
      await until('the client is disconnected', () => socket.destroyed, 5000)
    }
  })
})

const openTls = (context: TestContext, inboundUpgradeTimeout = 10_000): Promise<Libp2p> =>
  openHost(context, { connectionEncrypters: [tls()], connectionManager: { inboundUpgradeTimeout } })

/** The listener answers with the same bytes. */
const CHOICE = Buffer.from('\x13/multistream/1.0.0\n\x0b/tls/1.0.0\n')

const socketTo = (listener: Libp2p) =>
  connectTcp(Number(listener.getMultiaddrs()[0]!.toString().split('/')[4]), '127.0.0.1').on('error', () => undefined)

/** Starts a handshake without waiting for the answer to `CHOICE`. Returns the socket below TLS. */
function dial(listener: Libp2p, options: ConnectionOptions) {
  const socket = socketTo(listener)
  let unsent = CHOICE
  let skipBytes = CHOICE.length
  const inner = new Duplex({
    read: () => undefined,
    write(chunk: Buffer, _encoding, done) {
      socket.write(Buffer.concat([unsent, chunk]), () => done())
      unsent = Buffer.alloc(0)
    }
  })
  socket.on('data', (chunk: Buffer) => {
    inner.push(chunk.subarray(skipBytes))
    skipBytes = Math.max(0, skipBytes - chunk.length)
  })
  connect({ ...options, socket: inner, rejectUnauthorized: false, ALPNProtocols: ['/yamux/1.0.0'] })
    .on('error', () => undefined)
    .resume()
  return socket
}
