import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Pin, TrackerStatus } from '@quorate/client/api'
import type { Member } from '@quorate/ports'
import type { CheckAnswer } from '../../../src/cluster/rpc/methods.ts'
import { HandOver, type HandOverComponents, stayingPeers } from '../../../src/pins/placement/hand-over.ts'
import { LINEAGE } from '../../../src/state/pins/marks.ts'
import { staticMembers } from '../../cluster/members/static-members.ts'
import { stream, testCid, testPin } from '../../state/fixtures.ts'
import { FakeLogger } from '../tracker/fakes.ts'

const KEPT = { untilMs: 1, mode: 'recursive' } as const
const moved = testPin(1, { allocations: ['b'] })
const shared = testPin(1, { allocations: ['a', 'b'] })
const rootOf = (number: number) => testPin(number, { allocations: ['b'], metadata: { [LINEAGE]: 'files' } })
const refuse = () => Promise.reject(new Error('refused'))
const reporting = (status: TrackerStatus) => async () => ({ status })

function membersWith(changes: Record<string, Partial<Member>>, ids = 'ab') {
  const all = staticMembers(...ids)
  return { ...all, list: () => all.list().map((member) => ({ ...member, ...changes[member.id] })) }
}

/** With `leaves`, a peer reports an intact copy and is drained at the same time. */
type Answer = CheckAnswer['state'] | 'leaves'

interface Setting extends Partial<HandOverComponents> {
  /** The successive answers of each peer to checks. All later checks fail. */
  readonly answers?: Record<string, readonly Answer[]>
  readonly pin?: Pin
  readonly isDown?: boolean
}

/** Drains peer `a`. Without a `pin`, the content is in the trash. */
function drain(t: TestContext, { answers = {}, pin, isDown = false, ...parts }: Setting) {
  const changes: Record<string, Partial<Member>> = {}
  const asked: string[] = []
  const components: HandOverComponents = {
    members: membersWith(changes),
    pins: { list: () => stream([pin!]) },
    lookUp: async () => ({ pin, kept: pin === undefined ? KEPT : undefined }),
    keptRoots: () => stream([[{ cid: testCid(1), mode: 'recursive' }]]),
    contentAt: async () => ['present'],
    pinnedAt: async () => [false],
    statusAt: reporting('pinned'),
    async checkAt(peer) {
      const state = answers[peer]?.[asked.filter((other) => other === peer).length] ?? 'failed'
      asked.push(peer)
      if (state === 'leaves') changes[peer] = { draining: true }
      return { state: state === 'leaves' ? 'intact' : state, detail: '' }
    },
    logger: new FakeLogger(),
    ...parts
  }
  const handOver = new HandOver(components, 'a', isDown)
  /** Returns what the step has reported, and the peers that it has asked for checks. */
  async function finish(step: (onDone: (isSafe: boolean) => void) => Promise<void>) {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const results: boolean[] = []
    let isDone = false
    const done = step((isSafe) => results.push(isSafe)).finally(() => (isDone = true))
    for (let round = 0; !isDone && round < 50; round++) await nextTurn().then(() => t.mock.timers.tick(250))
    t.mock.timers.reset()
    assert.ok(isDone)
    await done
    return [results, asked.join('')]
  }
  return {
    handOver,
    confirm: () => finish((onDone) => handOver.confirmPins(new Set([moved.cid, 'files']), onDone, {})),
    confirmWithNew: () =>
      finish(async (onDone) => {
        await handOver.confirmPins(new Set(), onDone, {})
        await handOver.confirmNewPins(onDone, {})
      }),
    pass: () => finish((onDone) => handOver.passRemoved(onDone, {}))
  }
}

it('only live full members that hold pins and are not drained can replace a copy', () => {
  const members = membersWith(
    { b: { draining: true }, c: { storing: 'counted' }, d: { status: 'failed' }, e: { holdsPins: false } },
    'abcdef'
  )
  assert.deepEqual(stayingPeers(members, 'a'), ['f'])
})

describe('a pin of a drained peer', () => {
  const storing = membersWith({ a: { storing: 'counted' } })
  const unpinned = reporting('unpinned')
  const cases: Record<string, [Setting, results: boolean[], asked: string]> = {
    'is not verified if that peer is down': [{ isDown: true }, [], ''],
    'is safe after a check at the third attempt': [{ answers: { b: ['failed', 'failed', 'intact'] } }, [true], 'bbb'],
    'is at risk after three failed attempts': [{ members: membersWith({}, 'abc') }, [false], 'bbb'],
    'uses no attempt while a holder is busy': [{ answers: { b: ['checking', 'fetching'] } }, [false], 'bbbbb'],
    'uses no attempt while its own copy is read': [{ pin: shared, answers: { a: ['checking'] } }, [false], 'babababa'],
    'is not safe with a holder that is drained meanwhile': [{ answers: { b: ['leaves'] } }, [false], 'b'],
    'is safe if that peer has no copy': [{ statusAt: unpinned }, [true], 'b'],
    'is at risk if the status of that peer is unknown': [{ statusAt: refuse }, [false], 'bbb'],
    'is at risk if that peer may have an older version': [{ pin: rootOf(2), statusAt: unpinned }, [false], 'bbb'],
    'needs a check if that peer only stores': [{ members: storing }, [false], 'bbb'],
    'needs none if no full member holds it either': [
      { members: storing, pin: testPin(1, { allocations: ['a'] }) },
      [true],
      ''
    ]
  }
  for (const [title, [setting, ...expected]] of Object.entries(cases))
    it(title, async (t) => assert.deepEqual(await drain(t, { pin: moved, ...setting }).confirm(), expected))

  it('is at risk until that peer has removed its copy', async (t) => {
    for (const status of ['unpin_queued', 'unpinning', 'unpin_error', 'cluster_error'] as const)
      assert.deepEqual(await drain(t, { pin: moved, statusAt: reporting(status) }).confirm(), [[false], 'bbb'])
  })

  it('follows a tree to its current root, and uses no attempt if that changes during a check', async (t) => {
    const checked: string[] = []
    const { confirm } = drain(t, {
      pin: rootOf(1),
      lookUp: async () => ({ pin: undefined, kept: undefined, latest: rootOf(checked.length === 0 ? 2 : 3) }),
      checkAt: async (_peer, { cid }) => ({ state: 'failed', detail: `${checked.push(cid)}` })
    })
    await confirm()
    assert.deepEqual(checked, [2, 3, 3, 3].map(testCid))
  })
})

