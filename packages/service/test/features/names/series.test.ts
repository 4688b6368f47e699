/** Versions and follows on the real state. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defaultPinOptions, type PinOptions } from '@quorate/client/api'
import type { Command } from '@quorate/raft'
import { emptySeries } from '../../../src/features/names/versions/series-writer.ts'
import { encodeOperation } from '../../../src/state/log/ops.ts'
import { decodeOperation } from '../../../src/state/log/read-op.ts'
import { until } from '../../cluster/consensus/fakes.ts'
import { fileOf, HOUR_MS, openState } from '../../pins/single-server.ts'
import { a, b, c, d, openWithSeries, PATH } from './with-series.ts'

/** Returns a command as a release without claims wrote it. The scope follows the version and the stamp. */
function unscoped({ index, payload }: Command): Command {
  const { scope, stamp } = decodeOperation(payload)
  const unpin = { kind: 'unpin', cid: a } as const
  const bodyBytes = encodeOperation(unpin).length - 1
  const [start, end] = [unpin, { ...unpin, scope }].map((one) => encodeOperation(one, stamp).length - bodyBytes)
  return { index, payload: Uint8Array.of(...payload.subarray(0, start), ...payload.subarray(end)) }
}

describe('the versions of a name', () => {
  it('move the oldest to the trash, with the same digest for any batches and after a snapshot', async (t) => {
    const { state, log, publish, pinned } = await openWithSeries(t)
    for (const cid of [a, b, b]) await publish(cid, 2)
    const { versions } = await publish(c, 0)
    assert.deepEqual(
      versions.map(({ number, cid, isCurrent }) => [number, cid, isCurrent]),
      [
        [3, c, true],
        [2, b, false]
      ]
    )
    assert.deepEqual(await pinned(), [b, c])
    assert.equal((await state.withEntry(a)).entry?.by, 'test')
    const [whole, copy] = [await openState(t), await openState(t)]
    await whole.apply(log, log.length)
    const snapshot = await state.snapshot()
    await copy.restore(snapshot.index, snapshot.chunks(t.signal))
    await snapshot.close()
    for (const other of [whole, copy])
      assert.deepEqual([other.digest(), other.series()], [state.digest(), state.series()])
  })

  it('keep their options when the same content is published again', async (t) => {
    const { state, versions, publish } = await openWithSeries(t)
    const options = { name: 'mine', metadata: { team: 'web' }, replicationFactorMin: 2, replicationFactorMax: 2 }
    await versions.stage('blog', a, { ...defaultPinOptions, ...options })
    await publish(a)
    const pin = await state.get(a)
    assert.deepEqual([pin?.name, pin?.metadata.team, pin?.allocations.length], ['mine', 'web', 2])
  })

  it('leave a pin that a user has made, pinned again, imported or protected', async (t) => {
    const { pins, state, publish, pinned } = await openWithSeries(t)
    await pins.pin(a, { ...defaultPinOptions, name: 'mine' })
    const own = await state.get(a)
    await publish(a)
    assert.deepEqual(await state.get(a), { ...own, timestampMs: (await state.get(a))?.timestampMs })
    await publish(b)
    await pins.pin(b, (await state.get(b))!)
    await publish(c)
    await pins.pinMany([{ cid: c, options: defaultPinOptions, stated: [] }])
    await publish(d)
    await pins.protect(d, true)
    await publish(a)
    assert.deepEqual(await pinned(), [a, b, c, d])
  })

  it('keep a pin until no other name uses it', async (t) => {
    const { names, versions, publish, pinned } = await openWithSeries(t)
    await names.create('docs')
    await names.create('plain')
    await publish(a)
    await publish(a, 1, 'docs')
    await names.publish('plain', `/ipfs/${a}/inside`)
    await publish(b)
    await publish(b, 1, 'docs')
    await versions.tidy({})
    assert.deepEqual(await pinned(), [a, b])
    await names.remove('plain')
    await versions.tidy({})
    assert.deepEqual(await pinned(), [b])
  })

  it('lose their claim permanently if they are unpinned while a name points to them', async (t) => {
    const { names, versions, pins, publish, claimants, log } = await openWithSeries(t)
    await names.create('plain')
    await publish(a)
    await names.publish('plain', `/ipfs/${a}`)
    await publish(b)
    await pins.unpin(a)
    await versions.tidy({})
    const { length } = log
    await versions.tidy({})
    assert.equal(log.length, length)
    await pins.pin(a, defaultPinOptions)
    assert.deepEqual(await claimants(a), ['operators'])
  })

  it('agree with the name after concurrent publications', async (t) => {
    const { state, versions: store, publish, pinned } = await openWithSeries(t)
    await Promise.all([a, b, c, d].map((cid) => publish(cid)))
    const { versions, pending } = await store.list('blog')
    assert.deepEqual([versions.map(({ number }) => number), pending], [[4], []])
    assert.deepEqual(await pinned(), [versions[0]!.cid])
    assert.equal([...state.names().values()][0]!.published?.value, `/ipfs/${versions[0]!.cid}`)
  })

  it('do not switch to content whose pin is removed', async (t) => {
    const { pins, versions } = await openWithSeries(t)
    await versions.stage('blog', a, defaultPinOptions)
    await pins.unpin(a)
    await assert.rejects(versions.switchTo('blog', { cid: a, keep: 0, isRollback: false }), /removed from its versions/)
  })

  it('stay pinned after the name is removed, unlike content that was never published', async (t) => {
    const { state, names, versions, publish, pinned } = await openWithSeries(t)
    await publish(a)
    await versions.stage('blog', b, defaultPinOptions)
    const nowMs = Date.now()
    t.mock.method(Date, 'now', () => nowMs + 25 * 3_600_000)
    await versions.stage('blog', c, defaultPinOptions)
    await versions.stage('blog', a, defaultPinOptions)
    await versions.tidy({})
    assert.deepEqual(await pinned(), [a, c])
    await names.remove('blog')
    await versions.tidy({})
    assert.deepEqual([await pinned(), state.series().size], [[a], 0])
  })

  it('are refused as malformed with an invalid CID', () => {
    const series = { ...emptySeries('id', 1), retired: ['no CID'] }
    assert.equal(decodeOperation(encodeOperation({ kind: 'series-write', series })).kind, 'error')
  })
})

