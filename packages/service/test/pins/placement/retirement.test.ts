/** When the leader removes a lost member that has been replaced, and above all when it does not. */

import assert from 'node:assert/strict'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { Pin } from '@quorate/client/api'
import type { Member } from '@quorate/ports'
import { measured } from '../../../src/cluster/monitor/informers/measured.ts'
import { createPredecessorsInformer } from '../../../src/cluster/monitor/informers/predecessors.ts'
import { limitStoringMetric } from '../../../src/cluster/monitor/storing-metrics.ts'
import type { CheckAnswer } from '../../../src/cluster/rpc/methods.ts'
import { Retirement, type RetirementComponents } from '../../../src/pins/placement/retirement.ts'
import { silent } from '../../cluster/consensus/fakes.ts'

const GRACE_MS = 300_000

const member = (id: string, peername: string, more: Partial<Member> = {}): Member => ({
  ...{ id, peername, addresses: ['/ip4/10.0.0.1/tcp/9096'], role: 'server', datacenter: 'dc1', tags: {} },
  ...{ status: 'alive', draining: false, holdsPins: true, ...more }
})

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await delay(1)
}

/** `new` has replaced `old`. Every peer holds the pin `all`, `moved` was moved to `other`, and the trash keeps `kept`. */
function setUp(context: TestContext, graceMs: number | 'never' = GRACE_MS) {
  const pin = (cid: string, allocations: string[]) =>
    ({ cid, allocations, type: 'pin', mode: 'recursive', metadata: {} }) as unknown as Pin
  const pins = [pin('all', []), pin('moved', ['other'])]
  const world = {
    old: { status: 'failed' } as Partial<Member>,
    new: {} as Partial<Member>,
    other: {} as Partial<Member>,
    ...{ isLeader: true, isHeard: false, isVoter: true, hasCaughtUp: true, hasQuorum: true, hasFetched: true },
    pausedFor: undefined as string | undefined,
    replaces: ['old'],
    /** What the holders answer for a CID. @default intact */
    answers: {} as Record<string, CheckAnswer['state'] | Error>,
    checks: [] as string[],
    onCheck: (_cid: string): unknown => undefined,
    removed: [] as string[],
    nowMs: 0,
    rounds: 0
  }
  const list = (): Member[] =>
    [member('old', 'b', world.old), member('new', 'B', world.new), member('other', 'a', world.other)].filter(
      ({ id }) => !world.removed.includes(id)
    )
  const components: RetirementComponents = {
    members: { list, ids: () => list().map(({ id }) => id) },
    pins: {
      async *list() {
        yield* pins
      },
      get: async (cid) => pins.find((each) => each.cid === cid)
    },
    content: {
      async checkAt(peer, { cid, reason }) {
        if (reason === 'peek') return { state: 'unread', detail: '' }
        world.checks.push(`${peer} ${cid}`)
        world.onCheck(cid)
        const state = world.answers[cid] ?? 'intact'
        if (state instanceof Error) throw state
        return { state, detail: state }
      },
      statusAt: async (peer) => ({ status: peer !== 'new' || world.hasFetched ? 'pinned' : 'pinning' }),
      async *keptRoots() {
        yield [{ cid: 'kept', mode: 'recursive' }]
      },
      contentAt: () => Promise.reject(new Error('it is down')),
      pinnedAt: async (peer) => [peer === 'other'],
      lookUp: async () => ({ pin: undefined, kept: { mode: 'recursive' } }) as never
    },
    isLeader() {
      world.rounds++
      return world.isLeader
    },
    readBarrier: async () => undefined,
    pausedFor: () => world.pausedFor,
    replacedBy: (peer) => (peer === 'new' ? world.replaces : []),
    isHeard: () => world.isHeard,
    isVoter: () => world.isVoter,
    hasCaughtUp: () => world.hasCaughtUp,
    async remove(peer) {
      if (!world.hasQuorum) throw new Error('too few voters answer')
      world.removed.push(peer)
    },
    logger: silent,
    now: () => world.nowMs
  }
  const worker = new Retirement(components, graceMs === 'never' ? undefined : graceMs, 1)
  context.after(() => worker.stop())
  /** Moves the clock, and lets the worker look at the cluster several times. */
  const pass = async (ms: number): Promise<void> => {
    world.nowMs += ms
    const rounds = world.rounds + 10
    await until(() => world.rounds >= rounds)
  }
  const reason = (): string => `${worker.status().detail} ${worker.status().lastError?.message ?? ''}`
  return { world, worker, pass, reason }
}

