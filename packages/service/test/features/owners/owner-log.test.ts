import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { OwnerLog } from '../../../src/features/owners/owner-log.ts'
import { MAX_ERROR_LENGTH, type NewClaim } from '../../../src/state/owners/owner-ops.ts'
import { ownerClaimant } from '../../../src/state/pins/claims.ts'
import { EMPTY_ROOT } from '../../../src/state/trees/stored-tree.ts'
import { HOUR_MS } from '../../pins/single-server.ts'
import { testCid, testPin } from '../../state/fixtures.ts'
import { NO_LIMITS } from '../../state/owner-fixtures.ts'
import { treeVersion } from '../../state/pins/write-fixtures.ts'
import { openWithSeries } from '../names/with-series.ts'

type Server = Awaited<ReturnType<typeof open>>

/** A server with the owner `ann`. */
async function open(t: TestContext) {
  const server = await openWithSeries(t)
  const { consensus, state } = server
  const owners = new OwnerLog(server)
  await owners.create('ann', NO_LIMITS, 1)
  const claim = (number: number, more: Partial<NewClaim> = {}) =>
    owners.claim('ann', [{ pin: testPin(number), bytes: 10, ...more }])
  return {
    ...server,
    ...{ owners, claim },
    upload: (number: number, expireAtMs: number) =>
      claim(number, { pin: testPin(number, { expireAtMs }), isUnpinned: true }),
    release: (number: number) => consensus.logUnpin(testCid(number), { claimant: ownerClaimant('ann') }),
    async writeTree(root: string, outer?: string) {
      const head = { tree: 'ann', revision: state.trees().get('ann')?.revision ?? 0 }
      for (const command of treeVersion(head, root, outer)) assert.ok((await consensus.commit(command)).result.ok)
    }
  }
}

const cases: [what: string, prepare: (server: Server) => Promise<unknown>, needs: 'nothing' | 'a purge' | 'more'][] = [
  ['a pin', ({ claim }) => claim(1), 'more'],
  ['a name', ({ names }) => names.create('ann/site'), 'more'],
  ['files', ({ writeTree }) => writeTree(testCid(1)), 'more'],
  ['removed files', ({ writeTree }) => writeTree(EMPTY_ROOT, testCid(1)), 'a purge'],
  ['a recent upload', ({ upload }) => upload(1, Date.now() + HOUR_MS), 'a purge'],
  [
    'a replaced pin',
    ({ claim, release }) =>
      claim(1)
        .then(() => claim(2, { replaces: testCid(1) }))
        .then(() => release(2)),
    'a purge'
  ],
  ['an empty tree', ({ writeTree }) => writeTree(EMPTY_ROOT), 'nothing']
]
for (const [what, prepare, needs] of cases)
  it(`needs ${needs === 'more' ? 'more than a purge' : needs} to remove an owner with ${what}`, async (t) => {
    const server = await open(t)
    const { owners, state, pinned } = server
    await server.upload(9, 1000)
    await prepare(server)
    const before = await pinned()
    for (const purgeTrash of { nothing: [], 'a purge': [false], more: [false, true] }[needs]) {
      await assert.rejects(owners.remove('ann', { purgeTrash }), { code: 'owner-in-use' })
      assert.deepEqual(await pinned(), before)
    }
    if (needs === 'more') return
    await owners.remove('ann', needs === 'nothing' ? {} : { purgeTrash: true })
    assert.deepEqual([await pinned(), state.owners.names(), state.trees().size], [[], [], 0])
  })

it('removes an owner without a purge once its trash retains nothing', async (t) => {
  const { owners, claim, release, state } = await open(t)
  await claim(1)
  await release(1)
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() + 73 * HOUR_MS })
  await owners.remove('ann')
  assert.deepEqual(state.owners.names(), [])
})

it('keeps an upload that arrives after the check of a removal', async (t) => {
  const { owners, upload, state, pinned } = await open(t)
  const contentPages = state.owners.contentPages.bind(state.owners)
  t.mock.method(state.owners, 'contentPages').mock.mockImplementationOnce(async function* (...given) {
    yield* contentPages(...given)
    await upload(1, Date.now() + HOUR_MS)
  })
  await assert.rejects(owners.remove('ann'), { code: 'owner-in-use' })
  assert.deepEqual(await pinned(), [testCid(1)])
})

