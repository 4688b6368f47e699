/** Tests that the IPFS nodes of the members are connected when they become known and when they return. */

import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import type { IpfsId } from '@quorate/client/api'
import type { IpfsConnector, SwarmOptions } from '@quorate/ipfs'
import type { Members } from '@quorate/ports'
import { temporaryFolder } from '../../../../ipfs/test/embedded/embedded-node.ts'
import { noteMembers, noteMetric } from '../../../src/agent/shared/swarm-news.ts'
import type { FollowedMember } from '../../../src/client-role/client-members.ts'
import { SwarmPeering } from '../../../src/cluster/swarm/swarm-peering.ts'
import { silent, turn, until } from '../consensus/fakes.ts'

function setUp(context: TestContext, id: () => Promise<IpfsId>) {
  const connected: (readonly string[])[] = []
  let failing = false
  let roles: SwarmOptions['roles']
  const connector = {
    id,
    connectSwarm: async (addresses: readonly string[], options: SwarmOptions) => {
      roles = options.roles
      connected.push(addresses)
      if (failing) throw new Error('not yet')
    }
  } as unknown as IpfsConnector
  const peering = new SwarmPeering({ connector, logger: silent }, 0)
  context.after(() => peering.stop())
  return { peering, connected, roles: () => roles, fail: (how: boolean) => (failing = how) }
}

const idOf = (id: string | undefined, ...addresses: string[]): IpfsId => ({ id, addresses, error: '' })

describe('the IPFS nodes of the members', () => {
  it('are connected together if several become known at the same time, and again only after a change', async (context) => {
    const { peering, connected } = setUp(context, async () => idOf('x'))
    await peering.start(() => undefined)
    peering.setPeer('b', ['/b'])
    peering.setPeer('c', ['/c1', '/c2'])
    await until(() => connected.length > 0)
    peering.setPeer('b', ['/b'])
    peering.setPeer('c', ['/c3'])
    await until(() => connected.length > 1)
    assert.deepEqual(connected, [
      ['/b', '/c1', '/c2'],
      ['/b', '/c3']
    ])
  })

  it('are not trusted if they only store, and such a member cannot claim the node of another', async (context) => {
    const { peering, connected, roles } = setUp(context, async () => idOf('x'))
    await peering.start(() => undefined)
    peering.setPeer('liar', ['/false/p2p/B'], { isStoring: true })
    peering.setPeer('s', ['/p2p/S'], { isStoring: true })
    peering.setPeer('b', ['/p2p/B'])
    await until(() => connected.length > 0)
    assert.deepEqual(connected, [['/p2p/B', '/p2p/S']])
    assert.deepEqual([roles()?.remotes, roles()?.readers], [['S'], ['S']])
    // Other datacenters let these nodes read.
    assert.deepEqual(peering.memberNodes(), ['x', 'B'])
  })

  it('are retried after a failure, but only once if an address changes in the meantime', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    const { peering, connected, fail } = setUp(context, async () => idOf('x'))
    const advance = async (durationMs: number): Promise<void> => {
      context.mock.timers.tick(durationMs)
      await turn()
    }
    await peering.start(() => undefined)
    fail(true)
    peering.setPeer('b', ['/b'])
    await advance(100)
    assert.equal(connected.length, 1)
    fail(false)
    await advance(15_000)
    assert.equal(connected.length, 2)
    await advance(60_000)
    assert.equal(connected.length, 2)
  })

  it('are connected as soon as the own node has started', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    let id: string | undefined
    const { peering, connected, fail } = setUp(context, async () => idOf(id))
    await peering.start(() => undefined)
    fail(true)
    peering.setPeer('b', ['/b'])
    context.mock.timers.tick(100)
    await turn()
    fail(false)
    id = 'x'
    context.mock.timers.tick(200)
    await turn()
    context.mock.timers.tick(50)
    await turn()
    assert.equal(connected.length, 2)
  })

  it('are not connected any more after stop', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    const { peering, connected } = setUp(context, async () => idOf('x'))
    await peering.start(() => undefined)
    peering.setPeer('b', ['/b'])
    await peering.stop()
    peering.setPeer('c', ['/c'])
    context.mock.timers.tick(60_000)
    await turn()
    assert.deepEqual(connected, [])
  })
})

