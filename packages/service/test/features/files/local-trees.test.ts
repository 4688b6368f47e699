/** The temporary claims of uploads on the real state, and the way of a change to the leader. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { ApiError, defaultPinOptions } from '@quorate/client/api'
import { NotLeaderError } from '@quorate/raft'
import { clusterClock } from '@quorate/rules'
import { type TemporaryClaim, treeMethods } from '../../../src/features/files/calls.ts'
import { retentionOf } from '../../../src/features/files/default-history.ts'
import { LocalTrees } from '../../../src/features/files/local-trees.ts'
import { OwnerLog } from '../../../src/features/owners/index.ts'
import type { StoredTree } from '../../../src/state/trees/stored-tree.ts'
import { EMPTY_ROOT } from '../../../src/state/trees/stored-tree.ts'
import { HOUR_MS, openServer, PEERS } from '../../pins/single-server.ts'
import { testCid } from '../../state/fixtures.ts'

const [A, B] = [testCid(20), testCid(22)]
const REQUEST = { tree: '', id: 'id', since: 0, isRepeat: false, change: '{}' }
const VERDICT = { root: A, revision: 1, isCommitted: true }

async function open(t: TestContext) {
  const server = await openServer(t)
  const copies = { replicationFactorMin: 1, replicationFactorMax: 1 }
  /** Each attempt as `<peer> <isRepeat>`. An attempt takes the next of `outcomes`, and succeeds if there is none. */
  const attempts: string[] = []
  const outcomes: ((signal: AbortSignal) => Promise<unknown>)[] = []
  const applied: number[] = []
  const attempt = async (peer: string, { isRepeat }: typeof REQUEST, signal: AbortSignal) => {
    attempts.push(`${peer} ${isRepeat}`)
    await outcomes.shift()?.(signal)
    return VERDICT
  }
  const handlers = new Map<unknown, (request: object, call: object) => AsyncGenerator<unknown>>()
  const trees = new LocalTrees({
    ...server,
    id: 'a',
    privacySwitch: { tryOn: async () => false },
    retention: (tree: StoredTree) => retentionOf(tree, HOUR_MS, true),
    holders: { copiesOf: () => copies, place: async () => ({ holders: [PEERS[3]], minimum: 1 }) },
    queue: { submit: (request: typeof REQUEST, signal: AbortSignal) => attempt('a', request, signal) },
    raft: { waitApplied: async (index: number) => Promise.reject(new Error(`${applied.push(index)} is late`)) },
    checks: { handle() {}, handleStream() {}, ifReady: (ready: unknown) => ready, withIndex: (row: unknown) => row },
    rpc: {
      handle() {},
      handleStream: handlers.set.bind(handlers),
      async *stream(peer: string, _method: unknown, request: typeof REQUEST, { signal }: { signal: AbortSignal }) {
        yield { verdict: await attempt(peer, request, signal), index: 42 }
      }
    }
  } as never)
  const claim = (more: Partial<TemporaryClaim> = {}) =>
    trees.claim({ tree: '', cid: A, bytes: 0, durationMs: HOUR_MS, placed: [], ...more }, {})
  return { ...server, trees, copies, attempts, outcomes, applied, handlers, claim }
}

it('stores a retention period, and lists no tree without a version', async (t) => {
  const { trees, copies } = await open(t)
  const empty = { tree: '', root: EMPTY_ROOT, outerRoot: undefined, revision: 0, bytes: 0, keepMs: HOUR_MS, ...copies }
  assert.deepEqual(await trees.read('', true, {}), empty)
  await trees.keep('', 0, {})
  assert.deepEqual([(await trees.read('', true, {})).keepMs, await trees.list({})], [0, []])
})

it('needs a quorum for a linearizable read and for the list', async (t) => {
  const { trees, consensus } = await open(t)
  t.mock.method(consensus, 'readBarrier', () => Promise.reject(new Error('no quorum')))
  for (const read of [() => trees.read('', true, {}), () => trees.list({})]) await assert.rejects(read, /no quorum/)
  assert.equal((await trees.read('', false, {})).root, EMPTY_ROOT)
})