it('keeps the leftovers of an owner that cannot be removed, and otherwise waits for their deletion', async (t) => {
  const server = await open(t)
  const { owners, consensus, state } = server
  await server.upload(1, 1000)
  await consensus.logUnpins([testCid(1)], { claimant: ownerClaimant('ann', 'upload') })
  await server.claim(2)
  await assert.rejects(owners.remove('ann'), { code: 'owner-in-use' })
  assert.equal(state.owners.all.get('ann')?.abandoned, 1)
  await server.release(2)
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const waiting = new OwnerLog({ ...server, sweepMs: HOUR_MS })
  const [forget, timers] = [t.mock.method(waiting, 'sweep'), t.mock.method(globalThis, 'setTimeout')]
  let isDone = false
  const removing = waiting.remove('ann', { purgeTrash: true }).finally(() => {
    isDone = true
  })
  while (!isDone && !timers.mock.calls.some((call) => call.arguments[1] === 50)) await setImmediate()
  for (const cid of [1, 2].map(testCid))
    await owners.sweep('ann', [{ cid, index: (await state.owners.content('ann', cid))!.left!.index, remains: false }])
  t.mock.timers.tick(50)
  await removing
  timers.mock.restore()
  assert.deepEqual([state.owners.names(), forget.mock.callCount()], [[], 0])
})

it('turns refusals into errors, each in the place of its claim', async (t) => {
  const { owners, claim, state } = await open(t)
  await assert.rejects(owners.create('ann', NO_LIMITS, 1), { code: 'owner-exists' })
  for (const call of [() => owners.set('bea', {}), () => owners.remove('bea'), () => owners.sweep('bea', [])])
    await assert.rejects(call, { code: 'owner-not-found' })
  await assert.rejects(claim(1, { pin: testPin(1, { name: 'x'.repeat(100_000) }) }), { name: /InvalidPin|BadRequest/ })
  await owners.set('ann', { quotaBytes: 10 })
  const claims = [5, 6, 5].map((bytes, at) => ({ pin: testPin(at), bytes }))
  const codes = (await owners.claim('ann', claims)).map((error) => error && 'code' in error && error.code)
  assert.deepEqual(codes, [undefined, 'over-quota', undefined])
  await owners.claim('ann', claims, { isUnlimited: true })
  assert.equal(state.owners.all.get('ann')?.bytes, 16)
})

it('accepts a lost result, except for claims', async (t) => {
  const { owners, claim, consensus } = await open(t)
  t.mock.method(consensus, 'commit', async () => ({
    index: 1,
    result: { ok: false, code: 'RESULT_GONE', message: '' }
  }))
  await owners.set('ann', {})
  await assert.rejects(claim(1), { name: 'ConsensusUnavailableError' })
})

it('counts leftovers and keeps a replaced pin', async (t) => {
  const { owners, claim, state } = await open(t)
  await claim(1)
  await claim(2, { replaces: testCid(1), bytes: undefined })
  await owners.settle('ann', testPin(2), { bytes: 10, sharedBytes: 4 })
  const expected = { isCounted: 1, superseded: 1, bytes: 16 }
  assert.partialDeepStrictEqual(state.owners.all.get('ann'), { pins: 1, pending: 0, ...expected })
})

it('shortens the error of a pin, ignores a pin that is not pending, and reports one that must wait', async (t) => {
  const { owners, claim, state, consensus } = await open(t)
  const start = 'x'.repeat(MAX_ERROR_LENGTH - 1)
  await claim(1, { bytes: undefined })
  await owners.settle('ann', testPin(1), { error: `${start}\u{1f600}` })
  await owners.settle('ann', testPin(1), { bytes: 1 })
  assert.partialDeepStrictEqual(await state.owners.pin('ann', testCid(1)), { state: 'failed', error: `${start}\ufffd` })
  t.mock.method(consensus, 'commit', async () => ({
    index: 1,
    result: { ok: false, code: 'REPLACEMENTS_WAITING', message: '' }
  }))
  await assert.rejects(owners.settle('ann', testPin(1), { bytes: 1 }), { code: 'rate-limited' })
})

it('records 1024 swept leftovers in each command', async (t) => {
  const { owners, consensus } = await open(t)
  const { mock } = t.mock.method(consensus, 'commit')
  for (const count of [0, 1024, 1025])
    await owners.sweep('ann', Array(count).fill({ cid: testCid(1), index: 1, remains: false }))
  assert.deepEqual(
    mock.calls.map(({ arguments: [command] }) => command.kind === 'owner-sweep' && command.swept.length),
    [0, 1024, 1024, 1]
  )
})
