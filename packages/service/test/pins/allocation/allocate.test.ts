import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Metric } from '@quorate/ports'
import * as fc from 'fast-check'
import {
  type AllocationInput,
  type AllocationResult,
  allocate,
  chooseAllocations
} from '../../../src/pins/allocation/allocate.ts'
import { type Candidate, zoneOf } from '../../../src/pins/allocation/balanced-order.ts'

function metric(peer: string, name: string, value: string, weight = 0, partitionable = false): Metric {
  return { name, peer, value, weight, partitionable, valid: true, receivedAtMs: 0, expireAtMs: 1 }
}

const free = (peer: string, bytes: number): Metric => metric(peer, 'freespace', String(bytes), bytes)
const tag = (peer: string, key: string, value: string): Metric => metric(peer, `tag:${key}`, value, 0, true)
const ping = (peer: string): Metric => metric(peer, 'ping', '{}')

interface Input extends Omit<AllocationInput, 'candidates'> {
  readonly members: readonly string[]
  readonly metrics: readonly Metric[]
  /** The others do not answer. */
  readonly alive?: readonly string[]
}

function candidate(peer: string, metrics: readonly (Metric | undefined)[]): Candidate {
  const isComplete = !metrics.includes(undefined)
  const zone = zoneOf(metrics)
  return { peer, metrics, zone, isComplete, isFull: false, isHeard: isComplete, isAlive: isComplete }
}

function choose({ members, metrics, alive = members, ...input }: Input): AllocationResult {
  const byKey = new Map(metrics.map((one) => [`${one.name} ${one.peer}`, one]))
  const candidates = members.map((peer) => {
    const ofPeer = input.allocateBy.map((name) => byKey.get(`${name} ${peer}`))
    const isHeard = byKey.has(`ping ${peer}`)
    return { ...candidate(peer, ofPeer), isHeard, isAlive: alive.includes(peer) }
  })
  return chooseAllocations({ ...input, candidates })
}

function input(changes: Partial<Input>): Input {
  return {
    replicationFactorMin: 2,
    replicationFactorMax: 3,
    allocateBy: ['freespace'],
    members: ['a', 'b', 'c', 'd', 'e'],
    metrics: [free('a', 10), free('b', 50), free('c', 30), free('d', 20), free('e', 40)],
    current: [],
    userAllocations: [],
    ...changes
  }
}

function chosen(changes: Partial<Input>): readonly string[] {
  const result = choose(input(changes))
  assert.ok(result.ok, 'no allocation was found')
  return result.allocations
}

