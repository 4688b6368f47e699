import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { Pin } from '@quorate/client/api'
import { MAX_DISCARDED_BLOCKS, MAX_DISCARDED_ROOTS, MAX_SPARED_ROOTS } from '../../../src/cluster/rpc/schemas.ts'
import type { Discarded, DiscardRequest } from '../../../src/features/owners/discard.ts'
import { Strays } from '../../../src/features/owners/strays.ts'
import { Sweeper, type SweeperComponents } from '../../../src/features/owners/sweeper.ts'
import { type Leftover, noContent, type OwnedContent, usageOf } from '../../../src/state/owners/owned-content.ts'
import type { SweptLeftover } from '../../../src/state/owners/owner-ops.ts'
import { NO_USAGE, type StoredOwner, withUsage } from '../../../src/state/owners/stored-owner.ts'
import { LINEAGE } from '../../../src/state/pins/marks.ts'
import { UNRECORDED_VERSIONS } from '../../../src/state/trees/tree-writes.ts'
import { until } from '../../cluster/consensus/fakes.ts'
import { testCid, testPin } from '../../state/fixtures.ts'

it("deletes the old roots of an owner's tree except for the newest hundred, and none of the operators", async (t) => {
  const owner = { name: 'ann', isCounted: true, quotaBytes: 0, leftovers: 0, abandoned: 0 }
  const discarded: string[] = []
  const unpin = (number: number, lineage: string) => ({
    type: 'unpin',
    pin: testPin(number, { metadata: { [LINEAGE]: lineage } })
  })
  const sweeper = new Sweeper({
    state: {
      owners: { all: new Map([['ann', owner]]), having: () => [] },
      series: () => new Map(),
      trees: () => new Map(),
      trashPages: () => [],
      appliedIndex: () => 7
    },
    strays: new Strays(() => undefined),
    isLeader: () => true,
    log: {},
    members: { list: () => [{ id: 'a', status: 'alive' }] },
    pins: {
      follow(listener: (change: object) => void) {
        for (let number = 0; number < UNRECORDED_VERSIONS; number++) {
          listener(unpin(number, `files:${'a'.repeat(24)}`))
          listener(unpin(UNRECORDED_VERSIONS + number, 'files'))
        }
        return () => undefined
      }
    },
    async discardAt(_peer: string, { roots, listedAt }: { roots: { cid: string }[]; listedAt: number }) {
      assert.equal(listedAt, 7)
      discarded.push(...roots.map(({ cid }) => cid))
      return { remaining: [], canDelete: true }
    }
  } as unknown as SweeperComponents)
  sweeper.start()
  t.after(() => sweeper.stop())
  await until(() => discarded.length > 0)
  assert.deepEqual(
    discarded,
    Array.from({ length: UNRECORDED_VERSIONS - 100 }, (_, number) => testCid(number))
  )
})

const TRASHED = { removed: { pin: testPin(0), bytes: 1, removedAtMs: 1, keptUntilMs: undefined, by: '' } }
const PENDING = { request: { pin: testPin(0), error: '' } }
const range = (from: number, count: number): number[] => Array.from({ length: count }, (_, at) => from + at)

/** A leftover of the owner `ann`. The number is its log index, and also stands for its CID. */
const left = (
  index: number,
  bytes: number,
  more: Partial<OwnedContent> = {},
  kind: Partial<Leftover> = {}
): OwnedContent => ({
  ...noContent('ann', String(index)),
  left: { mode: 'recursive', bytes, index, ...kind },
  ...more
})
const version = (index: number): OwnedContent => left(index, 1, {}, { isOfTree: true })

