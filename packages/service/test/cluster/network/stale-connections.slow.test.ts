import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { describe, it } from 'node:test'
import { multiaddr } from '@multiformats/multiaddr'
import { StaleConnections } from '../../../src/cluster/network/stale-connections.ts'
import { until } from '../consensus/fakes.ts'
import { openHost, type TestHost } from '../rpc/hosts.ts'

const times = { pauseMs: 50, pausePerPeerMs: 0, pingWaitMs: 500, dialMs: 5000 }

/** A network to a host. `freeze` keeps back the data of all connections, but lets new ones through. Answers take `delayMs`. */
async function network({ address, id }: TestHost, delayMs: number) {
  const sockets = new Set<Socket>()
  const server = createServer((near) => {
    const far = connect(Number(/tcp\/(\d+)/.exec(address)![1]), '127.0.0.1')
    near.pipe(far).on('error', () => near.destroy())
    far.on('data', (bytes) => setTimeout(() => near.write(bytes), delayMs))
    far.on('end', () => setTimeout(() => near.end(), delayMs))
    near.on('error', () => far.destroy())
    sockets.add(near).add(far)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    address: multiaddr(`/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}/p2p/${id}`),
    freeze: () => {
      const frozen = [...sockets]
      for (const socket of frozen) socket.pause()
      return () => {
        for (const socket of frozen) socket.resume()
      }
    },
    [Symbol.dispose]() {
      server.close()
      for (const socket of sockets) socket.destroy()
    }
  }
}

/** Two hosts with a connection that works. */
async function connectedPair(delayMs = 0) {
  await using parts = new AsyncDisposableStack()
  const near = parts.use(await openHost())
  const far = parts.use(await openHost())
  const path = parts.use(await network(far, delayMs))
  const old = await near.libp2p.dial(path.address)
  await near.libp2p.services.ping.ping(old.remotePeer)
  const open = parts.move()
  return { near, far, path, old, [Symbol.asyncDispose]: () => open.disposeAsync() }
}

describe('a connection that carries no data any more', () => {
  it('is replaced by a new one', async () => {
    await using pair = await connectedPair()
    const { near, path, old } = pair
    path.freeze()
    using _checks = disposable(new StaleConnections(near.libp2p, times))
    await until(() => old.status !== 'open')
    await near.libp2p.services.ping.ping(old.remotePeer)
  })

  it('is not pinged while data arrives, and is replaced when the data stops', async (context) => {
    await using pair = await connectedPair()
    const { near, far, path, old } = pair
    await far.libp2p.handle('/test/1', (stream) => void stream.send(Uint8Array.of(1)))
    await once(await old.newStream('/test/1'), 'message')
    // The DHT pings new peers too, so the checks get a host of their own to count theirs.
    const pings = context.mock.fn(async () => 0)
    const looks = context.mock.fn(() => near.libp2p.getConnections())
    const host = { getConnections: looks, services: { ping: { ping: pings } } } as unknown as typeof near.libp2p
    {
      using _checks = disposable(new StaleConnections(host, { ...times, quietMs: 600_000 }))
      await until(() => looks.mock.callCount() > 6)
    }
    assert.equal(pings.mock.callCount(), 0)
    path.freeze()
    using _checks = disposable(new StaleConnections(near.libp2p, { ...times, quietMs: 200 }))
    await until(() => old.status !== 'open')
  })

  it('stays if the peer was only busy', async () => {
    await using pair = await connectedPair()
    const { near, far, path, old } = pair
    const thaw = path.freeze()
    const checks = new StaleConnections(near.libp2p, times)
    using _checks = disposable(checks)
    const connections = () => near.libp2p.getConnections(old.remotePeer)
    await until(() => connections().length === 2)
    assert.deepEqual([...checks.silent], [far.id])
    thaw()
    await until(() => connections().length === 1)
    assert.deepEqual(connections(), [old])
  })

  it('is replaced also if the peer is slow, but slow answers cause at most one dial', async () => {
    await using pair = await connectedPair(400)
    const { near, far, path, old } = pair
    let dialCount = 0
    near.libp2p.addEventListener('connection:open', () => dialCount++)
    // A ping takes two round trips.
    const checks = new StaleConnections(near.libp2p, { ...times, pingWaitMs: 700, maxPingWaitMs: 1500 })
    using _checks = disposable(checks)
    for (let round = 0; round < 3; round++) {
      await until(() => checks.silent.has(far.id))
      await until(() => !checks.silent.has(far.id))
    }
    assert.ok(dialCount <= 1, `${dialCount} dials`)
    path.freeze()
    await until(() => old.status !== 'open')
  })
})

const disposable = (checks: StaleConnections): Disposable => ({ [Symbol.dispose]: () => checks.stop() })
