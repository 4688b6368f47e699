/** Whole nodes over libp2p on loopback. `packages/simulator/test/gossip` has the protocol under faults. */

import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { seenBy, startNode, type TestNode, until } from './support/node.ts'

const allSee = (nodes: readonly TestNode[], expected: string): Promise<void> =>
  until(`all see ${expected}`, () => nodes.every((node) => seenBy(node).join(', ') === expected))

describe('a group of nodes', () => {
  it('knows all members after one join each, whichever node was contacted', async () => {
    await using a = await startNode('a', { tags: { expect: '3' } })
    await using b = await startNode('b')
    await using c = await startNode('c', { role: 'client' })
    assert.deepEqual(await b.gossip.join([a.address]), { joined: 1, failures: [] })
    assert.deepEqual(seenBy(b), ['a alive', 'b alive'], 'a join ends when the members are known')
    assert.deepEqual(await c.gossip.join([b.address]), { joined: 1, failures: [] })
    assert.deepEqual(seenBy(c), ['a alive', 'b alive', 'c alive'])
    await allSee([a, b], 'a alive, b alive, c alive')
    const [seenA, , seenC] = b.gossip.members()
    assert.deepEqual(seenA?.tags, { expect: '3' })
    assert.equal(seenC?.role, 'client')
    assert.equal(`${seenA?.addresses[0]}/p2p/${seenA?.peerId}`, a.address)
  })

  it('lists a node that leaves as left, and one that vanishes as failed', async () => {
    await using a = await startNode('a')
    await using b = await startNode('b')
    const c = await startNode('c')
    const d = await startNode('d')
    const e = await startNode('e')
    await a.gossip.join([b.address, c.address, d.address, e.address])
    await allSee([a, b, c, d, e], 'a alive, b alive, c alive, d alive, e alive')
    await c.gossip.leave()
    await e.gossip.leave({ permanent: true })
    for (const node of [c, d, e]) await node[Symbol.asyncDispose]()
    await allSee([a, b], 'a alive, b alive, c left, d failed, e left')
    assert.deepEqual(
      a.gossip.members().map(({ permanent }) => permanent),
      [false, false, false, false, true]
    )
  })

  it('passes on new tags', async () => {
    await using a = await startNode('a', { tags: { expect: '3' } })
    await using b = await startNode('b')
    await b.gossip.join([a.address])
    let tags: unknown
    const stop = b.gossip.follow((_peerId, member) => {
      tags = member?.tags
    })
    await a.gossip.setTags({ cluster: 'x' })
    await until('b has the new tags', () => isDeepStrictEqual(tags, { cluster: 'x' }))
    stop()
    await assert.rejects(a.gossip.setTags({ large: 'x'.repeat(2000) }), { name: 'GossipInputError' })
    assert.deepEqual(a.gossip.self.tags, { cluster: 'x' })
  })

  it('lists a failed node as left permanently once an administrator says so, and keeps one that is alive', async () => {
    await using a = await startNode('a')
    await using b = await startNode('b')
    const c = await startNode('c')
    await a.gossip.join([b.address, c.address])
    await allSee([a, b, c], 'a alive, b alive, c alive')
    await c[Symbol.asyncDispose]()
    await allSee([a, b], 'a alive, b alive, c failed')
    assert.equal(a.gossip.forceLeave('C'), true)
    assert.equal(a.gossip.forceLeave('nobody'), false)
    await allSee([a, b], 'a alive, b alive, c left')
    assert.equal(b.gossip.members()[2]?.permanent, true)
    a.gossip.forceLeave('c', { prune: true })
    await allSee([a, b], 'a alive, b alive')
    await using d = await startNode('d')
    await d.gossip.join([b.address])
    await allSee([a, b, d], 'a alive, b alive, d alive')

    const seen: (string | undefined)[] = []
    a.gossip.follow((_peerId, member) => seen.push(member?.status))
    a.gossip.forceLeave('b')
    await until('b has contradicted', () => seen.at(-1) === 'alive')
    assert.equal(seen[0], 'suspect')
  })
})

describe('a restarted node', () => {
  it('finds its group again by itself, and keeps its name', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-gossip-'))
    try {
      await using a = await startNode('a')
      await using b = await startNode('b')
      const before = await startNode('c', { folder })
      await before.gossip.join([a.address, b.address])
      await allSee([a, b, before], 'a alive, b alive, c alive')
      await before[Symbol.asyncDispose]()
      await allSee([a, b], 'a alive, b alive, c failed')
      await using after = await startNode('c', { folder, key: before.key })
      await allSee([a, b, after], 'a alive, b alive, c alive')
    } finally {
      await rm(folder, { recursive: true })
    }
  })

  it('starts although its file is damaged, and says so', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-gossip-'))
    try {
      for (const text of ['[{"peerId":', '{}', '[{"peerId":"nonsense","addresses":[]}]']) {
        await writeFile(join(folder, 'members.json'), text)
        await using a = await startNode('a', { folder })
        assert.deepEqual(seenBy(a), ['a alive'])
        assert.match(a.warnings.join(), /Cannot use .*members\.json, so this node has to be joined again/)
      }
    } finally {
      await rm(folder, { recursive: true })
    }
  })
})

