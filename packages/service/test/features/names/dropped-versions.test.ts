/** What becomes of the versions that newer ones displace, on the real state. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { defaultPinOptions, type NameVersions, publishVersionQuery, versionLimits } from '@quorate/client/api'
import { ownedId } from '../../../src/features/names/own/labels.ts'
import { saveSeries } from '../../../src/features/names/versions/saved-series.ts'
import { emptySeries, SeriesWriter } from '../../../src/features/names/versions/series-writer.ts'
import { droppedBy, withVersion } from '../../../src/features/names/versions/version-list.ts'
import { OwnerLog } from '../../../src/features/owners/owner-log.ts'
import { OldEntries } from '../../../src/pins/trash/old-entries.ts'
import { silent, until } from '../../cluster/consensus/fakes.ts'
import { HOUR_MS, openState } from '../../pins/single-server.ts'
import { testCid } from '../../state/fixtures.ts'
import { NO_LIMITS } from '../../state/owner-fixtures.ts'
import { a, b, c, d, openWithSeries } from './with-series.ts'

const DAY_MS = 24 * HOUR_MS
const only = (cid: string) => ({ cids: [cid] })
const numbers = ({ versions, dropped }: NameVersions) =>
  [versions, dropped].map((list) => list.map(({ number }) => number).join())

async function open(t: TestContext) {
  const server = await openWithSeries(t)
  const { versions } = server
  const clock = { nowMs: Date.now() }
  t.mock.method(Date, 'now', () => clock.nowMs)
  return {
    ...server,
    clock,
    listed: async () => numbers(await versions.list('blog')),
    async rollBack(cid: string) {
      await versions.stage('blog', cid, defaultPinOptions, { isRestore: true })
      return await versions.switchTo('blog', { cid, keep: 0, isRollback: true })
    }
  }
}

it('retains a dropped version firmly for keep_removed, and softly until 30 days have passed', async (t) => {
  const { state, consensus, trash, publish, listed, clock } = await open(t)
  const beganMs = clock.nowMs
  const untilMs = beganMs + 30 * DAY_MS
  await publish(a)
  const { dropped } = await publish(b)
  assert.deepEqual(dropped, [{ number: 1, cid: a, publishedAtMs: beganMs, by: 'test', keptUntilMs: untilMs }])
  assert.deepEqual((await trash.lookUp(a)).kept, { untilMs: beganMs + 72 * HOUR_MS, mode: 'recursive' })
  async function after(days: number) {
    clock.nowMs = beganMs + days * DAY_MS
    const commonTime = async () => clock.nowMs
    const worker = new OldEntries({ state, consensus, isLeader: () => true, commonTime, logger: silent }, 1)
    worker.start()
    await until(() => worker.status().detail.endsWith('purged'))
    await worker.stop()
    return [(await trash.lookUp(a)).kept, (await state.withEntry(a)).entry !== undefined, await listed()]
  }
  assert.deepEqual(await after(29), [{ untilMs, mode: 'recursive', isSoft: true }, true, ['2', '1']])
  assert.deepEqual(await after(31), [undefined, false, ['2', '']])
})

it('rolls back to a dropped version, with its number and its options', async (t) => {
  const { state, versions, publish, rollBack, cluster, claimants } = await open(t)
  const options = { ...defaultPinOptions, replicationFactorMin: 2, replicationFactorMax: 2, metadata: { commit: 'f' } }
  await versions.stage('blog', a, options)
  await versions.switchTo('blog', { cid: a, keep: 1, isRollback: false })
  await publish(b)
  cluster.content = 'collected'
  await assert.rejects(rollBack(a), /cannot restore version 1 of blog, because no peer has all of/)
  cluster.content = 'present'
  const list = await rollBack(a)
  assert.deepEqual([numbers(list), list.versions[1]?.isCurrent, list.pending], [['2,1', ''], true, []])
  const pin = await state.get(a)
  assert.deepEqual([pin?.replicationFactorMin, pin?.metadata.commit, await claimants(a)], [2, 'f', ['version blog']])
  assert.deepEqual(numbers(await publish(c)), ['3', '2,1'])
})

it('keeps the number of a protected version, until it is no longer protected', async (t) => {
  const { pins, publish } = await open(t)
  await publish(a)
  await pins.protect(a, true)
  await publish(b)
  assert.deepEqual(numbers(await publish(c)), ['3,1', '2'])
  await pins.protect(a, false)
  assert.deepEqual(numbers(await publish(d)), ['4', '3,2,1'])
})

it("keeps an owner's protected version only if nobody else has the content", async (t) => {
  const server = await open(t)
  const { state, pins } = server
  const owners = new OwnerLog(server)
  await owners.create('ann', NO_LIMITS, 1)
  for (const cid of [a, b]) {
    await owners.claim('ann', [{ pin: { ...(await pins.plan(defaultPinOptions)), cid }, bytes: 10 }])
    await pins.protect(cid, true)
  }
  await pins.pin(b, defaultPinOptions)
  const versions = [b, a].map((cid, at) => ({ number: 2 - at, cid, atMs: 0, by: '' }))
  const series = { ...emptySeries(ownedId({ id: 'key', label: 'ann/blog' }), 1), versions }
  assert.deepEqual(await droppedBy(state, series, { cid: c, keep: 1 }), [versions[0]])
})

it("charges no quota for an owner's dropped version, even during keep_removed", async (t) => {
  const server = await open(t)
  const { state, pins } = server
  await new OwnerLog(server).create('ann', NO_LIMITS, 1)
  const [writer, id] = [new SeriesWriter(server), ownedId({ id: 'key', label: 'ann/blog' })]
  for (const cid of [a, b])
    await writer.change(async () => {
      const series = state.series().get(id) ?? emptySeries(id, 1)
      const pin = { ...(await pins.plan(defaultPinOptions)), cid }
      return { series: await withVersion(state, series, { cid, keep: 1 }, { by: '', remembers: true }), pin, bytes: 10 }
    }, {})
  assert.deepEqual(
    [state.owners.all.get('ann')?.bytes, (await state.owners.content('ann', a))?.removed?.pin.cid],
    [10, a]
  )
})

it('lists a restored version again, also in a backup and after 30 days', async (t) => {
  const server = await open(t)
  const { state, log, pins, trash, publish, listed, clock } = server
  for (const cid of [a, b]) await publish(cid)
  await pins.unpin(b)
  assert.deepEqual(await listed(), ['', '1'])
  for (const cid of [a, b]) await Array.fromAsync(trash.restore(only(cid)))
  clock.nowMs += 40 * DAY_MS
  assert.deepEqual(numbers(await publish(c)), ['3,2,1', ''])
  const [line] = await Array.fromAsync(saveSeries(server as unknown as Parameters<typeof saveSeries>[0]))
  const { series, pinned } = JSON.parse(line!)
  assert.deepEqual([series.versions.length, series.former, pinned.sort()], [3, undefined, [a, b]])
  const copy = await openState(t)
  await copy.apply(log, log.length)
  assert.deepEqual([copy.digest(), copy.series()], [state.digest(), state.series()])
})

it('drops a version whose content was pinned before it was published', async (t) => {
  const { pins, publish, clock } = await open(t)
  await pins.pin(a, defaultPinOptions)
  await publish(a)
  await publish(b, 2)
  clock.nowMs += 2000
  await pins.pin(b, defaultPinOptions)
  assert.deepEqual(numbers(await publish(c)), ['3,2', '1'])
})

it('ends the retention with a purge, or with the name', async (t) => {
  const { state, names, versions, trash, publish, listed, clock } = await open(t)
  for (const cid of [a, b, c]) await publish(cid)
  clock.nowMs += 4 * DAY_MS
  await Array.fromAsync(trash.purge(only(a)))
  assert.deepEqual([(await trash.lookUp(a)).kept, await listed()], [undefined, ['3', '2']])
  await names.remove('blog')
  await versions.tidy({})
  assert.deepEqual([(await trash.lookUp(b)).kept, state.series().size], [undefined, 0])
})

it('writes the record of the last release while the cluster lacks the feature level', async (t) => {
  const { state, cluster, pins, publish } = await open(t)
  cluster.hasLevel = false
  for (const cid of [a, b, c]) await publish(cid, 2)
  await pins.unpin(b)
  assert.equal([...state.series().values()][0]!.former, undefined)
})

it('drops nothing with keep=all, and refuses a version for which the list has no room', async (t) => {
  const { keep } = publishVersionQuery.read(new URLSearchParams('keep=all'))
  assert.throws(() => publishVersionQuery.read(new URLSearchParams('keep=101')), /from 1 to 100, or all, not 101/)
  const state = await openState(t)
  const versions = Array.from({ length: versionLimits.all - 1 }, (_, at) => ({
    number: at,
    cid: testCid(at),
    atMs: 0,
    by: ''
  }))
  const how = { by: '', remembers: true }
  const full = await withVersion(state, { ...emptySeries('id', 5), versions }, { cid: a, keep }, how)
  assert.deepEqual([full.versions.length, full.retired], [versionLimits.all, []])
  await assert.rejects(withVersion(state, full, { cid: b, keep: 0 }, how), /keeps all its versions/)
})
