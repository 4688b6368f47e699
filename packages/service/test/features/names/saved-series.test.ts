import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { defaultPinOptions, type Pin, versionLimits } from '@quorate/client/api'
import { OwnerLog } from '../../../src/features/owners/owner-log.ts'
import type { Series } from '../../../src/state/names/series.ts'
import { MANAGED_BY } from '../../../src/state/pins/marks.ts'
import { testPin } from '../../state/fixtures.ts'
import { NO_LIMITS } from '../../state/owner-fixtures.ts'
import { a, b, c, d, openWithSeries, PATH } from './with-series.ts'

const DIRECT = { mode: 'direct', maxDepth: 0 } as const
const VERSION = { metadata: { [MANAGED_BY]: 'publish' } }
const expireAtMs = 4_000_000_000_000
const version = (number: number, cid: string, atMs = number) => ({ number, cid, atMs, by: '' })
const followOf = (options = '', path = PATH) => ({
  id: path,
  keep: 1,
  follow: { path, options, sequences: [], error: '' }
})

async function open(t: TestContext) {
  const server = await openWithSeries(t)
  const { backups, consensus, state } = server
  const call = { signal: t.signal }
  const [id] = [...state.names().keys()] as [string]
  return {
    ...server,
    id,
    pin: (cid: string, more: Partial<Pin> = {}) => consensus.logPin(testPin(0, { cid, ...more })),
    holders: async (cid: string) =>
      (await state.claims(cid))?.claims.map(({ claimant }) => claimant.split(':')[0]).join(),
    saved: async () => (await Array.fromAsync(backups.series(call))).map((json) => JSON.parse(json)),
    /** Restores the series of `blog` with the version `a`, unless `more` says otherwise. */
    restore(more: Partial<Series> = {}, line: object = {}, isPartial = false) {
      const series = {
        id,
        revision: 0,
        keep: 5,
        lastNumber: 1,
        versions: [version(1, a)],
        pending: [],
        retired: [],
        ...more
      }
      return backups.restoreSeries(JSON.stringify({ version: 1, series, pinned: [], ...line }), isPartial, call)
    }
  }
}

it('saves neither pending content nor a series without versions, and lists the versions with ordinary pins', async (t) => {
  const { versions, publish, pin, saved } = await open(t)
  await versions.stage('blog', c, defaultPinOptions)
  assert.deepEqual(await saved(), [])
  for (const cid of [a, b]) await publish(cid, 2)
  await pin(a)
  await versions.stage('blog', d, defaultPinOptions)
  const [{ series, pinned }] = await saved()
  assert.deepEqual([series.revision, series.pending, series.versions.length, pinned], [0, [], 2, [a]])
})

it('ends an ordinary pin only if the restore has made it for a version that now claims the content', async (t) => {
  const { pin, restore, holders } = await open(t)
  for (const cid of [a, b]) await pin(cid, VERSION)
  await pin(c)
  await pin(d, { ...VERSION, ...DIRECT })
  const versions = [a, b, c, d, testPin(1).cid].map((cid, at) => version(5 - at, cid))
  const notes = await restore({ versions }, { pinned: [b] })
  assert.deepEqual(await Promise.all([a, b, c, d].map(holders)), [
    'series',
    'operators,series',
    'operators,series',
    'operators'
  ])
  assert.deepEqual(
    notes.map((note) => note.split(': ')[1]),
    [d]
  )
})

it('adds in a partial restore only the versions whose pins were restored', async (t) => {
  const { pin, restore, holders } = await open(t)
  await pin(a)
  await pin(b, VERSION)
  assert.deepEqual(await restore({ versions: [version(2, b), version(1, a)] }, {}, true), [])
  assert.deepEqual([await holders(a), await holders(b)], ['operators', 'series'])
})