describe('a join', () => {
  it('says of each address why it failed', async () => {
    await using a = await startNode('a')
    await using stranger = await startNode('stranger')
    await stranger.gossip.close()
    const closed = createServer().listen(0, '127.0.0.1')
    await until('the port is known', () => closed.address() !== null)
    const { port } = closed.address() as { port: number }
    await new Promise((resolve) => closed.close(resolve))
    const { joined, failures } = await a.gossip.join([
      `/ip4/127.0.0.1/tcp/${port}`,
      'nonsense',
      stranger.address,
      a.address
    ])
    assert.equal(joined, 1, 'the own address counts')
    const reasons = new Map(failures.map(({ address, reason }) => [address, reason]))
    assert.match(reasons.get(`/ip4/127.0.0.1/tcp/${port}`) ?? '', /ECONNREFUSED/)
    assert.match(reasons.get('nonsense') ?? '', /nonsense|multiaddr/i)
    assert.equal(reasons.get(stranger.address), 'it does not take part in gossip')
  })

  it('is refused to a second node with the name of a live one, with the place of that one', async () => {
    await using a = await startNode('a')
    await using first = await startNode('twice')
    await using second = await startNode('Twice')
    await first.gossip.join([a.address])
    const { joined, failures } = await second.gossip.join([a.address])
    assert.equal(joined, 0)
    const [place] = first.address.split('/p2p/')
    assert.equal(failures[0]?.reason, `the node name Twice is used by ${first.libp2p.peerId} at ${place}`)
    assert.deepEqual(seenBy(a), ['a alive', 'twice alive'])
    // The name is free once the first node is gone.
    await first.gossip.leave()
    await allSee([a], 'a alive, twice left')
    let rejoined = 0
    while (rejoined === 0) rejoined = (await second.gossip.join([a.address])).joined
    assert.ok(seenBy(a).includes('Twice alive'))
  })

  it('succeeds with another name if the node has one for this case', async () => {
    await using first = await startNode('twice')
    await using second = await startNode('twice', { alternativeName: 'second' })
    assert.deepEqual(await second.gossip.join([first.address]), { joined: 1, failures: [] })
    await allSee([first, second], 'second alive, twice alive')
  })

  it('is refused to a second process with the same key', async () => {
    await using a = await startNode('a')
    await using original = await startNode('original')
    await original.gossip.join([a.address])
    await using copy = await startNode('copy', { key: original.key })
    const { failures } = await copy.gossip.join([a.address])
    assert.match(
      failures[0]?.reason ?? '',
      /^the peer ID \S+ is in use by original at \S+\. Was the identity file of a node copied\? To make a clone a new peer, run `quorate-service init --new-identity` on it$/
    )
    assert.deepEqual(seenBy(a), ['a alive', 'original alive'])
  })

  it('is refused for the reason that the caller of the package gives', async () => {
    await using a = await startNode('a', {
      refuse: ({ tags }) => (tags.cluster === 'x' ? undefined : `this is cluster x, and not ${tags.cluster}`)
    })
    await using b = await startNode('b', { tags: { cluster: 'y' } })
    const { failures } = await b.gossip.join([a.address])
    assert.equal(failures[0]?.reason, 'this is cluster x, and not y')
    assert.deepEqual(seenBy(a), ['a alive'])
  })

  it('does not ask again and again for a failed member that it refuses', async () => {
    await using a = await startNode('a')
    const gone = await startNode('gone', { tags: { cluster: 'y' } })
    await gone.gossip.join([a.address])
    await gone[Symbol.asyncDispose]()
    await allSee([a], 'a alive, gone failed')
    const toldMs: number[] = []
    await using b = await startNode('b', {
      refuse: ({ tags }) => {
        if (tags.cluster !== 'y') return undefined
        toldMs.push(performance.now())
        return 'another cluster'
      }
    })
    await b.gossip.join([a.address])
    await until('b was told of it some times', () => toldMs.length >= 3)
    assert.ok(toldMs[2]! - toldMs[0]! > 1000, 'once in each comparison of the tables')
    assert.deepEqual(seenBy(b), ['a alive', 'b alive'])
  })
})