describe('a follow', () => {
  it('keeps its pin until the successor is promoted, and refuses an older record', async (t) => {
    const { follows, moveTo, pinned } = await openWithSeries(t)
    await follows.add(PATH, defaultPinOptions)
    await moveTo(b, 5n)
    await moveTo(c, 7n)
    await follows.promote(PATH, b, {})
    await assert.rejects(moveTo(d, 6n), /sequence number 6, and 7 was seen/)
    assert.deepEqual(await pinned(), [a, c])
    await follows.promote(PATH, c, {})
    assert.deepEqual(await pinned(), [c])
  })

  it('keeps the options that a second request does not state', async (t) => {
    const { state, follows, moveTo } = await openWithSeries(t)
    await follows.add(PATH, { ...defaultPinOptions, name: 'docs', metadata: { team: 'web' } })
    await follows.add(PATH, { ...defaultPinOptions, name: 'new' }, { stated: ['name'] })
    await moveTo(b, 5n)
    const pin = await state.get(b)
    assert.deepEqual([pin?.name, pin?.metadata.team], ['new', 'web'])
  })

  it('ends with its pin, and gives up the successor', async (t) => {
    const { state, pins, follows, versions, moveTo, pinned } = await openWithSeries(t)
    await follows.add('/ipns/Example.org', defaultPinOptions)
    await moveTo(b, 2n)
    await pins.unpin(a)
    await follows.promote(PATH, b, {})
    await versions.tidy({})
    assert.deepEqual([await follows.list(), await pinned(), state.series().size], [[], [], 0])
  })
})

