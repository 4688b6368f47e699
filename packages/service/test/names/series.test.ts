/** Versions and follows on the real state, without consensus. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { defaultPinOptions, type PinOptions } from '@quorate/client/api'
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'
import { LocalFollows } from '../../src/names/follow/local-follows.ts'
import { LocalNames } from '../../src/names/own/local-names.ts'
import { LocalVersions } from '../../src/names/versions/local-versions.ts'
import { emptySeries, SeriesWriter } from '../../src/names/versions/series-writer.ts'
import { LocalPins } from '../../src/pins/requests/local-pins.ts'
import { decodeOperation, encodeOperation, type Operation } from '../../src/state/ops.ts'
import { openPinsetState } from '../../src/state/pinset-state.ts'

const [a, b, c, d] = [1, 2, 3, 4].map((byte) =>
  CID.createV1(0x55, identity.digest(Uint8Array.of(byte))).toString()
) as [string, string, string, string]
const PATH = '/ipns/example.org'

async function openState(t: TestContext) {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-series-'))
  const state = await openPinsetState({ folder })
  t.after(async () => {
    await state.close()
    await rm(folder, { recursive: true })
  })
  return state
}

async function open(t: TestContext) {
  const state = await openState(t)
  const log: { index: number; payload: Uint8Array }[] = []
  const commit = async (operation: Operation) => {
    const index = log.length + 1
    log.push({ index, payload: encodeOperation(operation) })
    return { index, result: (await state.apply(log.slice(-1), index))[0]! }
  }
  const nothing = async (): Promise<void> => {}
  const pins = new LocalPins(
    {
      state,
      allocate: () => [],
      changes: { follow: () => () => {} },
      consensus: {
        logPin: async (pin) => void (await commit({ kind: 'pin', pin })),
        logPins: async (records) => void (await commit({ kind: 'batch', pins: records, unpins: [] })),
        logUnpin: () => assert.fail(),
        logProtection: async (cid, is) => void (await commit({ kind: 'protect', cid, protected: is })),
        readBarrier: nothing
      }
    },
    { replication: { replicationFactorMin: -1, replicationFactorMax: -1 }, readTimeoutMs: 1000 }
  )
  const names = new LocalNames({
    state,
    consensus: { commit },
    isSupported: () => true,
    catchUp: nothing,
    refresh: nothing,
    routing: undefined,
    announcements: async () => new Map()
  })
  const removal = { removedAtMs: 1, keptUntilMs: undefined, by: 'test' }
  const writer = new SeriesWriter({
    state,
    pins,
    consensus: {
      logSeries: async (write) => (await commit({ ...write, removal })).result,
      withLeader: (_what, _options, action) => action('', t.signal),
      readBarrier: nothing
    }
  })
  const versions = new LocalVersions(writer, names)
  const record = { root: a, sequence: 1n }
  const resolve = async () => ({
    root: record.root,
    segments: [],
    ttlMs: 0,
    sequences: new Map([['key', record.sequence]])
  })
  const follows = new LocalFollows({ writer, names: { resolve }, connector: { resolve: () => assert.fail() } })
  await names.create('blog')
  return {
    state,
    log,
    commit,
    pins,
    names,
    versions,
    follows,
    record,
    pinned: async () => (await Array.fromAsync(state.list())).map(({ cid }) => cid),
    async publish(cid: string, keep = 1, name = 'blog') {
      await versions.stage(name, cid, defaultPinOptions)
      return await versions.switchTo(name, { cid, keep, isRollback: false })
    },
    async moveTo(root: string, sequence: bigint) {
      Object.assign(record, { root, sequence })
      await follows.update(follows.get(PATH)!, {})
    }
  }
}

describe('the versions of a name', () => {
  it('move the oldest to the trash, with the same digest for any batches and after a snapshot', async (t) => {
    const { state, log, publish, pinned } = await open(t)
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

  it('leave a pin that a user has made, pinned again, imported or protected', async (t) => {
    const { pins, state, publish, pinned } = await open(t)
    await pins.pin(a, { ...defaultPinOptions, name: 'mine' })
    const own = await state.get(a)
    await publish(a)
    assert.deepEqual(await state.get(a), own)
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
    const { names, versions, publish, pinned } = await open(t)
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

  it('agree with the name after concurrent publications', async (t) => {
    const { state, versions: store, publish, pinned } = await open(t)
    await Promise.all([a, b, c, d].map((cid) => publish(cid)))
    const { versions, pending } = await store.list('blog')
    assert.deepEqual([versions.map(({ number }) => number), pending], [[4], []])
    assert.deepEqual(await pinned(), [versions[0]!.cid])
    assert.equal([...state.names().values()][0]!.published?.value, `/ipfs/${versions[0]!.cid}`)
  })

  it('do not switch to content whose pin is removed, expires or is direct', async (t) => {
    const { commit, pins, versions, publish } = await open(t)
    await versions.stage('blog', a, defaultPinOptions)
    await commit({ kind: 'unpin', cid: a })
    await assert.rejects(versions.switchTo('blog', { cid: a, keep: 0, isRollback: false }), /removed from its versions/)
    for (const options of [
      { expireAtMs: Date.now() + 3_600_000 },
      { mode: 'direct' }
    ] satisfies Partial<PinOptions>[]) {
      await pins.pin(b, { ...defaultPinOptions, ...options })
      await assert.rejects(publish(b), /Pin it again first/)
      await commit({ kind: 'unpin', cid: b })
    }
  })

  it('stay pinned after the name is removed, unlike content that was never published', async (t) => {
    const { state, names, versions, publish, pinned } = await open(t)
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
    const { follows, moveTo, pinned } = await open(t)
    await follows.add(PATH, defaultPinOptions)
    await moveTo(b, 5n)
    await moveTo(c, 7n)
    await follows.promote(PATH, b, {})
    await assert.rejects(moveTo(d, 6n), /sequence number 6, and 7 was seen/)
    assert.deepEqual(await pinned(), [a, c])
    await follows.promote(PATH, c, {})
    assert.deepEqual(await pinned(), [c])
  })

  it('ends with its pin, and gives up the successor', async (t) => {
    const { state, commit, follows, versions, moveTo, pinned } = await open(t)
    await follows.add('/ipns/Example.org', defaultPinOptions)
    await moveTo(b, 2n)
    await commit({ kind: 'unpin', cid: a })
    await follows.promote(PATH, b, {})
    await versions.tidy({})
    assert.deepEqual([await follows.list(), await pinned(), state.series().size], [[], [], 0])
  })
})
