/** Tests the announcer with real DHT nodes on loopback, and its sweep with simulated ones. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, it } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import type { Libp2p, PeerId } from '@libp2p/interface'
import { kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { peerIdFromMultihash } from '@libp2p/peer-id'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { Announcer, type AnnouncerDht, type SweepProgress } from '../../../src/embedded/routing/announcer.ts'
import { DhtClient } from '../../../src/embedded/routing/dht-client.ts'
import { closestTo, keyOfMultihash } from '../../../src/embedded/routing/key-space.ts'
import { quiet } from '../embedded-node.ts'

const randomMultihash = (): Uint8Array => Buffer.concat([Buffer.of(0x12, 32), randomBytes(32)])
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = performance.now() + 60_000
  while (!(await condition())) {
    if (performance.now() > endMs) throw new Error(`waited in vain until ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}

/** A DHT that answers immediately and stores the records of each peer. */
class SimulatedDht implements AnnouncerDht {
  isReachable = true
  readonly peers: readonly { readonly id: PeerId; readonly key: Uint8Array }[]
  readonly records = new Map<string, Set<string>>()
  lookups = 0
  calls = 0
  /** All calls from this number on fail. */
  failFrom = Number.POSITIVE_INFINITY

  constructor(count: number) {
    this.peers = Array.from({ length: count }, () => {
      const id = peerIdFromMultihash(Digest.decode(randomMultihash()) as never)
      return { id, key: keyOfMultihash(id.toMultihash().bytes) }
    })
  }

  async closestPeers(multihash: Uint8Array): Promise<PeerId[]> {
    if (++this.lookups >= this.failFrom) throw new Error('no network')
    return closestTo(keyOfMultihash(multihash), this.peers, 20).map(({ id }) => id)
  }

  async addProvider(peer: PeerId, multihashes: readonly Uint8Array[]): Promise<void> {
    this.calls++
    const known = this.records.get(peer.toString()) ?? new Set()
    this.records.set(peer.toString(), known)
    for (const multihash of multihashes) known.add(textOf(multihash))
  }

  /** Checks that each of the 20 closest peers has the record, so that every lookup finds it. */
  assertHas(multihash: Uint8Array): void {
    for (const { id } of closestTo(keyOfMultihash(multihash), this.peers, 20)) {
      assert.ok(this.records.get(id.toString())?.has(textOf(multihash)))
    }
  }
}

function simulate(dht: SimulatedDht, contents: readonly Uint8Array[], progress: { saved: SweepProgress | undefined }) {
  return new Announcer(
    {
      dht,
      async *content() {
        yield* contents
      },
      loadProgress: () => progress.saved,
      saveProgress: async (saved) => {
        progress.saved = saved
      },
      logger: quiet
    },
    { firstRetryMs: 10 }
  )
}