describe('allocation', () => {
  it('is empty if every peer holds the pin', () => {
    assert.deepEqual(chosen({ replicationFactorMin: -1, replicationFactorMax: -1 }), [])
  })

  it('chooses the peers with the most free space', () => {
    assert.deepEqual(chosen({}), ['b', 'e', 'c'])
  })

  it('chooses a peer that does not answer only if there are not enough others', () => {
    assert.deepEqual(chosen({ alive: ['a', 'c', 'd', 'e'] }), ['e', 'c', 'd'])
    assert.deepEqual(chosen({ alive: ['a', 'd'] }), ['b', 'e', 'c'])
  })

  it('spreads a pin over regions, then over zones, then by free space', () => {
    const place = (peer: string, region: string, zone: string, bytes: number): Metric[] => [
      tag(peer, 'region', region),
      tag(peer, 'zone', zone),
      free(peer, bytes)
    ]
    const allocations = chosen({
      replicationFactorMin: 4,
      replicationFactorMax: 4,
      allocateBy: ['tag:region', 'tag:zone', 'freespace'],
      members: ['a', 'b', 'c', 'd', 'e', 'f'],
      metrics: [
        ...place('a', 'eu', 'z1', 100),
        ...place('b', 'eu', 'z1', 90),
        ...place('c', 'eu', 'z2', 10),
        ...place('d', 'us', 'z1', 5),
        ...place('e', 'us', 'z1', 6),
        ...place('f', 'us', 'z2', 1)
      ]
    })
    // Europe has more total space, and within it zone 1. The regions are then used in turn.
    assert.deepEqual(allocations, ['a', 'e', 'c', 'f'])
  })

  it('puts a new copy into a zone without one, even if other zones have more space', () => {
    const place = (peer: string, zone: string, bytes: number): Metric[] => [tag(peer, 'zone', zone), free(peer, bytes)]
    const metrics = [...place('a', 'z1', 10), ...place('b', 'z1', 90), ...place('c', 'z2', 1), ...place('d', 'z2', 2)]
    const allocateBy = ['tag:zone', 'freespace']
    assert.deepEqual(chosen({ metrics, allocateBy, current: ['a'], replicationFactorMax: 2 }), ['a', 'd'])
    assert.deepEqual(chosen({ metrics, allocateBy, current: ['a'] }), ['a', 'd', 'b'])
    // One of the two copies is lost. The new one goes to the other zone.
    const excluded = new Set(['c'])
    assert.deepEqual(chosen({ metrics, allocateBy, current: ['c', 'b'], replicationFactorMax: 2, excluded }), [
      'b',
      'd'
    ])
  })

  it('prefers the peers that the user names, in the same order', () => {
    assert.deepEqual(chosen({ userAllocations: ['d', 'nobody', 'a'] }), ['d', 'a', 'b'])
  })

  it('keeps the current holders of a pin', () => {
    assert.deepEqual(chosen({ current: ['a', 'd', 'c'], userAllocations: ['b'] }), ['a', 'd', 'c'])
  })

  it('adds holders if the maximum was raised', () => {
    assert.deepEqual(chosen({ replicationFactorMax: 4, current: ['a', 'd', 'c'] }), ['a', 'd', 'c', 'b'])
  })

  it('keeps the best holders if there are too many', () => {
    assert.deepEqual(chosen({ current: ['a', 'b', 'c', 'd', 'e'] }), ['b', 'e', 'c'])
    assert.deepEqual(chosen({ current: ['e', 'd', 'c', 'b', 'a'], userAllocations: ['a'] }), ['a', 'b', 'e'])
  })

  it('keeps a holder with a full disk, but allocates no new pins to it', () => {
    const metrics = [ping('a'), free('b', 50), ping('c'), free('c', 30)]
    assert.deepEqual(chosen({ metrics, current: ['a', 'c'], replicationFactorMax: 2 }), ['a', 'c'])
    assert.deepEqual(chosen({ metrics, members: ['a', 'b', 'c'] }), ['b', 'c'])
  })

  it('replaces an unreachable holder if possible, and keeps it otherwise', () => {
    const metrics = [free('b', 50), free('c', 30), free('d', 20)]
    assert.deepEqual(chosen({ metrics, current: ['a', 'b', 'c'] }), ['b', 'c', 'd'])
    assert.deepEqual(chosen({ metrics: metrics.slice(0, 2), current: ['a', 'b', 'c'] }), ['b', 'c', 'a'])
    assert.deepEqual(chosen({ metrics: metrics.slice(0, 2), members: ['b', 'c'], current: ['a', 'b', 'c'] }), [
      'b',
      'c'
    ])
  })

  it('moves a pin away from an excluded peer', () => {
    assert.deepEqual(chosen({ current: ['b', 'c'], excluded: new Set(['b']) }), ['c', 'e', 'd'])
  })

  it('reports the missing metrics of each peer if there are too few candidates', () => {
    const result = choose(input({ metrics: [free('a', 1)], allocateBy: ['tag:group', 'freespace'], current: [] }))
    assert.ok(!result.ok)
    assert.deepEqual([result.needed, result.wanted, result.available], [2, 3, 0])
    assert.equal(result.reasons.get('a'), 'it may be down, because it has no current metric for tag:group')
    assert.equal(result.reasons.get('b'), 'it may be down, because it has no current metric for tag:group, freespace')
  })

  it('fails with the message of IPFS Cluster, followed by the reasons', () => {
    const request = {
      replicationFactorMin: 1,
      replicationFactorMax: 3,
      allocateBy: ['freespace'],
      candidates: [candidate('a', [free('a', 5)]), candidate('b', [undefined]), candidate('c', [undefined])],
      current: [],
      userAllocations: []
    }
    assert.deepEqual(allocate(request), ['a'])
    assert.throws(() => allocate({ ...request, replicationFactorMin: 2 }), {
      name: 'NotEnoughAllocationsError',
      message:
        'not enough peers to allocate CID. Needed at least: 2. Wanted at most: 3. Available candidates: 1. ' +
        'Passed over: b: it may be down, because it has no current metric for freespace; c: it may be down, because it has no current metric for freespace.'
    })
  })

  it('counts only the peers that can get pins, because others may be drained', () => {
    const candidates = [candidate('a', [free('a', 5)])]
    const request = { replicationFactorMin: 2, replicationFactorMax: 2, allocateBy: ['freespace'], candidates }
    assert.throws(() => allocate({ ...request, current: [], userAllocations: [] }), {
      message: /Available candidates: 1\. Peers that can get new pins: 1\.$/
    })
  })

  it('satisfies its rules for random clusters', async () => {
    const peers = ['a', 'b', 'c', 'd', 'e', 'f', 'g']
    const anyMetric = fc.constantFrom(...peers).chain((peer) =>
      fc.oneof(
        fc
          .oneof(fc.integer({ min: -5, max: 5 }), fc.constant(Number.NaN))
          .map((bytes) => metric(peer, 'freespace', String(bytes), bytes)),
        fc.constantFrom('x', 'y').map((value) => tag(peer, 'group', value)),
        fc.constant(ping(peer))
      )
    )
    const anyInput = fc.record({
      factors: fc.tuple(fc.integer({ min: 1, max: 5 }), fc.nat(3)),
      members: fc.subarray(peers),
      // One metric for each peer and name, as in the metric store.
      metrics: fc.uniqueArray(anyMetric, { maxLength: 21, selector: (one) => `${one.peer} ${one.name}` }),
      current: fc.shuffledSubarray(peers),
      userAllocations: fc.shuffledSubarray(peers),
      excluded: fc.subarray(peers, { maxLength: 2 }).map((items) => new Set(items)),
      allocateBy: fc.constantFrom(['freespace'], ['tag:group', 'freespace'], ['tag:group'])
    })
    await fc.assert(
      fc.property(
        anyInput,
        fc.iterator(fc.nat(1000), { minLength: Infinity }),
        ({ factors: [min, more], ...rest }, dice) => {
          const max = min + more
          const given: Input = { ...rest, replicationFactorMin: min, replicationFactorMax: max }
          const result = choose(given)
          const shuffle = <T>(items: readonly T[]): T[] =>
            items
              .map((item) => ({ item, by: dice.next().value ?? 0 }))
              .sort((a, b) => a.by - b.by)
              .map(({ item }) => item)
          const again = choose({ ...given, members: shuffle(given.members), metrics: shuffle(given.metrics) })
          assert.deepEqual(again, result, 'the order of the input matters')

          const has = (peer: string, name: string): boolean =>
            given.metrics.some((one) => one.peer === peer && one.name === name)
          const allowed = given.members.filter((peer) => !given.excluded?.has(peer))
          const complete = (peer: string): boolean => given.allocateBy.every((name) => has(peer, name))
          const usable = allowed.filter((peer) => complete(peer) || (given.current.includes(peer) && has(peer, 'ping')))
          assert.equal(result.ok, usable.length >= min)
          if (!result.ok) return
          const { allocations } = result
          assert.equal(new Set(allocations).size, allocations.length)
          assert.ok(allocations.every((peer) => allowed.includes(peer)))
          assert.ok(allocations.length >= min && allocations.length <= max)
          assert.ok(allocations.filter((peer) => usable.includes(peer)).length >= Math.min(max, usable.length))
          const holders = usable.filter((peer) => given.current.includes(peer))
          if (holders.length <= max)
            for (const peer of holders) assert.ok(allocations.includes(peer), `${peer} lost its pin`)
        }
      )
    )
  })
})

