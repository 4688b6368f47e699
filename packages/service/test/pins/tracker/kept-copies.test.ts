import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Pin } from '@quorate/client/api'
import type { KeptLookUp, Retention } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { KeptCopies } from '../../../src/pins/tracker/kept-copies.ts'
import { queuedOperation } from '../../../src/pins/tracker/operation.ts'
import { type Entry, idOf, type OperationStore, type Update } from '../../../src/pins/tracker/operation-store.ts'
import { placeholderPin } from '../../../src/pins/tracker/reconcile.ts'
import { stream, testCid, testPin } from '../../state/fixtures.ts'
import { FakeClock, FakeLogger } from './fakes.ts'

const MINUTE = 60_000
const ID = idOf(testCid(1))
const none: Entry = { operation: undefined, held: false }
const held: Entry = { operation: undefined, held: true }

/** A peer with an empty trash and a store in memory. `passes` has the times of the passes since its start. */
function peer(t: TestContext) {
  const clock = new FakeClock()
  clock.settle = () => nextTurn()
  const startMs = clock.now()
  const [notes, entries, passes] = [new Map<string, Retention>(), new Map<string, Entry>(), [] as number[]]
  const stopping = new AbortController()
  const lookUp = t.mock.fn<KeptLookUp>(async () => ({ pin: undefined, kept: undefined }))
  const store = {
    kept() {
      passes.push(clock.now() - startMs)
      return stream([[...notes].map(([id, note]) => ({ id, ...note }))])
    },
    exclusive: (work: () => Promise<void>) => work(),
    entries: async (ids: string[]) => ids.map((id) => entries.get(id) ?? none)
  } as unknown as OperationStore
  const write = t.mock.fn(async (updates: readonly Update[]) => {
    for (const { id, after, kept } of updates) {
      entries.set(id, after)
      if (kept === false) notes.delete(id)
      else if (kept !== undefined) notes.set(id, kept)
    }
  })
  const parts = { peerId: 'self', store, lookUp, write, clock, logger: new FakeLogger(), stopping: stopping.signal }
  const copies = new KeptCopies(parts)
  const until = (afterMs: number): Retention => ({ untilMs: startMs + afterMs, mode: 'recursive' })
  function retain(number: number, afterMs: number): void {
    const id = idOf(testCid(number))
    notes.set(id, until(afterMs))
    copies.written([{ id, before: held, after: none, kept: until(afterMs) }])
  }
  return { copies, clock, notes, entries, passes, stopping, lookUp, write, until, retain }
}

describe('retained content that has left the trash', () => {
  const direct = testPin(1, { mode: 'direct' })
  const pending = { operation: queuedOperation('pin', testPin(1), 0), held: true }
  const cases: Record<string, [Entry, Pin | undefined, queued?: string]> = {
    'is unpinned': [none, undefined, 'unpin'],
    'is unpinned if only other peers hold it now': [none, testPin(1, { allocations: ['other'] }), 'unpin'],
    'is pinned if this peer holds it now': [none, testPin(1), 'pin'],
    'is reduced to a direct pin': [held, direct, 'pin'],
    'stays if it is a complete copy again': [held, testPin(1)],
    'is left to the tracker if its direct pin has moved away': [held, { ...direct, allocations: ['other'] }],
    'is left to a pending operation': [pending, direct]
  }
  for (const [title, [entry, pin, queued]] of Object.entries(cases))
    it(title, async (t) => {
      const { copies, entries, notes, lookUp, retain } = peer(t)
      retain(1, MINUTE)
      entries.set(ID, entry)
      lookUp.mock.mockImplementation(async () => ({ pin, kept: undefined }))
      await copies.releaseAll()
      const after = entries.get(ID)!
      assert.deepEqual([notes.size, after.held], [0, true])
      if (queued === undefined) assert.equal(after, entry)
      else assert.deepEqual([after.operation?.kind, after.operation?.pin], [queued, pin ?? placeholderPin(ID)])
    })
})

describe('the deadline of retained content', () => {
  it('follows the trash, and is written only if it has changed', async (t) => {
    const { copies, clock, entries, notes, passes, lookUp, write, until, retain } = peer(t)
    retain(1, MINUTE)
    lookUp.mock.mockImplementation(async () => ({ pin: undefined, kept: until(3 * MINUTE) }))
    await clock.advance(2 * MINUTE)
    await copies.releaseAll()
    assert.deepEqual([entries.get(ID), notes.get(ID), write.mock.callCount()], [none, until(3 * MINUTE), 1])
    await clock.advance(MINUTE)
    assert.deepEqual(passes, [MINUTE, 2 * MINUTE, 3 * MINUTE])
  })

  it('is checked when it is due, but at most every second and at least every ten minutes', async (t) => {
    const { copies, clock, passes, lookUp, retain } = peer(t)
    await copies.releaseAll()
    for (const [number, afterMs] of [5000, 10, 15 * MINUTE, 7000].entries()) retain(number, afterMs)
    await clock.advance(60 * MINUTE)
    assert.deepEqual(passes, [0, 1000, 5000, 7000, 7000 + 10 * MINUTE, 15 * MINUTE])
    assert.deepEqual(
      lookUp.mock.calls.map((call) => call.arguments[0]),
      [1, 0, 3, 2].map(testCid)
    )
  })

  it("is on the cluster's clock", async (t) => {
    t.mock.method(clusterClock, 'offsetMs', () => 2000)
    const { clock, passes, retain } = peer(t)
    retain(1, 5000)
    retain(2, 9000)
    await clock.advance(MINUTE)
    assert.deepEqual(passes, [3000, 7000])
  })
})

describe('a release pass', () => {
  it('is followed by a pause of twenty times its duration, unless it was asked for', async (t) => {
    for (const isAsked of [false, true]) {
      const { copies, clock, passes, lookUp, until, retain } = peer(t)
      const answer = Promise.withResolvers<Awaited<ReturnType<KeptLookUp>>>()
      lookUp.mock.mockImplementationOnce(() => answer.promise)
      retain(1, isAsked ? 2 * MINUTE : 1000)
      await clock.advance(1000)
      if (isAsked) void copies.releaseAll()
      await nextTurn()
      await clock.advance(100)
      answer.resolve({ pin: undefined, kept: until(0) })
      await nextTurn()
      await clock.advance(MINUTE)
      assert.deepEqual(passes, [1000, isAsked ? 2100 : 3100])
    }
  })

  it('is repeated after a failed write, again for all content if it was asked for', async (t) => {
    for (const isAsked of [false, true]) {
      const { copies, clock, notes, passes, write, retain } = peer(t)
      write.mock.mockImplementationOnce(() => Promise.reject(new Error('the disk is full')))
      retain(2, 5 * MINUTE)
      if (isAsked) await copies.releaseAll()
      else retain(1, 1000)
      await clock.advance(MINUTE)
      assert.deepEqual([passes, notes.size], isAsked ? [[0, 10_000], 0] : [[1000, 11_000], 1])
    }
  })

  it('serves all requests that arrive before it begins', async (t) => {
    const { copies, passes } = peer(t)
    await Promise.all([copies.releaseAll(), copies.releaseAll()])
    assert.equal(passes.length, 1)
  })

  it('ends before the peer stops, and is not followed by another', async (t) => {
    const { copies, clock, notes, passes, stopping, retain } = peer(t)
    retain(1, 1000)
    void copies.releaseAll()
    stopping.abort()
    await copies.stop()
    assert.equal(notes.size, 0)
    retain(2, 0)
    await clock.advance(MINUTE)
    assert.deepEqual(passes, [0])
  })
})