describe('a temporary claim', () => {
  it('waits until the time is known, and expires after its duration', async (t) => {
    const { claim, state } = await open(t)
    t.mock.timers.enable({ apis: ['Date'], now: 2e12 })
    clusterClock.forget()
    const claiming = claim()
    await turn()
    clusterClock.set([], true)
    assert.deepEqual(await claiming, { holders: [PEERS[3]], minimum: 1 })
    const { expireAtMs, allocations } = (await state.get(A))!
    assert.deepEqual([expireAtMs, allocations], [2e12 + HOUR_MS, [PEERS[3]]])
  })

  it('keeps the holders and the claim of an existing pin', async (t) => {
    const { claim, trees, pins, state, claimants } = await open(t)
    await pins.pinMany([{ cid: A, options: defaultPinOptions }], {})
    const before = await claimants(A)
    await claim()
    assert.deepEqual([(await state.get(A))!.allocations, (await claimants(A)).length], [[PEERS[0], PEERS[3]], 2])
    await trees.release('', A, {})
    assert.deepEqual(await claimants(A), before)
  })

  it('has no allocations if every peer holds the tree', async (t) => {
    const { claim, copies, state } = await open(t)
    Object.assign(copies, { replicationFactorMin: -1, replicationFactorMax: -1 })
    await claim()
    assert.deepEqual((await state.get(A))!.allocations, [])
  })

  async function withOwner(t: TestContext) {
    const server = await open(t)
    await new OwnerLog(server).create('o', { quotaBytes: 100, maxPins: 0, maxCopies: 0 }, 1)
    const claim = (cid: string, bytes: number, spareBytes = 0, merged: string[] = []) =>
      server.claim({ tree: 'o', cid, bytes, part: { spareBytes, merged } })
    return { ...server, claim }
  }

  it('may exceed a quota by the bytes that it replaces, and at most doubles it', async (t) => {
    const { claim } = await withOwner(t)
    await assert.rejects(claim(A, 131, 30), { code: 'over-quota' })
    await assert.rejects(claim(A, 201, 1000), { code: 'over-quota' })
    await claim(A, 130, 30)
  })

  it('counts the parts that it merges, which the owner must still have', async (t) => {
    const { claim, trees, state } = await withOwner(t)
    await claim(A, 60)
    await claim(B, 10, 0, [A])
    assert.equal((await state.owners.content('o', B))!.bytes, 70)
    await trees.release('o', A, {})
    await assert.rejects(claim(testCid(24), 1, 0, [A]), { code: 'file-changed' })
  })
})

describe('a change', () => {
  const failure = (name: string, more = {}) => Object.assign(new Error('failed'), { name, ...more })
  const remote = (code: string) => failure('RpcRemoteError', { code, remoteName: 'ApiError' })
  const [timeout, notLeader] = [failure('RpcTimeoutError'), new NotLeaderError(undefined)]
  const cases: Record<string, [leader: string, errors: Error[], repeats: boolean[], refusal?: object]> = {
    'goes to the queue of the leader itself': ['a', [], [false]],
    'is not a repeat after it was certainly refused': ['b', [notLeader], [false, false]],
    'stays a repeat after an unknown outcome': ['b', [timeout, notLeader], [false, true, true]],
    'keeps a local refusal': ['a', [new ApiError('rate-limited', 'busy')], [false], { code: 'rate-limited' }],
    'turns a refusal of the leader into an API error': ['b', [remote('rate-limited')], [false], ApiError],
    'may have been applied if a repeat is refused': [
      'b',
      [timeout, remote('rate-limited')],
      [false, true],
      { name: 'ConsensusUnavailableError' }
    ]
  }
  for (const [name, [leader, errors, repeats, refusal]] of Object.entries(cases))
    it(name, async (t) => {
      const { trees, raft, attempts, outcomes, applied } = await open(t)
      raft.leader = leader
      outcomes.push(...errors.map((error) => () => Promise.reject(error)))
      if (refusal) await assert.rejects(trees.change(REQUEST, {}), refusal)
      else assert.deepEqual([await trees.change(REQUEST, {}), applied], [VERDICT, leader === 'a' ? [] : [42]])
      assert.deepEqual(
        attempts,
        repeats.map((isRepeat) => `${leader} ${isRepeat}`)
      )
    })

  it('is repeated only once another server leads', async (t) => {
    const { trees, raft, attempts, outcomes } = await open(t)
    const aborted: boolean[] = []
    raft.leader = 'b'
    outcomes.push(async (signal) => {
      for (const leader of ['b', undefined, 'c']) {
        raft.leader = leader
        trees.onLeader()
        aborted.push(signal.aborted)
      }
      signal.throwIfAborted()
    })
    await trees.change(REQUEST, {})
    assert.deepEqual(
      [aborted, attempts],
      [
        [false, false, true],
        ['b false', 'c true']
      ]
    )
  })

  it('is forwarded only once, and gets heartbeats until its verdict', async (t) => {
    const { trees, raft, attempts, outcomes, handlers } = await open(t)
    t.mock.timers.enable({ apis: ['setTimeout'] })
    raft.leader = 'b'
    trees.answer()
    for (const isForwarded of [true, false]) {
      const { promise, resolve } = Promise.withResolvers<void>()
      outcomes.push(() => promise)
      const rows = handlers.get(treeMethods.change)!({ ...REQUEST, isForwarded }, { signal: t.signal })
      const first = rows.next()
      t.mock.timers.tick(1000)
      assert.deepEqual((await first).value, { index: 0 })
      resolve()
      assert.deepEqual(await Array.fromAsync(rows), [{ verdict: VERDICT }])
    }
    assert.deepEqual(attempts, ['a false', 'b false'])
  })
})