describe('a version and a pin of the operators', () => {
  const weaker = [{ expireAtMs: Date.now() + HOUR_MS }, { mode: 'direct' }] satisfies Partial<PinOptions>[]

  it('keep the content for as long as one of them needs it', async (t) => {
    const { pins, state, publish, sweep, claimants } = await openWithSeries(t)
    await pins.pin(a, { ...defaultPinOptions, ...weaker[0] })
    await pins.pin(b, { ...defaultPinOptions, ...weaker[1] })
    for (const cid of [a, b]) await publish(cid, 2)
    await sweep(2 * HOUR_MS)
    assert.deepEqual([await claimants(a), await claimants(b)], [['version blog'], ['operators', 'version blog']])
    assert.deepEqual([(await state.get(b))?.mode, (await pins.claims(b)).names], ['recursive', ['blog']])
    await publish(c, 1)
    assert.deepEqual([await state.get(a), (await state.get(b))?.mode], [undefined, 'direct'])
  })

  it('do not end together when the pin gets an expiry', async (t) => {
    const { pins, publish, follows, sweep, claimants } = await openWithSeries(t)
    await publish(a)
    await follows.add(PATH, defaultPinOptions)
    await pins.pin(a, { ...defaultPinOptions, ...weaker[0] })
    await sweep(2 * HOUR_MS)
    assert.deepEqual((await claimants(a)).sort(), [`follow ${PATH}`, 'version blog'])
  })

  it('that were stored without claims are told apart', async (t) => {
    const { state, pins, publish, pinned } = await openWithSeries(t)
    const apply = state.apply.bind(state)
    const withoutClaims = t.mock.method(state, 'apply', (commands: readonly Command[], index: number) =>
      apply(commands.map(unscoped), index)
    )
    await pins.pin(b, defaultPinOptions)
    for (const cid of [a, b, c]) await publish(cid, 3)
    withoutClaims.mock.restore()
    await pins.pin(c, defaultPinOptions)
    await publish(d)
    assert.deepEqual(await pinned(), [b, c, d])
  })

  it('give sharded content the copies that a version names, and by default those that it has', async (t) => {
    const { addSharded, pins, versions, list, sweep, publish } = await openWithSeries(t)
    const copies = (count: number) => ({ replicationFactorMin: count, replicationFactorMax: count })
    const ofShards = async () =>
      (await list()).flatMap((pin) => (pin.type === 'shard-pin' ? pin.replicationFactorMin : []))
    const root = await addSharded(fileOf(6), copies(2))
    await publish(root)
    const stated = ['replicationFactorMin', 'replicationFactorMax'] as const
    await pins.pin(root, { ...defaultPinOptions, ...copies(1) }, { stated })
    assert.deepEqual(await ofShards(), [2, 2])
    await versions.stage('blog', root, { ...defaultPinOptions, ...copies(3) })
    assert.deepEqual(await ofShards(), [3, 3])
    await publish(root)
    await publish(a)
    await sweep(0)
    assert.deepEqual(await ofShards(), [1, 1])
  })

  it('both stay if the pin is protected', async (t) => {
    const { pins, state, publish, claimants } = await openWithSeries(t)
    await pins.pin(a, { ...defaultPinOptions, mode: 'direct' })
    await publish(a)
    await pins.protect(a, true)
    await publish(b)
    assert.deepEqual([(await state.get(a))?.mode, await claimants(a)], ['recursive', ['operators', 'version blog']])
  })
})

describe('a follow that is ended', () => {
  it('leaves its pin to the operators, so that a later follow does not remove it', async (t) => {
    const { follows, moveTo, pinned } = await openWithSeries(t)
    await follows.add(PATH, defaultPinOptions)
    await follows.end(PATH)
    await follows.add(PATH, defaultPinOptions)
    await moveTo(b, 2n)
    await follows.promote(PATH, b, {})
    assert.deepEqual(await pinned(), [a, b])
  })
})

it('names the newest version as the successor of an unpinned one, so that a mirror can wait for it', async (t) => {
  const { publish, changes } = await openWithSeries(t)
  const unpinned: unknown[] = []
  changes.follow((change) => void (change.type === 'unpin' && unpinned.push([change.cid, change.successor])))
  for (const cid of [a, b]) await publish(cid)
  await until(() => unpinned.length > 0)
  assert.deepEqual(unpinned, [[a, b]])
})

it('answers a repeated pin of the operators with the copies that a version demands', async (t) => {
  const { pins, versions } = await openWithSeries(t)
  await versions.stage('blog', a, { ...defaultPinOptions, replicationFactorMin: 3, replicationFactorMax: 3 })
  for (const _time of [1, 2]) assert.equal((await pins.pin(a, defaultPinOptions)).replicationFactorMin, 3)
})