describe('a pin for all peers that is replaced during the hand-over', () => {
  const version = (number: number) => testPin(number, { allocations: [], timestampMs: Date.now() })

  it('has its successor checked, once', async (t) => {
    let lists = 0
    const pins = { list: () => stream([version(lists++ === 0 ? 1 : 2)]) }
    const { confirmWithNew } = drain(t, { pins, answers: { b: ['intact'] } })
    assert.deepEqual(await confirmWithNew(), [[true, false], 'bbababa'])
  })

  it('does not keep the drain from ending', async (t) => {
    let lists = 0
    const pins = { list: () => stream([version(++lists)]) }
    const { confirmWithNew } = drain(t, { pins, checkAt: async () => ({ state: 'intact', detail: '' }) })
    assert.deepEqual((await confirmWithNew())[0], [true, true, true, true])
  })
})

it('a holder that refuses a replaced root is still fetching the tree, unless it always refuses', async (t) => {
  const { handOver } = drain(t, { lookUp: async () => ({ pin: undefined, kept: undefined, latest: rootOf(2) }) })
  const status = (number: number) => handOver.statusOfTree('b', 'files', rootOf(number), {})
  assert.deepEqual([await status(1), await status(2)], ['pinning', 'pin_error'])
  for (let count = 0; count < 40; count++) await status(1)
  assert.equal(await status(1), 'pin_error')
})

describe('retained content of a drained peer', () => {
  const pinnedAt = async () => [true]
  const collected = async () => ['collected' as const]
  const cases: Record<string, [Setting, count: number, results: boolean[], asked: string]> = {
    'is taken over after a long check': [{ answers: { b: ['checking', 'checking', 'intact'] } }, 1, [true], 'bbb'],
    'is not safe with a peer that is drained meanwhile': [{ answers: { b: ['leaves'] } }, 1, [false], 'b'],
    'is not reported if a staying peer has it intact': [{ pinnedAt, answers: { b: ['intact'] } }, 0, [], 'b'],
    'is at risk if the only other copy is damaged': [{ pinnedAt }, 0, [false], 'b'],
    'is at risk if no peer tells what it has': [{ contentAt: refuse, pinnedAt: refuse }, 1, [false], 'b'],
    'is skipped if that peer has lost it': [{ contentAt: collected }, 0, [], ''],
    'is skipped if it has left the trash': [{ lookUp: async () => ({ pin: undefined, kept: undefined }) }, 0, [], ''],
    'is skipped if it was added again in shards': [{ pin: testPin(1, { type: 'meta-pin' }) }, 0, [], ''],
    'is not reported if its new pin is verified': [{ pin: moved, answers: { b: ['intact'] } }, 0, [], 'b'],
    'is at risk if its new pin is not': [{ pin: moved, statusAt: reporting('remote') }, 0, [false], 'bbb'],
    'is at risk if that peer is down': [{ isDown: true, contentAt: collected }, 1, [false], ''],
    'is not verified at another holder then': [{ isDown: true, pinnedAt }, 0, [], ''],
    'is not verified for a new pin then': [{ isDown: true, pin: moved }, 0, [], '']
  }
  for (const [title, [setting, ...expected]] of Object.entries(cases))
    it(title, async (t) => {
      const { handOver, pass } = drain(t, setting)
      assert.deepEqual([await handOver.countRemoved({}), ...(await pass())], expected)
    })

  it('is offered first to the peer that has it', async (t) => {
    for (const holder of 'bc') {
      const { pass } = drain(t, { members: membersWith({}, 'abc'), pinnedAt: async (peer) => [peer === holder] })
      assert.deepEqual(await pass(), [[false], holder === 'b' ? 'bc' : 'cb'])
    }
  })

  it('is safe if it leaves the trash meanwhile, unless it is pinned again and has no verified copy', async (t) => {
    for (const [pin, ...expected] of [
      [undefined, [true], 'b'],
      [moved, [false], 'bbbb']
    ] as const) {
      let count = 0
      const lookUp = async () => ({ pin, kept: count++ === 0 ? KEPT : undefined })
      assert.deepEqual(await drain(t, { lookUp }).pass(), expected)
    }
  })

  it('is not counted after an abort', async (t) => {
    const caller = new AbortController()
    const { handOver } = drain(t, { contentAt: () => refuse().finally(() => caller.abort()) })
    await assert.rejects(handOver.countRemoved({ signal: caller.signal }), { name: 'AbortError' })
  })
})
