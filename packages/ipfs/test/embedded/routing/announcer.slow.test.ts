/** Tests the announcer with real DHT nodes on loopback, and its sweep with simulated ones. */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import type { Libp2p } from '@libp2p/interface'
import { kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { Announcer, type AnnouncerDht, type AnnouncerInit } from '../../../src/embedded/routing/announcer.ts'
import { DhtClient } from '../../../src/embedded/routing/dht-client.ts'
import { POSITIONS } from '../../../src/embedded/routing/key-space.ts'
import { KeySpool } from '../../../src/embedded/routing/key-spool.ts'
import type { SweepState } from '../../../src/embedded/routing/sweep-store.ts'
import type { StoredPin } from '../../../src/embedded/store/pin-store.ts'
import { quiet } from '../embedded-node.ts'
import { newMultihash, newServers, SimulatedDht, textOf, until } from './simulated-dht.ts'

const many = (count: number): Uint8Array[] => Array.from({ length: count }, newMultihash)
const cidOf = (multihash: Uint8Array): CID => CID.createV1(0x55, Digest.decode(multihash))
const pinOf = (multihash: Uint8Array): StoredPin => ({ cid: cidOf(multihash), mode: 'recursive' })

/** What survives a restart. */
interface Disk {
  readonly contents: Uint8Array[]
  /** The content of each new pin. */
  inside?: Uint8Array[]
  /** Blocks that were denied, and become a part of `contents`. */
  allowed?: Uint8Array[]
  strategy?: string
  saved?: SweepState
}

/** A host that only dials. */
const startStranger = (): Promise<Libp2p> =>
  createLibp2p({ transports: [tcp()], connectionEncrypters: [noise()], streamMuxers: [yamux()] })

function start(t: TestContext, dht: AnnouncerDht, disk: Disk, init: Partial<AnnouncerInit> = {}): Announcer {
  const announcer = new Announcer(
    {
      dht,
      startStranger: dht instanceof SimulatedDht ? async () => ({ stop() {} }) as Libp2p : startStranger,
      content: {
        strategy: disk.strategy ?? 'roots',
        listAll: async (onBlock) => {
          for (const multihash of [...disk.contents]) await onBlock(multihash)
        },
        mayHaveInside: () => disk.inside !== undefined,
        isOffered: () => true,
        isPublic: () => true,
        takeAllowed: () => disk.contents.length < disk.contents.push(...(disk.allowed?.splice(0) ?? [])),
        listInside: async (_pin, onBlock) => {
          for (const multihash of disk.inside ?? []) await onBlock(multihash)
        }
      },
      loadState: () => disk.saved,
      saveState: async (saved) => {
        disk.saved = saved
      },
      logger: quiet
    },
    { firstRetryMs: 10, checkIntervalMs: 20, spoolFile: join(tmpdir(), randomUUID()), ...init }
  )
  announcer.start()
  t.after(() => announcer.stop())
  return announcer
}

const confirmed = (announcer: Announcer): Promise<void> =>
  until('the records are confirmed', () => announcer.health.state === 'confirmed')

/** An announcer whose first sweep is over. */
async function settled(t: TestContext, dht: AnnouncerDht, disk: Disk, init?: Partial<AnnouncerInit>) {
  const announcer = start(t, dht, disk, init)
  await confirmed(announcer)
  return announcer
}

describe('the announcer', { timeout: 120_000 }, () => {
  it('sends each record to the closest peers, with few lookups and one call to each peer of a region', async (t) => {
    const dht = new SimulatedDht(1000)
    const contents = many(5000)
    const announcer = await settled(t, dht, { contents })
    dht.assertHas(contents)
    assert.equal(announcer.counts.announced, contents.length)
    assert.equal(announcer.counts.foundRatio, 1)
    assert.ok(dht.lookups < 400, `${dht.lookups} lookups`)
    assert.ok(dht.calls < 4000, `${dht.calls} calls`)
  })

  it('sweeps again when a denied block is allowed', async (t) => {
    const dht = new SimulatedDht(100)
    const disk: Disk = { contents: many(3) }
    const announcer = await settled(t, dht, disk)
    disk.allowed = many(1)
    await until('all four are announced again', () => announcer.counts.announced >= 7)
    dht.assertHas(disk.contents)
  })

  it('reaches the closest live peers if a third of all are dead, also in slices', async (t) => {
    const dht = new SimulatedDht(300)
    for (const { name } of dht.servers.slice(200)) dht.dead.add(name)
    const contents = many(1000)
    const announcer = await settled(t, dht, { contents }, { keysInMemory: 300 })
    dht.assertHas(contents)
    assert.equal(announcer.counts.announced, contents.length)
  })

  it('continues an interrupted sweep after a restart', async (t) => {
    const dht = new SimulatedDht(1000)
    const disk: Disk = { contents: many(2000) }
    dht.failFrom = 20
    const first = start(t, dht, disk, { sweepRegions: 1 })
    await until('the network fails', () => first.health.state === 'failing')
    await first.stop()
    const done = first.counts.announced
    assert.ok(done > 0 && done < disk.contents.length)

    dht.failFrom = Number.POSITIVE_INFINITY
    const second = await settled(t, dht, disk)
    assert.equal(second.counts.announced, disk.contents.length - done)
    dht.assertHas(disk.contents)
  })

  it('does not sweep again after a restart, but looks up its records', async (t) => {
    const dht = new SimulatedDht(100)
    const disk = { contents: many(10) }
    await (await settled(t, dht, disk)).stop()
    const second = await settled(t, dht, disk)
    assert.deepEqual([second.counts.announced, second.counts.foundRatio], [0, 1])
  })

  for (const count of [1, 5, 25]) {
    it(`sweeps again if the first lookups have found only ${count} peers of the DHT, also after a restart`, async (t) => {
      const dht = new SimulatedDht(count)
      const disk = { contents: many(100) }
      const first = await settled(t, dht, disk)
      assert.match(first.health.detail, count < 20 ? new RegExp(`only ${count} of`) : /^$/)
      await first.stop()
      dht.servers.push(...newServers(500))
      start(t, dht, disk)
      await until('all is announced', () => disk.contents.every((multihash) => dht.has(multihash)))
    })
  }

  it('sends its records to the server that joins a small DHT', async (t) => {
    const dht = new SimulatedDht(3)
    const contents = many(10)
    await settled(t, dht, { contents })
    dht.servers.push(...newServers(1))
    await until('all is announced', () => contents.every((multihash) => dht.has(multihash)))
  })

  it('ends no sweep while only the bootstrap node answers', async (t) => {
    const dht = new SimulatedDht(100)
    for (const { name } of dht.servers.slice(1)) dht.dead.add(name)
    const disk: Disk = { contents: many(10) }
    const announcer = start(t, dht, disk)
    await until('it fails', () => announcer.status().state === 'failing')
    assert.match(announcer.health.detail, /only 1 of the peers/)
    assert.ok(disk.saved!.position < POSITIONS)
    dht.dead.clear()
    await confirmed(announcer)
    dht.assertHas(disk.contents)
  })

  it('reports lookups only if they keep failing', async (t) => {
    const dht = new SimulatedDht(100)
    const announcer = await settled(t, dht, { contents: many(1) })
    const states: string[] = []
    t.mock.method(dht, 'check', () => {
      states.push(announcer.health.state)
      return Promise.reject(new Error('no network'))
    })
    await until('it has looked four times', () => states.length >= 4)
    assert.deepEqual(states.slice(0, 4), ['confirmed', 'confirmed', 'confirmed', 'failing'])
  })

  it('reports records that the servers do not keep, and announces them again', async (t) => {
    const dht = new SimulatedDht(100)
    const contents = many(10)
    const announcer = await settled(t, dht, { contents })
    const addProvider = t.mock.method(dht, 'addProvider', async () => undefined)
    dht.records.clear()
    await until('it fails', () => announcer.health.state === 'failing')
    assert.match(announcer.health.detail, /lacks 4 of the 4 records/)
    assert.equal(announcer.counts.foundRatio, 0)
    addProvider.mock.restore()
    await until('all is announced', () => contents.every((multihash) => dht.has(multihash)))
    await confirmed(announcer)
  })

  it('reports records that the servers refuse, and sends them again', async (t) => {
    const dht = new SimulatedDht(100)
    const addProvider = t.mock.method(dht, 'addProvider', () => Promise.reject(new Error('refused')))
    const contents = many(3)
    const announcer = start(t, dht, { contents })
    await until('it fails', () => /too few servers/.test(announcer.health.detail))
    addProvider.mock.restore()
    await confirmed(announcer)
    dht.assertHas(contents)
  })

  it('contacts the servers closest to its ID again and again, although no check has found a fault', async (t) => {
    const dht = new SimulatedDht(100)
    start(t, dht, { contents: [] }, { addressIntervalMs: 30 })
    await until('it has contacted them three times', () => dht.publications >= 3)
  })

  it('contacts them early only if its address changes, or if they have forgotten it', async (t) => {
    const dht = new SimulatedDht(100)
    const checks = t.mock.method(dht, 'checkAddresses')
    await settled(t, dht, { contents: many(3) })
    await until('it has checked several times', () => checks.mock.callCount() > 3)
    assert.equal(dht.publications, 1)
    dht.published = []
    await until('they know it again', () => dht.published === dht.own)

    const empty = new SimulatedDht(100)
    start(t, empty, { contents: [] })
    await until('they know the first address', () => empty.published === empty.own)
    empty.own = ['/ip4/192.0.2.2/tcp/4001']
    await until('they know the second one', () => empty.published === empty.own)
  })

  it('is failing while its records are found, but its address is not', async (t) => {
    const dht = new SimulatedDht(100)
    const switchedOff = t.mock.method(dht, 'publishAddresses', async () => true)
    const announcer = start(t, dht, { contents: many(3) })
    await until('it fails', () => announcer.health.state === 'failing')
    assert.equal(announcer.status().detail, 'only 1 of the 16 DHT servers closest to its peer ID know its address')
    assert.equal(announcer.counts.foundRatio, 1)
    switchedOff.mock.restore()
    await confirmed(announcer)
  })

  it('sweeps again with a new address, and with another strategy', async (t) => {
    const dht = new SimulatedDht(100)
    const disk: Disk = { contents: many(10) }
    const first = await settled(t, dht, disk)
    dht.own = ['/ip4/192.0.2.2/tcp/4001']
    await until('all is announced', () => disk.contents.every((multihash) => dht.has(multihash)))
    await confirmed(first)
    await first.stop()
    disk.strategy = 'entities'
    disk.contents.push(...many(10))
    await settled(t, dht, disk)
    dht.assertHas(disk.contents)
  })

  it('announces a new pin and its content during a sweep that makes no progress', async (t) => {
    const dht = new SimulatedDht(300)
    const disk = { contents: many(1000), inside: many(1500) }
    const held = Promise.withResolvers<void>()
    const addProvider = t.mock.method(dht, 'addProvider', () => held.promise)
    const announcer = start(t, dht, disk, { sweepRegions: 1 })
    try {
      await until('the sweep sends', () => addProvider.mock.callCount() > 0)
      addProvider.mock.restore()
      const root = newMultihash()
      announcer.add(pinOf(root))
      await until('it is announced', () => announcer.counts.announced === 1501)
      dht.assertHas([root, ...disk.inside])
    } finally {
      held.resolve()
    }
  })

  it('announces the newest of the waiting pins first, when the network is back', async (t) => {
    const dht = new SimulatedDht(1000)
    const announcer = await settled(t, dht, { contents: [] })
    dht.failFrom = 0
    const roots = many(300)
    for (const root of roots) announcer.add(pinOf(root))
    await until('the lookup has failed', () => announcer.health.state === 'failing')
    const closest = t.mock.method(dht, 'closestPeers')
    dht.failFrom = Number.POSITIVE_INFINITY
    await until('all is announced', () => announcer.counts.announced === roots.length)
    assert.deepEqual(closest.mock.calls[0]?.arguments[0], roots.at(-1))
    dht.assertHas(roots)
  })

  it('announces a pin that waited when the node was killed', async (t) => {
    const dht = new SimulatedDht(100)
    const disk: Disk = { contents: many(10) }
    const first = await settled(t, dht, disk)
    dht.failFrom = 0
    disk.contents.push(newMultihash())
    first.add(pinOf(disk.contents.at(-1)!))
    const atKill = { ...disk }
    await first.stop()
    dht.failFrom = Number.POSITIVE_INFINITY
    await settled(t, dht, atKill)
    dht.assertHas(disk.contents)
  })

  it('announces a new pin only when other nodes can reach this one', async (t) => {
    const dht = new SimulatedDht(100)
    const { own } = dht
    dht.own = []
    const addresses = t.mock.method(dht, 'addresses')
    const announcer = start(t, dht, { contents: [], inside: many(2) })
    announcer.add(pinOf(newMultihash()))
    await until('it has looked for its address again', () => addresses.mock.callCount() > 10)
    assert.equal(dht.lookups, 0)
    assert.equal(announcer.status().state, 'idle')
    assert.match(announcer.status().detail, /announce_multiaddress/)
    dht.own = own
    await until('it is announced', () => announcer.counts.announced === 3)
  })

  it('announces more new pins, and more content of one, than fit into its memory', async (t) => {
    const dht = new SimulatedDht(20)
    const disk: Disk = { contents: many(1) }
    const announcer = await settled(t, dht, disk, { keysInMemory: 100 })
    disk.contents.push(...many(2000))
    for (const multihash of disk.contents.slice(1)) announcer.add(pinOf(multihash))
    assert.match(announcer.status().detail, /wait: 200$/)
    await until('all is announced', () => disk.contents.every((multihash) => dht.has(multihash)))
    await confirmed(announcer)
    disk.inside = many(300)
    disk.contents.push(...disk.inside)
    announcer.add(pinOf(disk.contents[0]!))
    await until('all is announced', () => disk.inside!.every((multihash) => dht.has(multihash)))
  })

  it('reads the keys of a large sweep back from a file that has no name', async () => {
    const path = join(tmpdir(), randomUUID())
    await using spool = new KeySpool(path)
    const contents = many(60_000)
    for (const multihash of contents) await spool.add(multihash)
    assert.equal(existsSync(path), false)
    const read: string[] = []
    for (const from of [0, POSITIONS / 2]) await spool.read(from, from + POSITIONS / 2, (key) => read.push(textOf(key)))
    assert.deepEqual(read.sort(), contents.map(textOf).sort())
  })

  it('announces content to real DHT nodes, where other nodes find it', async (t) => {
    const protocol = '/test/kad/1.0.0'
    const startHost = (clientMode: boolean): Promise<Libp2p> =>
      createLibp2p({
        addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
        transports: [tcp()],
        connectionEncrypters: [noise()],
        streamMuxers: [yamux()],
        connectionManager: { inboundConnectionThreshold: 1000 },
        services: {
          identify: identify(),
          ping: ping(),
          dht: kadDHT({ protocol, clientMode, peerInfoMapper: passthroughMapper })
        }
      })
    const servers = await Promise.all(Array.from({ length: 4 }, () => startHost(false)))
    const [provider, seeker] = await Promise.all([startHost(true), startHost(true)])
    try {
      for (const [i, host] of [...servers, seeker].entries()) {
        for (const other of servers.slice(0, i)) await host.dial(other.getMultiaddrs())
      }
      // The provider has dialled no server.
      await servers[0]!.dial(provider.getMultiaddrs())
      const contents = many(100)
      const dht = new DhtClient({ libp2p: provider, protocol, addresses: () => provider.getMultiaddrs() })
      const announcer = await settled(t, dht, { contents }, { firstRetryMs: 100 })
      await until('all servers have a record', async () => (await dht.check(contents[0]!, t.signal)).copies === 4)
      await announcer.stop()
      assert.deepEqual([announcer.counts.failed, announcer.counts.foundRatio], [0, 1])
      assert.deepEqual(await dht.check(newMultihash(), t.signal), { named: 4, answers: 4, copies: 0 })
      for (const multihash of contents.slice(0, 3)) {
        const found: string[] = []
        for await (const { id } of seeker.contentRouting.findProviders(cidOf(multihash))) {
          found.push(id.toString())
          break
        }
        assert.deepEqual(found, [provider.peerId.toString()])
      }
      // These servers drop a record without an address.
      const nowhere = new DhtClient({ libp2p: seeker, protocol, addresses: () => [] })
      const [server] = (await nowhere.closestPeers(contents[0]!, t.signal)).servers
      await assert.rejects(nowhere.addProvider(server!, many(1), t.signal), /does not store/)
    } finally {
      await Promise.all([...servers, provider, seeker].map((host) => host.stop()))
    }
  })
})