describe('members that only store', () => {
  /** By the first letter: `f` is a full member, `c` counts and `u` does not. The storing members claim the most free space. */
  function among(peers: readonly string[], min: number, max: number, changes: Partial<AllocationInput> = {}) {
    const candidates = peers.map((peer) => ({
      ...candidate(peer, [free(peer, peer.startsWith('f') ? 1 : peer.startsWith('c') ? 1e12 : 1e15)]),
      storing: ({ c: 'counted', u: 'uncounted' } as const)[peer[0] as 'c' | 'u']
    }))
    const rules = { replicationFactorMin: min, replicationFactorMax: max, allocateBy: ['freespace'] }
    const result = chooseAllocations({ ...rules, candidates, current: [], userAllocations: [], ...changes })
    return result.ok ? result.allocations : undefined
  }

  it('never get all copies, and fill the minimum only if their copies count', async () => {
    const all = ['f1', 'f2', 'f3', 'c1', 'c2', 'u1', 'u2']
    const cases = [fc.subarray(all), fc.subarray(all), fc.integer({ min: 1, max: 4 }), fc.nat(3)] as const
    const property = fc.property(...cases, (peers, current, min, more) => {
      const counted = (some: readonly string[]): number => some.filter((peer) => !peer.startsWith('u')).length
      const hasFull = (some: readonly string[]): boolean => some.some((peer) => peer.startsWith('f'))
      const chosen = among(peers, min, min + more, { current })
      if (counted(peers) < min) return assert.equal(chosen, undefined)
      assert.ok(chosen !== undefined && counted(chosen) >= min)
      assert.equal(new Set(chosen).size, Math.min(min + more, peers.length))
      assert.equal(hasFull(chosen), hasFull(peers))
    })
    await fc.assert(property, { numRuns: 500 })
  })

  it('do not displace a full member, and get all copies only if the user names them', () => {
    assert.deepEqual(among(['f1', 'f2', 'c1'], 1, 2, { current: ['c1', 'f1', 'f2'] })?.toSorted(), ['f1', 'f2'])
    assert.deepEqual(among(['f1', 'c1'], 1, 1, { userAllocations: ['c1'] }), ['c1'])
    assert.deepEqual(among(['f1', 'u1'], 1, 1, { userAllocations: ['u1'] }), ['f1'])
  })

  it('leave the places of the minimum free during a repair', () => {
    assert.deepEqual(among(['f1', 'u1', 'u2'], 0, 3, { wantedMin: 2 })?.length, 2)
  })
})