describe('the announcer', { timeout: 120_000 }, () => {
  it('sends each record to exactly the closest peers, with few lookups and one call to each peer of a region', async () => {
    const dht = new SimulatedDht(1000)
    const contents = Array.from({ length: 5000 }, randomMultihash)
    const progress: { saved: SweepProgress | undefined } = { saved: undefined }
    const announcer = simulate(dht, contents, progress)
    announcer.start()
    await until('the sweep is complete', () => progress.saved !== undefined && progress.saved.nextKey === undefined)
    await announcer.stop()
    for (const multihash of contents.slice(0, 200)) dht.assertHas(multihash)
    assert.equal(announcer.counts.announced, contents.length)
    assert.ok(dht.lookups < 400, `${dht.lookups} lookups`)
    assert.ok(dht.calls < 4000, `${dht.calls} calls`)
  })

  it('continues an interrupted sweep after a restart', async () => {
    const dht = new SimulatedDht(1000)
    const contents = Array.from({ length: 2000 }, randomMultihash)
    const progress: { saved: SweepProgress | undefined } = { saved: undefined }
    dht.failFrom = 20
    const first = simulate(dht, contents, progress)
    first.start()
    await until('the network fails', () => dht.lookups >= 20)
    await first.stop()
    const done = first.counts.announced
    assert.ok(done > 0 && done < contents.length)

    dht.failFrom = Number.POSITIVE_INFINITY
    const second = simulate(dht, contents, progress)
    second.start()
    await until('the sweep is complete', () => progress.saved?.nextKey === undefined)
    await second.stop()
    assert.equal(second.counts.announced, contents.length - done)
    for (const multihash of contents.slice(0, 200)) dht.assertHas(multihash)
  })

  it('announces a new pin immediately', async () => {
    const dht = new SimulatedDht(100)
    const announcer = simulate(dht, [], { saved: { startedAtMs: Date.now(), nextKey: undefined } })
    announcer.start()
    const multihash = randomMultihash()
    announcer.add(multihash)
    await until('it is announced', () => announcer.counts.announced === 1)
    await announcer.stop()
    dht.assertHas(multihash)
  })

  it('announces a new pin when the network is back', async (t) => {
    const dht = new SimulatedDht(100)
    dht.failFrom = 0
    const announcer = simulate(dht, [], { saved: { startedAtMs: Date.now(), nextKey: undefined } })
    announcer.start()
    t.after(() => announcer.stop())
    const multihash = randomMultihash()
    announcer.add(multihash)
    await until('the lookup has failed', () => dht.lookups > 0)
    dht.failFrom = Number.POSITIVE_INFINITY
    await until('it is announced', () => announcer.counts.announced === 1)
    dht.assertHas(multihash)
  })

  it('announces a new pin only when other nodes can reach this one', async (t) => {
    const dht = new SimulatedDht(100)
    dht.isReachable = false
    const multihash = randomMultihash()
    const announcer = simulate(dht, [multihash], { saved: { startedAtMs: Date.now(), nextKey: undefined } })
    announcer.start()
    t.after(() => announcer.stop())
    announcer.add(multihash)
    await new Promise(setImmediate)
    assert.equal(dht.lookups, 0)
    assert.equal(announcer.status().state, 'idle')
    assert.match(announcer.status().detail, /announce_multiaddress/)
    dht.isReachable = true
    await until('it is announced', () => announcer.counts.announced === 1)
  })

  it('announces thousands of pins that are made during a sweep', async (t) => {
    const dht = new SimulatedDht(20)
    const contents = [randomMultihash()]
    const announcer = simulate(dht, contents, { saved: undefined })
    const addProvider = t.mock.method(dht, 'addProvider', async () => {
      addProvider.mock.restore()
      contents.push(...Array.from({ length: 2000 }, randomMultihash))
      for (const multihash of contents.slice(1)) announcer.add(multihash)
    })
    announcer.start()
    t.after(() => announcer.stop())
    const isKnown = (records: ReadonlySet<string>) => records.has(textOf(contents.at(-1)!))
    await until('the last pin is announced', () => contents.length > 1 && dht.records.values().some(isKnown))
  })

  it('announces content to real DHT nodes, where other nodes find it', async () => {
    const protocol = '/test/kad/1.0.0'
    const start = (clientMode: boolean): Promise<Libp2p> =>
      createLibp2p({
        addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
        transports: [tcp()],
        connectionEncrypters: [noise()],
        streamMuxers: [yamux()],
        connectionManager: { inboundConnectionThreshold: 1000 },
        services: {
          identify: identify(),
          ping: ping(),
          dht: kadDHT({ protocol, clientMode, kBucketSize: 4, peerInfoMapper: passthroughMapper })
        }
      })
    const servers = await Promise.all(Array.from({ length: 7 }, () => start(false)))
    const clients = await Promise.all([start(true), start(true)])
    const [provider, seeker] = clients as [Libp2p, Libp2p]
    try {
      for (const [i, host] of [...servers, ...clients].entries()) {
        for (const other of servers.slice(0, i)) await host.dial(other.getMultiaddrs())
      }
      const contents = Array.from({ length: 100 }, randomMultihash)
      const progress: { saved: SweepProgress | undefined } = { saved: undefined }
      const announcer = new Announcer(
        {
          dht: new DhtClient({ libp2p: provider, protocol, addresses: () => provider.getMultiaddrs() }),
          async *content() {
            yield* contents
          },
          loadProgress: () => progress.saved,
          saveProgress: async (saved) => {
            progress.saved = saved
          },
          logger: quiet
        },
        { replication: 4 }
      )
      announcer.start()
      await until('the sweep is complete', () => progress.saved !== undefined && progress.saved.nextKey === undefined)
      await announcer.stop()
      assert.deepEqual(
        { ...announcer.counts, lastSweepMs: 0 },
        { announced: 100, failed: 0, sweepProgress: 1, lastSweepMs: 0 }
      )
      for (const multihash of contents.slice(0, 3)) {
        const found: string[] = []
        for await (const { id } of seeker.contentRouting.findProviders(CID.createV1(0x55, Digest.decode(multihash)))) {
          found.push(id.toString())
          break
        }
        assert.deepEqual(found, [provider.peerId.toString()])
      }
    } finally {
      await Promise.all([...servers, ...clients].map((host) => host.stop()))
    }
  })
})