type World = ReturnType<typeof setUp>['world']

describe('the retirement of a replaced member', { concurrency: true, timeout: 120_000 }, () => {
  it('comes after the grace period, and after a check of every pin and of the trash', async (context) => {
    const { world, worker, pass } = setUp(context)
    worker.start()
    await pass(GRACE_MS - 1)
    assert.deepEqual([world.checks, world.removed], [[], []])
    await pass(1)
    await until(() => world.removed.length > 0)
    assert.deepEqual(world.removed, ['old'])
    assert.deepEqual(world.checks.map((check) => check.split(' ')[1]).sort(), ['all', 'kept', 'moved'])
  })

  it('is off without repinning', (context) => {
    const { worker } = setUp(context, 'never')
    worker.start()
    assert.equal(worker.status().state, 'off')
  })

  const obstacles: Record<string, Partial<World>> = {
    'the new peer does not report that it replaces the member': { replaces: [] },
    'the new peer has another name': { new: { peername: 'c' } },
    'the new peer is a client': { new: { role: 'client' } },
    'the new peer only stores': {
      old: { status: 'failed', role: 'client' },
      new: { role: 'client', storing: 'counted' }
    },
    'the new peer holds no pins': { new: { holdsPins: false } },
    'the new peer is down': { new: { status: 'failed' } },
    'the new peer is drained': { new: { draining: true } },
    'the new peer has no vote': { isVoter: false },
    'a third peer runs under the name': { other: { peername: 'b' } },
    'the member is back': { old: {} },
    'the member is back, but gossip refuses it': { isHeard: true },
    'another server leads': { isLeader: false },
    'the cluster is paused': { pausedFor: 'a migration' }
  }
  for (const [why, change] of Object.entries(obstacles))
    it(`begins its grace period again after a time in which ${why}`, async (context) => {
      const { world, worker, pass } = setUp(context)
      const before = Object.fromEntries(Object.keys(change).map((key) => [key, world[key as keyof World]]))
      worker.start()
      await pass(GRACE_MS - 1)
      Object.assign(world, change)
      await pass(0)
      await pass(2 * GRACE_MS)
      Object.assign(world, before)
      await pass(0)
      await pass(GRACE_MS - 1)
      assert.deepEqual([world.checks, world.removed], [[], []])
      await pass(1)
      await until(() => world.removed.length > 0)
    })

  const refusal = Object.assign(new Error('unknown call'), { code: 'unknown-method' })
  const doubts: [string, Partial<World>, RegExp][] = [
    ['a pin of all peers is damaged', { answers: { all: 'failed' } }, /all has no checked copy/],
    ['a moved pin is still fetched', { answers: { moved: 'fetching' } }, /moved has no checked copy/],
    ['a holder cannot check', { answers: { moved: refusal } }, /moved has no checked copy/],
    ['only a storing member has a pin', { other: { storing: 'counted' } }, /moved has no checked copy/],
    ['content of the trash is missing', { answers: { kept: 'failed' } }, /content of 1 removed pin/],
    ['the new peer lacks its pins', { hasFetched: false }, /all is pinning on its replacement/],
    ['the new peer lacks log entries', { hasCaughtUp: false }, /has not caught up/],
    ['the others have no majority', { hasQuorum: false }, /too few voters/]
  ]
  for (const [why, change, expected] of doubts)
    it(`waits, and says why, while ${why}`, async (context) => {
      const { world, worker, pass, reason } = setUp(context)
      Object.assign(world, change)
      worker.start()
      await pass(GRACE_MS)
      await until(() => reason().includes('stays a member') || world.removed.length > 0)
      assert.deepEqual(world.removed, [])
      assert.match(reason(), expected)
    })

  for (const [why, change] of [
    ['the member returns', { isHeard: true }],
    ['a peer fails after it has confirmed a copy', { other: { status: 'failed' } }]
  ] satisfies [string, Partial<World>][])
    it(`does not use its checks if ${why}`, async (context) => {
      const { world, worker, pass } = setUp(context)
      world.onCheck = (cid) => cid === 'kept' && Object.assign(world, change)
      worker.start()
      await pass(GRACE_MS)
      await until(() => world.checks.includes('other kept'))
      await pass(0)
      assert.deepEqual(world.removed, [])
    })
})