/** Starts a sweeper on a mocked clock. Each owner of a leftover has pinned 70 bytes. */
function start(t: TestContext, contents: OwnedContent[], limits: Partial<StoredOwner> = {}) {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  t.mock.method(performance, 'now', () => Date.now())
  const world = {
    contents,
    isLeader: true,
    trash: [] as Pin[],
    trees: new Map([['ann', {}]]),
    members: [{ id: 'a', status: 'alive' }] as { id: string; status: string; storing?: object }[],
    answer: async (_peer: string, _signal: AbortSignal): Promise<Discarded> => ({ remaining: [], canDelete: true }),
    onChange: (_change: object): void => {}
  }
  const asked: { peer: string; roots: number[]; spared: number[]; blockCount: number }[] = []
  const sweeps: string[] = []
  const counted = new Set<string>()
  const owners = new Map(contents.map(({ owner }) => [owner, {} as StoredOwner]))
  const count = (): void => {
    for (const name of owners.keys())
      owners.set(name, { name, ...NO_USAGE, bytes: 70, quotaBytes: 0, isCounted: 1, ...limits } as StoredOwner)
    for (const one of world.contents.filter(({ owner }) => owners.has(owner)))
      owners.set(one.owner, withUsage(owners.get(one.owner)!, NO_USAGE, usageOf(one)))
  }
  const strays = new Strays(() => undefined)
  const sweeper = new Sweeper({
    state: {
      owners: { all: owners, having: () => world.contents.map((content) => [content]) },
      series: () => new Map(),
      trashPages: () => world.trash.map((pin) => [{ pin }]),
      trees: () => world.trees,
      appliedIndex: () => 7
    },
    strays,
    isLeader: () => world.isLeader,
    members: { list: () => world.members },
    pins: {
      follow(listener: (change: object) => void) {
        world.onChange = listener
        return () => undefined
      }
    },
    log: {
      count: async (name: string) => void counted.add(name),
      async sweep(owner: string, swept: SweptLeftover[]) {
        sweeps.push(`${owner} ${swept.map(({ cid, remains }) => (remains ? `${cid} remains` : cid))}`.trim())
        const remains = new Map(swept.map((one) => [one.cid, one.remains]))
        world.contents = world.contents
          .filter(({ cid }) => remains.get(cid) !== false)
          .map((one) => (remains.has(one.cid) ? { ...one, left: { ...one.left!, bytes: 0 } } : one))
      }
    },
    discardAt(peer: string, { roots, spared, blocks }: DiscardRequest, { signal }: { signal: AbortSignal }) {
      const numbersOf = (some: typeof roots) => some.map(({ cid }) => Number(cid))
      asked.push({ peer, roots: numbersOf(roots), spared: numbersOf(spared), blockCount: blocks.length })
      return world.answer(peer, signal)
    }
  } as unknown as SweeperComponents)
  sweeper.start()
  t.after(() => sweeper.stop())
  /** Lets the time of some rounds pass, and returns the requests that the members have received in it. */
  async function rounds(roundCount = 1) {
    for (let round = 0; round < roundCount; round++) {
      count()
      t.mock.timers.tick(500)
      await setImmediate()
    }
    return asked.splice(0)
  }
  const deleted = async (roundCount = 1) => (await rounds(roundCount)).map(({ roots }) => roots)
  return { world, sweeper, strays, owners, sweeps, counted, rounds, deleted }
}

for (const [limits, expected] of [
  [{ quotaBytes: 100 }, ['ann']],
  [{ quotaBytes: 100, isBounded: 1 }, []],
  [{ quotaBytes: 0 }, []]
] as const)
  it(`has the records counted of ${expected.length} owners with ${JSON.stringify(limits)}`, async (t) => {
    const { counted, rounds } = start(t, [left(1, 5)], limits)
    await rounds()
    assert.deepEqual([...counted], expected)
  })

it('makes an owner wait while its strays exceed half of its quota', async (t) => {
  const strays = new Strays(() => ({ quotaBytes: 1e9, leftoverBytes: 0 }))
  strays.add('ann', ['1'], 6e8)
  const stop = new AbortController()
  t.after(() => stop.abort())
  assert.equal(await Promise.race([strays.whenSwept('ann', stop.signal), setImmediate('waits')]), 'waits')
})

const trashed = [left(3, 10, TRASHED), left(2, 10, TRASHED), left(1, 10, TRASHED)]
for (const [what, quotaBytes, contents, roots, spared] of [
  ['nothing from the trash without a quota', 0, trashed, undefined, undefined],
  ['nothing from the trash that just fits into the quota', 100, trashed, undefined, undefined],
  ['the oldest leftover for one byte too many', 99, trashed, [1], [2, 3]],
  ['no more leftovers than the quota requires', 90, trashed, [1], [2, 3]],
  ['as many leftovers as the quota requires', 89, trashed, [2, 1], [3]],
  ['abandoned leftovers before older ones in the trash', 100, [...trashed, left(4, 10)], [4], [1, 2, 3]],
  ['abandoned leftovers without a quota, largest first', 0, [left(1, 9), left(2, 5), left(3, 1, TRASHED)], [1, 2], [3]],
  ['no leftover that is being pinned again', 1, [left(1, 9, PENDING), left(2, 0, PENDING), left(3, 1)], [3], [1]],
  ["by each owner's own excess", 90, [...trashed, left(4, 20, { ...TRASHED, owner: 'bea' })], [1], [2, 3, 4]],
  [
    'the oldest versions of a tree beyond a hundred',
    0,
    [left(0, 1, TRASHED), ...range(1, 101).map(version)],
    [1],
    [0, ...range(2, 100)]
  ]
] as const)
  it(`deletes ${what}`, async (t) => {
    const { rounds } = start(t, [...contents], { quotaBytes })
    assert.deepEqual(await rounds(), roots ? [{ peer: 'a', roots, spared, blockCount: 0 }] : [])
  })

it('deletes all versions of a tree that is gone, and records the result for each owner that still exists', async (t) => {
  const { world, owners, sweeps, deleted } = start(t, [
    version(1),
    left(2, 1, { owner: 'bea' }),
    left(3, 1, { owner: 'cy' })
  ])
  world.trees.clear()
  world.answer = async () => ({ remaining: [], canDelete: owners.delete('cy') })
  assert.deepEqual([await deleted(), sweeps], [[[3, 2, 1]], ['bea 2', 'ann 1']])
})

