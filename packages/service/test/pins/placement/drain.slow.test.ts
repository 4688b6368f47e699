/** When a peer counts as drained, so that it can be removed. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { DrainProgress, GlobalPinInfo, Pin, TrackerStatus } from '@quorate/client/api'
import { type DrainComponents, watchDrain } from '../../../src/pins/placement/drain.ts'
import { staticMembers } from '../../cluster/members/static-members.ts'

type Statuses = Readonly<Record<string, TrackerStatus>>

const members = staticMembers('a', 'b', 'c', 'drained')

/**
 * Drains peer `a`, which has one pin.
 *
 * @param allocations - those of the pin after the leader has moved it. Empty: every peer holds it
 * @param statuses - of its copies, one for each count. The last is repeated
 */
async function drain(
  context: TestContext,
  allocations: readonly string[],
  ...statuses: readonly Statuses[]
): Promise<readonly DrainProgress[]> {
  let nowMs = 0
  context.mock.method(performance, 'now', () => nowMs)
  const reports: DrainProgress[] = []
  const current = (): Statuses => statuses[Math.min(reports.length, statuses.length - 1)]!
  const parts = {
    members: { ...members, list: () => members.list().map((one) => ({ ...one, draining: one.id === 'drained' })) },
    pins: {
      list: async function* () {
        yield { allocations } as Pin
      }
    },
    keptCopies: async () => (current().a === 'unpin_queued' ? 1 : 0),
    statuses: async function* () {
      const copies = Object.entries(current()).map(([id, status]) => [id, { status }])
      yield [{ allocations, metadata: {}, peerMap: Object.fromEntries(copies) } as GlobalPinInfo]
    }
  }
  for await (const report of watchDrain(parts, 'a', {})) {
    reports.push(report)
    nowMs += 6_000
  }
  return reports
}

describe('a peer is drained', () => {
  it('when another peer has copied the pins that every peer holds', async (context) => {
    const reports = await drain(
      context,
      [],
      { a: 'pinned', b: 'pinning', c: 'pin_error', drained: 'pinned' },
      { a: 'pinned', b: 'pinned', c: 'pin_error' }
    )
    assert.deepEqual(reports, [
      { allocated: 0, kept: 1, stuck: 0, waitsFor: 'the other peers are still fetching their copies' },
      { allocated: 0, kept: 0, stuck: 0 }
    ])
  })

  it('when the other holders of a pin that cannot be moved have copied it', async (context) => {
    const reports = await drain(
      context,
      ['a', 'b'],
      ...Array.from({ length: 4 }, () => ({ a: 'pinned', b: 'pinning' }) as const),
      { a: 'pinned', b: 'pinned' }
    )
    assert.equal(reports.length, 5)
    assert.deepEqual(reports.at(-1), { allocated: 1, kept: 0, stuck: 0 })
  })

  it('when a holder has checked a moved pin, however long that takes', async (context) => {
    let [nowMs, kept] = [0, 1]
    context.mock.method(performance, 'now', () => nowMs)
    const checked = Promise.withResolvers<void>()
    const peerMap = { a: { status: 'unpin_queued' }, b: { status: 'pinned' } }
    const parts: DrainComponents = {
      members,
      pins: { async *list() {} },
      keptCopies: async () => kept,
      async *statuses() {
        yield [{ cid: 'large', allocations: ['b'], metadata: {}, peerMap } as unknown as GlobalPinInfo]
      },
      handOver: {
        countRemoved: async () => 0,
        async confirmPins(moved) {
          assert.deepEqual([...moved], ['large'])
          await checked.promise
          kept = 0
        },
        passRemoved: async () => undefined,
        confirmNewPins: async () => undefined
      }
    }
    const reports: number[] = []
    for await (const report of watchDrain(parts, 'a', {})) {
      if (reports.push(report.kept) === 3) checked.resolve()
      if (reports.length < 3) nowMs += 3_600_000
    }
    assert.deepEqual([reports.slice(0, 3), reports.at(-1)], [[1, 1, 1], 0])
  })

  it('when it removes its last copy between two questions of one count', async (context) => {
    let [nowMs, kept] = [0, 1]
    context.mock.method(performance, 'now', () => nowMs)
    const parts: DrainComponents = {
      members,
      pins: { async *list() {} },
      keptCopies: async () => kept,
      async *statuses() {
        kept = 0
        const peerMap = { a: { status: 'remote' }, b: { status: 'pinned' } }
        yield [{ cid: 'moved', allocations: ['b'], metadata: {}, peerMap } as unknown as GlobalPinInfo]
      },
      handOver: {
        countRemoved: async () => 0,
        confirmPins: async () => undefined,
        passRemoved: async () => undefined,
        confirmNewPins: async () => undefined
      }
    }
    let last: DrainProgress | undefined
    for await (last of watchDrain(parts, 'a', {})) nowMs += 11_000
    assert.deepEqual(last, { allocated: 0, kept: 0, stuck: 0 })
  })

  it('when a repeated drain has run the hand-over that an interrupted one left out', async () => {
    let kept = 1
    const steps: string[] = []
    const parts: DrainComponents = {
      members,
      pins: { async *list() {} },
      keptCopies: async () => kept,
      async *statuses() {},
      handOver: {
        countRemoved: async () => 0,
        confirmPins: async () => void steps.push('pins'),
        passRemoved: async () => void steps.push('trash'),
        confirmNewPins: async () => void steps.push('new pins')
      }
    }
    const interrupted = watchDrain(parts, 'a', {})
    await interrupted.next()
    await interrupted.return(undefined)
    assert.equal(steps.length, 0)
    kept = 0
    await Array.fromAsync(watchDrain(parts, 'a', {}))
    assert.deepEqual(steps, ['pins', 'trash', 'new pins'])
  })

  it('never, if no other peer can store a pin that was moved', async (context) => {
    const reports = await drain(context, ['b'], { a: 'unpin_queued', b: 'pin_error' })
    assert.deepEqual(reports.at(-1), { allocated: 0, kept: 1, stuck: 1 })
  })

  it('never, if it is down and a pin cannot be moved that no other peer has', async (context) => {
    const reports = await drain(context, ['a'], { a: 'cluster_error' })
    assert.deepEqual(reports.at(-1), { allocated: 1, kept: 1, stuck: 1 })
  })
})