describe('what a peer reports to replace', () => {
  async function setUpPeer(context: TestContext, others: Member[]) {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-predecessors-'))
    context.after(() => rm(folder, { recursive: true }))
    const connected = new Set<string>()
    const start = (isFirstJoin: boolean, self = [member('new', 'b')]) => {
      const members = { list: () => [...self, ...others] }
      const parts = { id: 'new', folder, members, connected: () => connected, isFirstJoin: () => isFirstJoin }
      const informer = createPredecessorsInformer(parts, 1_000)
      return async () => (await informer.measure())[0]?.value
    }
    return { start, connected, folder }
  }
  const down = (id: string, name = 'b', more: Partial<Member> = {}) => member(id, name, { status: 'failed', ...more })

  it('is the members of its name and role that were down when it joined, also after a restart', async (context) => {
    const others = [down('old'), down('older'), down('stranger', 'c'), down('client', 'b', { role: 'client' })]
    const { start } = await setUpPeer(context, others)
    assert.equal(await start(true)(), 'old,older')
    others.push(down('later'))
    assert.equal(await start(false)(), 'old,older')
  })

  it('is nothing if it has shared its name with a running member', async (context) => {
    const others = [member('sibling', 'b')]
    const { start, folder } = await setUpPeer(context, others)
    const measure = start(true)
    assert.equal(await measure(), undefined)
    others[0] = down('sibling')
    assert.deepEqual([await measure(), await start(false)(), await readdir(folder)], [undefined, undefined, []])
  })

  it('stays an empty list across restarts once the lost member is removed, while it keeps the name', async (context) => {
    const others = [down('old')]
    const { start } = await setUpPeer(context, others)
    const measure = start(true)
    assert.equal(await measure(), 'old')
    others.pop()
    assert.deepEqual([await measure(), await start(false)(), await start(false)()], ['', '', ''])
    assert.equal(await start(false, [])(), '', 'before it knows the members')
    assert.equal(await start(false, [member('new', 'renamed')])(), undefined)
  })

  it('is an empty list if the lost member was removed while this peer was down', async (context) => {
    const others = [down('old')]
    const { start } = await setUpPeer(context, others)
    await start(true)()
    others.pop()
    assert.deepEqual([await start(false)(), await start(false)()], ['', ''])
  })

  it('is an empty list after any lost member of its name was removed, but not a running one', async (context) => {
    for (const [last, reported] of [
      [down('sibling'), ''],
      [down('sibling', 'B', { role: 'client' }), ''],
      [member('sibling', 'b'), undefined],
      [down('sibling', 'c'), undefined]
    ] as const) {
      const others = [member('sibling', last.peername)]
      const { start } = await setUpPeer(context, others)
      const measure = start(true)
      await measure()
      others[0] = last
      await measure()
      others.pop()
      assert.deepEqual([await measure(), await start(false)()], [reported, reported])
    }
  })

  it('is an empty list for a storing member, and the servers accept no other list from it', async (context) => {
    const storing = {} as NonNullable<Member['storing']>
    const { start } = await setUpPeer(context, [down('old', 'b', { storing })])
    assert.equal(await start(true, [member('new', 'b', { storing })])(), '')
    const accepted = (value: string) => limitStoringMetric(measured('replaces', value))?.value
    assert.deepEqual([accepted(''), accepted('old')], ['', undefined])
  })

  it('is withdrawn permanently when the member returns', async (context) => {
    const { start, connected } = await setUpPeer(context, [down('old')])
    const measure = start(true)
    assert.equal(await measure(), 'old')
    connected.add('old')
    assert.equal(await measure(), '')
    connected.clear()
    assert.deepEqual([await measure(), await start(false)()], ['', undefined])
  })
})