it('acts between two retries only on abandoned leftovers and on an excess', async (t) => {
  const { world, deleted } = start(t, [left(0, 1, TRASHED)], { quotaBytes: 200 })
  assert.deepEqual(await deleted(), [])
  world.contents.push(...range(1, 101).map(version), left(200, 0), left(201, 1))
  assert.deepEqual(await deleted(), [[201]])
  world.contents.push(left(202, 29, TRASHED))
  assert.deepEqual(await deleted(), [[0]])
})

it('deletes only refused blocks and strays while it does not lead', async (t) => {
  const { world, sweeper, strays, sweeps, rounds, deleted } = start(t, [left(1, 5)], { isCounted: 0 })
  world.isLeader = false
  world.trash = [testPin(0, { cid: '2' }), testPin(0, { cid: '3', type: 'meta-pin' })]
  for (let count = 0; count < UNRECORDED_VERSIONS; count++)
    world.onChange({ type: 'unpin', pin: testPin(0, { metadata: { [LINEAGE]: `files:${'a'.repeat(24)}` } }) })
  const discarding = sweeper.discard([Uint8Array.of(1)])
  assert.deepEqual(await rounds(), [{ peer: 'a', roots: [], spared: [2, 1], blockCount: 1 }])
  strays.add('ann', ['4'], 1)
  assert.deepEqual([await discarding, await deleted(6), sweeps], [true, [[4]], []])
  world.isLeader = true
  await rounds()
  assert.deepEqual(sweeps, ['ann', 'ann 1'])
})

it('keeps a leftover that one member still has, and retries with growing pauses or when the members change', async (t) => {
  const { world, sweeps, rounds, deleted } = start(t, [left(1, 9), left(2, 5)])
  world.members.push({ id: 'b', status: 'alive' })
  world.answer = async (peer) => ({ remaining: peer === 'b' ? [1] : [], canDelete: true })
  await rounds()
  world.answer = async () => ({ remaining: [0], canDelete: true })
  const retry = [[2], [2]]
  assert.deepEqual([await deleted(3), await deleted(), await deleted(7), await deleted()], [[], retry, [], retry])
  world.members.pop()
  assert.deepEqual([await deleted(), await deleted(3), sweeps], [[[2]], [], ['ann 1,2 remains']])
  world.answer = async () => ({ remaining: [], canDelete: true })
  assert.deepEqual([await deleted(), world.contents], [[[2]], []])
})

for (const [what, member, roundCount] of [
  ['is down', { status: 'failed' }, 1],
  ['only stores and does not answer for 30 seconds', { status: 'alive', storing: {} }, 61]
] as const)
  it(`assumes that a member still has the content if it ${what}`, async (t) => {
    const { world, sweeper, sweeps, rounds } = start(t, [left(1, 9)])
    world.members.push({ id: 'b', ...member })
    world.answer = async (peer, signal) =>
      peer === 'a'
        ? { remaining: [], canDelete: roundCount === 1 }
        : await new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
    const discarding = sweeper.discard([])
    await rounds(roundCount - 1)
    assert.deepEqual(sweeps, [])
    await rounds()
    assert.deepEqual(sweeps, ['ann 1 remains'])
    assert.equal(await discarding, roundCount === 1)
  })

it('limits the roots of a request', async (t) => {
  const { world, rounds } = start(
    t,
    range(1, MAX_DISCARDED_ROOTS + 1).map((index) => left(index, 1))
  )
  world.trash = Array(MAX_SPARED_ROOTS + 1).fill(testPin(0))
  const sizes = (await rounds(2)).map(({ roots, spared }) => [roots.length, spared.length])
  assert.deepEqual(sizes, [
    [MAX_DISCARDED_ROOTS, MAX_SPARED_ROOTS],
    [1, MAX_SPARED_ROOTS]
  ])
})

it('discards the smallest uploads first, limits its queue, and fails the queued uploads when it stops', async (t) => {
  const { sweeper, rounds } = start(t, [])
  const discard = (count: number) => sweeper.discard(Array(count).fill(Uint8Array.of(1)))
  await assert.rejects(discard(20 * MAX_DISCARDED_BLOCKS + 1), { code: 'rate-limited' })
  const queued = [MAX_DISCARDED_BLOCKS, MAX_DISCARDED_BLOCKS - 1, 1, 18 * MAX_DISCARDED_BLOCKS - 3].map(discard)
  await assert.rejects(discard(0), { code: 'rate-limited' })
  assert.deepEqual(
    (await rounds()).map(({ blockCount }) => blockCount),
    [MAX_DISCARDED_BLOCKS]
  )
  await sweeper.stop()
  assert.deepEqual(await Promise.all(queued), [false, true, true, false])
  await assert.rejects(discard(1), { code: 'rate-limited' })
})

it('reports a failed round until no work is left', async (t) => {
  const { world, sweeper, rounds } = start(t, [left(1, 1)])
  world.trash = [undefined as never]
  await rounds()
  assert.equal(sweeper.status().state, 'failing')
  world.isLeader = false
  await rounds()
  assert.equal(sweeper.status().state, 'idle')
})
