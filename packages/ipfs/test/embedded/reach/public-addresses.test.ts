/** Which addresses a node announces, with a host and servers that exist only as events. Nothing is dialled or resolved. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { Libp2p } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import { AUTONAT_V2, type DialResult } from '../../../src/embedded/reach/autonat.ts'
import { PublicAddresses } from '../../../src/embedded/reach/public-addresses.ts'
import { AddressGuard } from '../../../src/embedded/transport/address-guard.ts'
import { quiet } from '../embedded-node.ts'
import { until } from './hosts.ts'

const OUTER = '/ip4/44.0.0.1/tcp/4001'

async function node(t: TestContext, configured: readonly string[] = [], names: Record<string, string[]> = {}) {
  const events = new EventTarget()
  const world = { answer: (_server: string): DialResult => 'open', asked: [] as string[], rounds: 0 }
  const getMultiaddrs = () =>
    ['/ip4/10.0.0.5/tcp/4001', ...configured, ...(own.confirmed ? [own.confirmed] : [])].map((one) => multiaddr(one))
  const own: PublicAddresses = new PublicAddresses(
    {
      libp2p: Object.assign(events, { getMultiaddrs }) as unknown as Libp2p,
      guard: new AddressGuard(['192.168.7.0/24']),
      isSource: () => false,
      explore: async () => world.rounds++,
      autoNat: {
        start: async () => undefined,
        ask: async ({ remoteAddr }, _protocol, address) => {
          world.asked.push(address.toString())
          return world.answer(remoteAddr.toString())
        }
      },
      resolve: async (name) => names[name] ?? [],
      firstPauseMs: 1,
      logger: quiet
    },
    configured
  )
  await own.start()
  t.after(() => own.stop())
  const report = (servers: readonly string[], ip: string, direction = 'outbound'): void => {
    for (const server of servers) {
      const connection = { direction, status: 'open', remoteAddr: multiaddr(`/ip4/${server}/tcp/4001`) }
      const detail = { connection, observedAddr: multiaddr(`/ip4/${ip}/tcp/51234`), protocols: [AUTONAT_V2] }
      events.dispatchEvent(new CustomEvent('peer:identify', { detail }))
    }
  }
  const afterChecks = async () => {
    const { rounds } = world
    await until('a whole check has run', () => world.rounds >= rounds + 4)
    return own.status()
  }
  return { world, report, afterChecks, own }
}

const networks = (count: number, first = 0): string[] =>
  Array.from({ length: count }, (_, at) => `45.0.${first + at}.1`)

describe('the outer address', { timeout: 60_000 }, () => {
  it('is announced with the listen port once it is confirmed, and replaced when it changes', async (t) => {
    const { report, afterChecks } = await node(t)
    assert.equal((await afterChecks()).state, 'no-address')
    report(networks(9), '44.0.0.1')
    assert.deepEqual(await afterChecks(), { state: 'reached', addresses: [OUTER], privateNames: [] })
    report(networks(5, 20), '44.0.0.2')
    assert.deepEqual((await afterChecks()).addresses, ['/ip4/44.0.0.2/tcp/4001'])
  })

  it('is announced only while the port is open, whatever a single server says', async (t) => {
    const { world, report, afterChecks } = await node(t)
    world.answer = () => 'unknown'
    report(networks(3), '44.0.0.1')
    assert.deepEqual((await afterChecks()).addresses, [])
    world.answer = () => 'open'
    assert.deepEqual((await afterChecks()).addresses, [OUTER])
    world.answer = (server) => (server.includes('45.0.0.1') ? 'closed' : 'unknown')
    assert.deepEqual((await afterChecks()).addresses, [OUTER])
    world.answer = () => 'closed'
    assert.deepEqual(await afterChecks(), {
      state: 'no-address',
      addresses: [],
      closedAddress: OUTER,
      privateNames: []
    })
  })

  it('stays announced if two checks in a row fail, and the third one succeeds', async (t) => {
    const { world, report, afterChecks, own } = await node(t)
    report(networks(3), '44.0.0.1')
    await afterChecks()
    const seen: boolean[] = []
    // Each check asks all three servers.
    world.answer = () => (seen.push(own.confirmed !== undefined) <= 6 ? 'closed' : 'open')
    await until('the third check has run', () => seen.length >= 9)
    assert.deepEqual([...new Set(seen)], [true])
  })

  it('is not taken from one network, from a minority, or from nodes that have dialled in', async (t) => {
    const { world, report, afterChecks } = await node(t)
    report(['46.0.0.1', '46.0.0.2', '46.0.0.3', '46.0.0.4'], '44.6.6.6')
    report(networks(9, 50), '44.6.6.6', 'inbound')
    assert.deepEqual((await afterChecks()).addresses, [])
    report(networks(3), '44.0.0.1')
    report(['47.0.0.1'], '44.6.6.6')
    assert.deepEqual((await afterChecks()).addresses, [OUTER])
    assert.deepEqual([...new Set(world.asked)], [OUTER])
  })

  it('is checked at the configured port, which stays announced although it is closed', async (t) => {
    const given = '/ip4/44.0.0.1/tcp/14001'
    const { world, report, afterChecks } = await node(t, [given])
    assert.equal((await afterChecks()).state, 'announced')
    world.answer = () => 'closed'
    report(networks(3), '44.0.0.1')
    assert.deepEqual(await afterChecks(), {
      state: 'closed',
      addresses: [given],
      closedAddress: given,
      privateNames: []
    })
  })
})

describe('a configured name', { timeout: 60_000 }, () => {
  const local = ['a-0.a.default.svc.cluster.local', 'a.LOCAL.', 'a.internal', 'a.lan', 'a.home.arpa', 'peer0']
  const cases: readonly (readonly [string, string[], string])[] = [
    ...local.map((name): [string, string[], string] => [name, ['44.0.0.1'], 'no-address']),
    ['inner.example.org', ['10.0.0.5', 'fd00::5'], 'no-address'],
    ['missing.example.org', [], 'no-address'],
    ['listed.lan', ['192.168.7.1'], 'local'],
    ['local.example.org', ['10.0.0.5', '44.0.0.1'], 'announced']
  ]
  for (const [name, ips, state] of cases)
    it(`${name} at [${ips.join(' ')}] gives the state ${state}`, async (t) => {
      const address = `/dns/${name}/tcp/4001`
      const { afterChecks } = await node(t, [address], { [name]: ips })
      const isPrivate = state === 'no-address'
      assert.deepEqual(await afterChecks(), {
        state,
        addresses: isPrivate ? [] : [address],
        privateNames: isPrivate ? [name] : []
      })
    })
})