describe('the IPFS nodes that may read', () => {
  /** Starts peer `a` of a cluster whose servers are `a` and `b`. */
  async function run(context: TestContext, folder: string, state: { ids: string[]; leader?: string }) {
    const parts = setUp(context, async () => idOf('A'))
    const list = () => state.ids.map((id) => ({ id, role: id < 'c' ? 'server' : 'client' }))
    const members = { ids: () => state.ids, list } as unknown as Members
    await parts.peering.follow({ id: 'a', members, leader: () => state.leader, folder })
    const untilConnected = (addresses: string) => until(() => parts.connected.at(-1)?.join(' ') === addresses)
    return { ...parts, untilConnected }
  }

  it('are known after a restart without a leader, and until a leader shows that a member was removed', async (context) => {
    const folder = await temporaryFolder()
    context.after(() => rm(folder, { recursive: true, force: true }))
    const first = await run(context, folder, { ids: ['a', 'b', 'c'], leader: 'a' })
    noteMetric(first.peering, 'b', { name: 'ping', value: '{"ipfs_id":"B","ipfs_addresses":["/b/p2p/B"]}' })
    noteMetric(first.peering, 'c', { name: 'ping', value: '{"ipfs_id":"C","ipfs_addresses":[]}' })
    // The node of this member is starting.
    noteMetric(first.peering, 'b', { name: 'ping', value: '{"ipfs_addresses":[]}' })
    noteMetric(first.peering, 'b', { name: 'far_readers', value: '["R"]' })
    await first.untilConnected('/b/p2p/B /p2p/C')
    await first.peering.stop()

    // The client is not among the members, because the log is not applied yet.
    const state: { ids: string[]; leader?: string } = { ids: ['a', 'b'] }
    const second = await run(context, folder, state)
    await second.untilConnected('/b/p2p/B /p2p/C')
    assert.deepEqual(second.roles(), { relays: ['B'], remotes: [], readers: ['R'], isComplete: false })
    state.leader = 'b'
    await second.untilConnected('/b/p2p/B')
    assert.equal(second.roles()?.isComplete, true)
    await second.peering.stop()

    await writeFile(join(folder, 'ipfs-nodes.json'), '{"members"')
    const third = await run(context, folder, state)
    await third.untilConnected('')
    assert.equal(third.roles()?.isComplete, false)
    await third.peering.stop()
  })

  it('include the nodes of other datacenters on a client, which may read only once a leader permits it', async (context) => {
    const { peering, roles } = setUp(context, async () => idOf('A'))
    const server = { id: 'b', ipfsAddresses: ['/p2p/B', '/p2p/F'], farAddresses: ['/p2p/F'] }
    noteMembers(peering, [server as unknown as FollowedMember])
    await peering.connectNow()
    assert.deepEqual([roles()?.remotes, roles()?.readers], [['F'], []])
    noteMembers(peering, [{ ...server, farReaders: ['F'] } as unknown as FollowedMember])
    await peering.connectNow()
    assert.deepEqual([roles()?.remotes, roles()?.readers], [['F'], ['F']])
  })
})

describe('the own IPFS node', () => {
  it('is asked until it answers, and changes of its answer are reported', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    const answers: (IpfsId | Error)[] = [
      new Error('starting'),
      idOf(undefined),
      idOf('x', '/1'),
      idOf('x', '/1'),
      idOf('x', '/2')
    ]
    let askedCount = 0
    const { peering } = setUp(context, async () => {
      const answer = answers[askedCount++]
      if (answer instanceof Error || answer === undefined) throw answer ?? new Error('gone')
      return answer
    })
    let toldCount = 0
    await peering.start(() => toldCount++)
    assert.deepEqual([peering.id(), peering.failure()], [undefined, 'starting'])
    const seen: unknown[] = []
    for (const waitMs of [200, 200, 15_000, 15_000, 15_000]) {
      context.mock.timers.tick(waitMs)
      await turn()
      seen.push([peering.id()?.addresses.join(), toldCount, peering.failure()])
    }
    assert.deepEqual(seen, [
      ['', 1, 'it is starting'],
      ['/1', 2, undefined],
      ['/1', 2, undefined],
      ['/2', 3, undefined],
      // The last known ID stays valid while the node does not answer.
      ['/2', 3, 'gone']
    ])
  })
})
