/** Fails if a patch has no effect on the installed version of its library. `src/library-patches/README.md` names the test of each patch. */

import assert from 'node:assert/strict'
import crypto from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { findPackageJSON, syncBuiltinESMExports } from 'node:module'
import { Socket } from 'node:net'
import { describe, it, type TestContext } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import type { Transport } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import { multiaddr } from '@multiformats/multiaddr'
import { fastNoise } from '../../src/library-patches/fast-noise.ts'
import { announceListenAddresses, countBytes } from '../../src/library-patches/index.ts'
import { widenWindow } from '../../src/library-patches/wide-window.ts'
import { openHost, until } from '../support/host.ts'
import { dialRaw } from '../support/raw-connection.ts'

const PROTOCOL = '/test/1'

describe('the patched libraries', () => {
  it('are installed in the versions that the manifest and the README name', () => {
    const read = (path: string | URL) => readFileSync(path, 'utf8')
    const manifest = JSON.parse(read(new URL('../../package.json', import.meta.url))) as { peerDependencies: object }
    const versions = Object.entries(manifest.peerDependencies)
    const readme = read(new URL('../../src/library-patches/README.md', import.meta.url))
    const named = [...readme.matchAll(/\| `([^`]+)` (\d[\d.]+) \|/g)].map(([, name, version]) => [name, version])
    assert.deepEqual(Object.fromEntries(named), Object.fromEntries(versions))
    for (const [name, version] of versions) {
      const installed = JSON.parse(read(findPackageJSON(name, import.meta.url)!)) as { version: string }
      assert.equal(installed.version, version, name)
    }
  })
})

describe('boundedYamux', () => {
  it('passes on the data of a frame before its end', async (context) => {
    const host = await openHost(context)
    let isCalled = false
    await host.handle(PROTOCOL, () => {
      isCalled = true
    })
    const connection = await dialRaw(host.getMultiaddrs()[0]!.toString(), context, 'noise')
    // Opens stream 1 with a frame of 64 KiB.
    connection.send(Buffer.from('000000010000000100010000', 'hex'))
    connection.send(Buffer.from(`\x13/multistream/1.0.0\n\x08${PROTOCOL}\n`))
    await until('the handler is called', () => isCalled, 5000)
  })
})

describe('the patches for speed', () => {
  /** Returns a function that sends a message to another host and waits for its echo. */
  async function openEcho(context: TestContext): Promise<() => Promise<unknown>> {
    const options = { connectionEncrypters: [fastNoise(noise())] }
    const [dialer, listener] = [await openHost(context, options), await openHost(context, options)]
    await listener.handle(PROTOCOL, (stream) => {
      stream.addEventListener('message', ({ data }) => stream.send(data))
    })
    const stream = await dialer.dialProtocol(listener.getMultiaddrs(), PROTOCOL)
    const echo = (): Promise<unknown> => {
      stream.send(Buffer.alloc(2000))
      return once(stream, 'message')
    }
    await echo()
    return echo
  }

  it('send a message in one write, and no window update for it', async (context) => {
    const echo = await openEcho(context)
    const { mock } = context.mock.method(Socket.prototype, 'write')
    await echo()
    // The output of the test may be a socket too, but it has no port.
    assert.equal(mock.calls.filter((call) => (call.this as Socket).localPort !== undefined).length, 2)
  })

  it('let the sender fill a wide window without waiting for the receiver', async (context) => {
    const [dialer, listener] = [await openHost(context), await openHost(context)]
    await listener.handle(PROTOCOL, (stream) => {
      widenWindow(stream, 4 * 2 ** 20)
      stream.addEventListener('message', () => stream.send(Buffer.of(1)), { once: true })
    })
    const stream = await dialer.dialProtocol(listener.getMultiaddrs(), PROTOCOL)
    stream.send(Buffer.of(1))
    await once(stream, 'message')
    const credit = () => (stream as unknown as { sendWindowCapacity: number }).sendWindowCapacity
    await until('the window is wide', () => credit() >= 4 * 2 ** 20, 5000)
  })

  it('read a message without an error', async (context) => {
    const echo = await openEcho(context)
    const { mock } = context.mock.method(globalThis, 'RangeError')
    await echo()
    assert.equal(mock.callCount(), 0)
  })

  it('encrypt with prepared keys', async (context) => {
    const echo = await openEcho(context)
    const { mock } = context.mock.method(crypto, 'createCipheriv')
    syncBuiltinESMExports()
    await echo()
    const arePrepared = mock.calls.map((call) => call.arguments[1] instanceof crypto.KeyObject)
    mock.restore()
    syncBuiltinESMExports()
    assert.deepEqual(arePrepared, [true, true])
  })
})

describe('countBytes', () => {
  it('counts both directions', async (context) => {
    const [dialer, listener] = [await openHost(context), await openHost(context)]
    await listener.handle(PROTOCOL, (stream) => stream.addEventListener('message', () => stream.send(Buffer.alloc(3))))
    const stream = await dialer.dialProtocol(listener.getMultiaddrs(), PROTOCOL)
    const count = { in: 0, out: 0 }
    countBytes(stream, count)
    stream.send(Buffer.alloc(5))
    await once(stream, 'message')
    assert.deepEqual(count, { in: 3, out: 5 })
  })
})

describe('announceListenAddresses', () => {
  it('announces a public address that no peer has confirmed', async (context) => {
    const address = multiaddr('/dns4/public.example/tcp/4001')
    const seemingPublic = (components: Parameters<ReturnType<typeof tcp>>[0]): Transport => {
      const transport = tcp()(components)
      const create = transport.createListener.bind(transport)
      transport.createListener = (options) => Object.assign(create(options), { getAddrs: () => [address] })
      return transport
    }
    const announced = async (services: object) =>
      (await openHost(context, { transports: [seemingPublic], services: { ...services } })).getMultiaddrs().length
    assert.deepEqual([await announced({}), await announced({ announceListenAddresses })], [0, 1])
  })
})
