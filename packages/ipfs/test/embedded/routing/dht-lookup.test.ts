/** The lookup among silent and hostile servers, the messages of the DHT, and the records of names. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MalformedError } from '@quorate/base'
import * as fc from 'fast-check'
import { type LookupInit, lookUp, type Server } from '../../../src/embedded/routing/dht-lookup.ts'
import {
  addProvider,
  decodeAnswer,
  encodePeer,
  isEchoedRecord,
  putValue
} from '../../../src/embedded/routing/dht-messages.ts'
import { closestTo, keyOfMultihash } from '../../../src/embedded/routing/key-space.ts'
import { NameSender } from '../../../src/embedded/routing/name-sender.ts'
import { RecordQueue } from '../../../src/embedded/routing/record-queue.ts'
import { newMultihash, newServers, SimulatedDht, until } from './simulated-dht.ts'

const key = keyOfMultihash(newMultihash())
const all = closestTo(key, newServers(1000), 1000)
const names = (servers: readonly Server[]): string[] => servers.map(({ name }) => name)
const naming = (closer: readonly Server[]) => Promise.resolve({ closer, providers: [] })
const silence = (): Promise<never> => new Promise(() => undefined)

const look = (ask: LookupInit['ask'], init: Partial<LookupInit> = {}) =>
  lookUp({
    key,
    seeds: all.slice(-1),
    ask,
    isDead: () => false,
    asksAll: false,
    slowServerMs: 5,
    signal: new AbortController().signal,
    ...init
  })

describe('a lookup', { timeout: 60_000 }, () => {
  it('ends without the closest servers if they stay silent', async () => {
    const { named } = await look((server) =>
      all.indexOf(all.find((s) => s.name === server.name)!) < 8 ? silence() : naming(all.slice(0, 20))
    )
    assert.deepEqual(names(named), names(all.slice(0, 20)))
  })

  it('asks no server that is known to be dead, and leaves it out', async (t) => {
    const ask = t.mock.fn((_server: Server) => naming(all.slice(0, 20)))
    const isDead = ({ name }: Server): boolean => name === all[0]!.name
    const { servers } = await look(ask, { isDead, asksAll: true })
    assert.deepEqual(names(servers.slice(0, 19)), names(all.slice(1, 20)))
    assert.equal(ask.mock.callCount(), 20)
  })

  it('doubts its result if nearly all of the closest servers seem dead', async () => {
    const dead = new Set(names(all.slice(0, 18)))
    const found = await look(() => naming(all.slice(0, 20)), { isDead: ({ name }) => dead.has(name) })
    assert.equal(found.isDoubtful, true)
  })

  it('gives up if servers name ever closer ones', async () => {
    let asked = 0
    const ask = () => naming(all.slice(-3 * ++asked - 4, -3 * asked))
    await assert.rejects(look(ask), /did not end after 200 requests/)
  })

  it('fails at once without a server, and ends when it is aborted', async () => {
    await assert.rejects(look(silence, { seeds: [] }), /no peer of the DHT answers/)
    await assert.rejects(look(silence, { signal: AbortSignal.timeout(1), slowServerMs: 100 }), { name: 'TimeoutError' })
  })

  it('is repeated only a few times for a region that hostile servers make seem crowded', async (t) => {
    const dht = new SimulatedDht(20)
    const real = await dht.closestPeers(newMultihash(), t.signal)
    const closestPeers = t.mock.method(dht, 'closestPeers', async () => ({
      ...real,
      horizonBits: closestPeers.mock.callCount() === 0 ? 0 : 200
    }))
    const stopped = new AbortController()
    t.after(() => stopped.abort())
    const queue = new RecordQueue({
      dht,
      regions: () => 1,
      firstRetryMs: 10,
      onOutcome: () => undefined,
      signal: stopped.signal
    })
    for (let i = 0; i < 10; i++) queue.add(newMultihash(), 0)
    await until('all is sent', () => queue.size === 0)
    assert.equal(closestPeers.mock.callCount(), 33)
  })
})

describe('a message of the DHT', () => {
  const parameters = { numRuns: 500 }
  const peer = fc.record({ id: fc.uint8Array().map((id) => Buffer.from(id)), addresses: fc.array(fc.uint8Array()) })

  it('is read as it was written', async () => {
    const property = fc.property(fc.uint8Array(), peer, (multihash, { id, addresses }) => {
      assert.deepEqual(decodeAnswer(addProvider(multihash, encodePeer({ id, addresses }))), {
        closer: [],
        providers: [{ id, addresses: addresses.map((bytes) => Buffer.from(bytes)) }]
      })
    })
    await fc.assert(property, parameters)
  })

  it('is read or called malformed, whichever byte is changed', async () => {
    const property = fc.property(peer, fc.nat(), fc.nat(255), (provider, at, byte) => {
      const bytes = Buffer.concat([addProvider(key, encodePeer(provider)), putValue(key, provider.id)])
      bytes[at % bytes.length] = byte
      try {
        isEchoedRecord(bytes)
        decodeAnswer(bytes)
      } catch (error) {
        assert.ok(error instanceof MalformedError)
      }
    })
    await fc.assert(property, parameters)
  })

  it('yields a limited number of peers and addresses', () => {
    const addresses = [Buffer.alloc(1000), ...Array.from({ length: 100 }, () => key)]
    const one = addProvider(key, encodePeer({ id: key, addresses }))
    const { providers } = decodeAnswer(Buffer.concat(Array.from({ length: 200 }, () => one)))
    assert.deepEqual([providers.length, providers[0]?.addresses.length], [100, 31])
    const valueBytes = (count: number) => decodeAnswer(putValue(key, Buffer.alloc(count))).value?.length
    assert.deepEqual([valueBytes(10_240), valueBytes(10_241)], [10_240, undefined])
  })
})

describe('the record of a name', { timeout: 60_000 }, () => {
  it('is sent again when the DHT answers, and when more of it is found', async (t) => {
    const dht = new SimulatedDht(2)
    const withRecord = new Set<string>()
    const stopped = new AbortController()
    t.after(() => stopped.abort())
    const request = ({ name }: Server) => {
      withRecord.add(name)
      return naming([])
    }
    const sender = new NameSender({ closest: dht.closestPeers.bind(dht), request }, stopped.signal, 5)
    const name = newMultihash()
    dht.failFrom = 0
    await assert.rejects(sender.put(name, key, t.signal), /no peer of the DHT/)
    await until('it has tried for a long time', () => dht.lookups > 20)
    dht.failFrom = Number.POSITIVE_INFINITY
    await until('both servers have it', () => withRecord.size === 2)
    dht.servers.push(...newServers(100))
    const closest = names(closestTo(keyOfMultihash(name), dht.servers, 20))
    await until('the closest servers have it', () => closest.every((server) => withRecord.has(server)))
    assert.ok(withRecord.size >= 30, `${withRecord.size} servers have it`)
  })
})