it('renumbers a version whose number is taken, orders by time and number, and never reuses a number', async (t) => {
  const { id, pin, restore, state } = await open(t)
  const numbers = () => [
    state.series().get(id)?.lastNumber,
    ...state
      .series()
      .get(id)!
      .versions.map(({ number }) => number)
  ]
  for (const cid of [a, b, c, d]) await pin(cid)
  await restore({ lastNumber: 7, versions: [version(1, a, 50)] })
  assert.deepEqual(numbers(), [7, 1])
  await restore({ lastNumber: 3, versions: [version(1, b, 10), version(2, c, 50), version(3, a)] })
  assert.deepEqual(numbers(), [8, 2, 1, 8])
})

it('builds the claim from the restored pin, or else from the name or the options of the follow', async (t) => {
  const { id, pin, restore, state } = await open(t)
  const own = { name: 'own', expireAtMs, metadata: { own: '1' } }
  const restored = { ...own, metadata: { ...own.metadata, ...VERSION.metadata } }
  const followed = { name: 'theirs', expireAtMs: undefined, metadata: { x: '1', [MANAGED_BY]: 'follow' } }
  const options = 'name=theirs&meta-x=1'
  const cases: [pin: Partial<Pin>, options: string | undefined, claim: object | undefined][] = [
    [restored, undefined, restored],
    [own, undefined, { name: 'blog', expireAtMs: undefined, ...VERSION }],
    [restored, options, followed],
    [own, `${options}&expire-at=2099-01-01T00:00:00Z`, { ...followed, expireAtMs }],
    [DIRECT, `${options}&mode=direct`, followed],
    [DIRECT, options, undefined]
  ]
  for (const [at, [more, options, expected]] of cases.entries()) {
    const { cid } = testPin(at)
    await pin(cid, more)
    const series = options === undefined ? { id } : followOf(options, `/ipns/site${at}.org`)
    await restore({ ...series, versions: [version(at + 1, cid)] })
    const claim = (await state.claims(cid))?.claims.find(({ claimant }) => claimant.startsWith('series:'))?.pin
    assert.deepEqual(
      claim && { name: claim.name, expireAtMs: claim.expireAtMs, metadata: claim.metadata },
      expected,
      `case ${at}`
    )
  }
})

it("restores an owner's versions only from its own pins, and only for its own name", async (t) => {
  const server = await open(t)
  const { id, pin, names, restore, state, holders, saved } = server
  const owners = new OwnerLog(server)
  await owners.create('ann', NO_LIMITS, 1)
  await names.create('ann/site')
  const key = [...state.names().keys()].find((other) => other !== id)!
  await owners.claim(
    'ann',
    [a, c].map((cid) => ({ pin: testPin(0, { cid, ...VERSION }), bytes: 10 }))
  )
  await pin(b, VERSION)
  const { length } = server.log
  const noteCounts = []
  for (const other of [`ann/${id}`, key, 'missing', id]) noteCounts.push((await restore({ id: other })).length)
  assert.deepEqual([noteCounts, server.log.length], [[1, 1, 0, 0], length])

  const versions = [version(3, c), version(2, b), version(1, a)]
  assert.deepEqual(await restore({ id: `ann/${key}`, versions }, { pinned: [c] }), [])
  assert.deepEqual(await Promise.all([a, b, c].map(holders)), ['owner', 'operators', 'owner,owner'])
  const [{ series, pinned }] = await saved()
  assert.deepEqual([series.versions, pinned, state.owners.all.get('ann')?.bytes], [[versions[0], versions[2]], [c], 20])
  assert.deepEqual(await restore({ ...followOf(), id: `ann${PATH}` }), [])
  assert.equal(state.series().get(`ann${PATH}`)?.versions[0]?.cid, a)
})

it('refuses another format, and numbers of versions beyond the limits', async (t) => {
  const { restore } = await open(t)
  for (const line of [{ version: 2 }, { pinned: 'all' }])
    await assert.rejects(restore({}, line), { code: 'bad-request' })
  for (const series of [
    { keep: 0, versions: [] },
    { keep: versionLimits.keep + 1 },
    { ...followOf(), versions: [version(2, b), version(1, a)] }
  ])
    await assert.rejects(restore(series), { code: 'bad-request' })
  for (const keep of [1, versionLimits.keep, versionLimits.all]) assert.deepEqual(await restore({ keep }), [])
})
