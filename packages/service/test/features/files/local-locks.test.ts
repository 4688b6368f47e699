/** Locks on a server with the real state: conflicts, limits, expiry, revocation, snapshots and the feature level. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import type { LockRequest } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { bindingLocks, LocalLocks } from '../../../src/features/files/local-locks.ts'
import { createToken } from '../../../src/state/access/access-token.ts'
import type { Operation } from '../../../src/state/log/ops.ts'
import { openPinsetState } from '../../../src/state/pinset-state.ts'
import { LOCK_LIMITS, LockTable } from '../../../src/state/trees/lock-table.ts'
import { commands, temporaryFolder } from '../../state/fixtures.ts'

const lockOf = (token: string, path: string, more = {}) => ({
  ...{ token, path, isDeep: true, isShared: false, owner: '', issuer: '', seconds: 10 },
  ...more
})

async function open(t: TestContext, hasLevel = true) {
  t.after(() => state.close())
  const state = await openPinsetState({ folder: await temporaryFolder(t) })
  let index = 0
  const commit = async (operation: Operation) => ({
    result: (await state.apply(commands(++index, [operation]), index))[0]
  })
  const locks = new LocalLocks({
    state,
    consensus: { hasLevel: () => hasLevel, async readBarrier() {}, commit } as never
  })
  const ask = (request: LockRequest, tree = 'ann') => locks.lead(tree, request, { signal: t.signal })
  const take = async (token: string, path: string, more = {}, tree = 'ann') =>
    (await ask({ op: 'take', lock: lockOf(token, path, more) }, tree))[0]?.token
  return { state, locks, commit, ask, take }
}

for (const hasLevel of [true, false])
  it(`finds conflicts above and below, ${hasLevel ? 'in the log' : 'without the log below the level'}`, async (t) => {
    const { state, locks, ask, take } = await open(t, hasLevel)
    assert.deepEqual([await take('a', '/d/e'), await take('a', '/d/e')], ['a', 'a'])
    for (const path of ['/', '/d', '/d/e', '/d/e/f']) assert.equal(await take('b', path, { isShared: true }), 'a')
    assert.equal(await take('b', '/d', { isDeep: false }), 'b')
    assert.equal(await take('c', '/d/ef'), 'c')
    assert.equal(await take('d', '/d/e', {}, 'bob'), 'd')
    assert.deepEqual(await ask({ op: 'release', token: 'a', path: '/d/e' }, 'bob'), [])
    assert.equal((await ask({ op: 'renew', token: 'c', path: '/d/ef', seconds: 1e9 }))[0]?.seconds, 3600)
    assert.equal((await ask({ op: 'release', token: 'a', path: '/d/e' })).length, 1)
    assert.deepEqual(await Promise.all([take('x', '/race'), take('y', '/race')]), ['x', 'x'])
    const owner = 'x'.repeat(LOCK_LIMITS.treeBytes)
    assert.equal(await take('large', '/large', { owner }), undefined)
    await ask({ op: 'drop', path: '/d' })
    assert.equal(state.appliedIndex() > 0, hasLevel)
    locks.endTerm()
    const list = { op: 'list', paths: ['/'] } as const
    assert.equal((await ask(list)).length, hasLevel ? 1 : 0)
    assert.equal(locks.read('ann', list)?.length, hasLevel ? 1 : undefined)
  })

it('keeps locks in snapshots, until they expire or their access token is revoked', async (t) => {
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() })
  const [{ state, commit, take }, restored] = [await open(t), await open(t)]
  const { record } = createToken({ name: '', role: 'pin', expireAtMs: undefined }, 0)
  await commit({ kind: 'token-create', record })
  await take('short', '/a', {}, 'bob')
  await take('revoked', '/a', { issuer: record.id, seconds: 60 })
  await take('long', '/b', { seconds: 60 })
  await take('of 0.26.0', '/c', { issuer: undefined, seconds: 60 })
  const binding = (tree: string, from = state) => bindingLocks(from, tree).map(({ token }) => token)
  assert.deepEqual([binding('ann'), binding('bob')], [['revoked', 'long'], ['short']])
  await commit({ kind: 'token-revoke', id: record.id })
  t.mock.timers.tick(10_000)
  assert.deepEqual([binding('ann'), binding('bob')], [['long'], []])
  assert.equal(await take('next', '/a'), 'next')
  const snapshot = await state.snapshot()
  await restored.state.restore(snapshot.index, snapshot.chunks(t.signal))
  await snapshot.close()
  assert.deepEqual([binding('ann', restored.state), restored.state.locks().stored('bob')], [['long', 'next'], []])
})

it('revives no old lock while the time is unknown, and ends one that a fast clock has dated', async (t) => {
  const nowMs = Date.now()
  t.mock.timers.enable({ apis: ['Date'], now: nowMs })
  const { state, take } = await open(t)
  await take('a', '/a')
  const isBinding = (hours: number) => {
    t.mock.timers.setTime(nowMs + hours * 3_600_000)
    return bindingLocks(state, 'ann').length === 1
  }
  assert.deepEqual([isBinding(0), isBinding(-24)], [true, false])
  t.mock.getter(clusterClock, 'isKnown', () => false)
  assert.deepEqual([isBinding(0), isBinding(0.5), isBinding(24)], [true, true, false])
})

it('commits the lock commands of one tree one at a time', async (t) => {
  const { state, commit } = await open(t)
  let [running, most] = [0, 0]
  const counting = async (operation: Operation) => {
    most = Math.max(most, ++running)
    return await commit(operation).finally(() => running--)
  }
  const consensus = { hasLevel: () => true, async readBarrier() {}, commit: counting } as never
  const locks = new LocalLocks({ state, consensus })
  await Promise.all(['a', 'b', 'c'].map((name) => locks.lead('ann', { op: 'take', lock: lockOf(name, `/${name}`) }, t)))
  assert.deepEqual([most, bindingLocks(state, 'ann').length], [1, 3])
})

it('limits the locks of all trees together, and makes room when they expire', () => {
  const table = new LockTable()
  const owner = 'x'.repeat(LOCK_LIMITS.treeBytes / 2)
  const take = (tree: string, nowMs = 0) => {
    table.apply(tree, { op: 'take', lock: lockOf('a', '/a', { owner }) }, { nowMs, tokens: new Set() })
    return table.stored(tree).length
  }
  const taken = Array.from({ length: 500 }, (_, at) => take(`tree${at}`))
  assert.equal(taken.indexOf(0), Math.floor(LOCK_LIMITS.bytes / (owner.length + 258)))
  assert.equal(take('late', 10_000), 1)
})
