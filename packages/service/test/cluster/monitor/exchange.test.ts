/** The metrics of a peer reach all members, including new ones, and a failing informer does not delay the others. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { Informer } from '@quorate/ports'
import { MetricsExchange } from '../../../src/cluster/monitor/exchange.ts'
import { FakeRpc, hang, named, silent, turn, until } from '../consensus/fakes.ts'

const metric = (name: string, value = '1') => ({ name, value, weight: 1, partitionable: false, valid: true })

const informer = (name: string, ttlMs: number, measure: Informer['measure']): Informer => ({ name, ttlMs, measure })

async function setUp(
  context: TestContext,
  informers: Informer[],
  peers = { members: ['a', 'b'], connected: ['a', 'b'] }
) {
  const pushes: [peer: string, ...names: string[]][] = []
  const kept: string[] = []
  let looks = 0
  const rpc = new FakeRpc(async (peer, _method, request) => {
    pushes.push([peer, ...(request as { metrics: { name: string; ttlMs: number }[] }).metrics.map(({ name }) => name)])
    return null
  })
  const exchange = new MetricsExchange(
    {
      rpc: rpc.asPeerRpc,
      informers,
      logger: silent,
      servers: () => peers.members,
      connected: () => {
        looks++
        return new Set(peers.connected)
      },
      put: (peer, { name, value, ttlMs }) => {
        const isMember = peers.members.includes(peer)
        if (isMember) kept.push(`${peer} ${name} ${value} ${ttlMs}`)
        return isMember
      }
    },
    'a'
  )
  await exchange.start()
  context.after(() => exchange.stop())
  return { exchange, rpc, pushes, kept, peers, looks: () => looks }
}

describe('the metrics of a peer', () => {
  it('are stored here and sent to all connected members', async (context) => {
    const { pushes, kept } = await setUp(context, [informer('disk', 60_000, async () => [metric('freespace', '7')])], {
      members: ['a', 'b', 'c', 'd'],
      connected: ['a', 'b', 'd', 'stranger']
    })
    await until(() => pushes.length >= 2)
    assert.deepEqual(kept, ['a freespace 7 60000'])
    assert.deepEqual(pushes, [
      ['b', 'freespace'],
      ['d', 'freespace']
    ])
  })

  it('are stored here as soon as this peer knows that it has joined', async (context) => {
    const { pushes, kept, peers } = await setUp(context, [informer('tags', 3_600_000, async () => [metric('tag')])], {
      members: ['b'],
      connected: ['b']
    })
    await until(() => pushes.length > 0)
    assert.equal(kept.length, 0)
    peers.members = ['a', 'b']
    await until(() => kept.some((line) => line.startsWith('a tag ')))
  })

  it('are measured again before they expire', async (context) => {
    let count = 0
    const { kept } = await setUp(context, [informer('i', 10, async () => [metric('m', String(++count))])])
    await until(() => kept.length >= 3)
    assert.deepEqual(kept.slice(0, 3), ['a m 1 10', 'a m 2 10', 'a m 3 10'])
  })

  it('are sent in one call if they are measured at the same interval', async (context) => {
    const { pushes } = await setUp(context, [
      informer('x', 400, async () => [metric('x')]),
      informer('y', 400, async () => [metric('y')])
    ])
    await until(() => pushes.length >= 3)
    pushes.length = 0
    await until(() => pushes.some((push) => push.toSorted().join() === 'b,x,y'))
  })

  it('arrive even if another informer fails or hangs, which is then retried', async (context) => {
    let failedCount = 0
    const { kept } = await setUp(context, [
      informer('fails', 10, async () => {
        failedCount++
        if (failedCount < 3) throw new Error('not now')
        return [metric('late')]
      }),
      informer('hangs', 20, (options) => hang(options?.signal)),
      informer('works', 60_000, async () => [metric('m')])
    ])
    await until(() => kept.some((line) => line.startsWith('a late')))
    assert.equal(kept[0], 'a m 1 60000')
  })

  it('are all sent to new members and to members that reconnect', async (context) => {
    const { pushes, peers, looks } = await setUp(context, [
      informer('x', 60_000, async () => [metric('x1'), metric('x2')]),
      informer('y', 60_000, async () => [metric('y')])
    ])
    await until(() => pushes.length >= 2)
    pushes.length = 0
    peers.members = ['a', 'b', 'c']
    peers.connected = ['a', 'b', 'c']
    await until(() => pushes.some(([peer]) => peer === 'c'))
    assert.deepEqual(
      pushes.find(([peer]) => peer === 'c'),
      ['c', 'x1', 'x2', 'y']
    )
    pushes.length = 0
    peers.connected = ['a', 'b']
    const before = looks()
    await until(() => looks() > before)
    peers.connected = ['a', 'b', 'c']
    await until(() => pushes.some(([peer]) => peer === 'c'))
  })

  it('are not sent to new members after they have expired', async (context) => {
    let measured = false
    const { pushes, peers, looks } = await setUp(context, [
      informer('broken', 20, async () => {
        if (measured) throw new Error('not any more')
        measured = true
        return [metric('old')]
      }),
      informer('works', 60_000, async () => [metric('m')])
    ])
    await until(() => pushes.length >= 2)
    const before = looks()
    await until(() => looks() > before)
    peers.members = peers.connected = ['a', 'b', 'c']
    await until(() => pushes.some(([peer]) => peer === 'c'))
    assert.deepEqual(
      pushes.find(([peer]) => peer === 'c'),
      ['c', 'm']
    )
  })

  it('are sent again to a member that was unreachable', async (context) => {
    const { pushes, rpc } = await setUp(context, [informer('i', 60_000, async () => [metric('m')])])
    const push = rpc.onCall
    let triedCount = 0
    rpc.onCall = async (...values) => {
      if (++triedCount < 2) throw named('RpcTimeoutError')
      return push(...values)
    }
    await until(() => pushes.length > 0)
    assert.deepEqual(pushes[0], ['b', 'm'])
  })

  it('always belong to the peer that has sent them', async (context) => {
    const { rpc, kept } = await setUp(context, [])
    assert.equal(await rpc.receive('b', 'Monitor.push', { metrics: [{ ...metric('m'), ttlMs: 5, peer: 'c' }] }), null)
    assert.deepEqual(kept, ['b m 1 5'])
  })

  it('are refused while this peer does not know the sender as a member, so that they are sent again', async (context) => {
    const { rpc, kept, peers } = await setUp(context, [])
    const push = () => rpc.receive('c', 'Monitor.push', { metrics: [{ ...metric('m'), ttlMs: 5 }] })
    await assert.rejects(push(), /c is not known as a member here yet/)
    peers.members.push('c')
    await push()
    assert.deepEqual(kept, ['c m 1 5'])
  })

  it('are not measured after stop, which does not wait for a hanging informer', async (context) => {
    let count = 0
    const { exchange, kept } = await setUp(context, [
      informer('i', 4, async () => [metric('m', String(++count))]),
      informer('hangs', 60_000, (options) => hang(options?.signal))
    ])
    await until(() => kept.length > 0)
    await exchange.stop()
    const atEnd = count
    for (let i = 0; i < 20; i++) await turn()
    assert.equal(count, atEnd)
  })
})
