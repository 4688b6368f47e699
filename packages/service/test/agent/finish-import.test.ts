import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, it, type TestContext } from 'node:test'
import { peerIdFromString } from '@libp2p/peer-id'
import {
  BadRequestError,
  ConsensusUnavailableError,
  defaultPinOptions,
  newShareId,
  type Pin,
  shareMarks
} from '@quorate/client/api'
import { isEndedShare } from '@quorate/rules'
import { CID } from 'multiformats/cid'
import { finishImport } from '../../src/agent/server/finish-import.ts'
import { pendingImports } from '../../src/agent/server/pending-imports.ts'
import type { Network } from '../../src/cluster/network/network.ts'
import { OwnerLog } from '../../src/features/owners/owner-log.ts'
import { LocalErasures } from '../../src/features/takedown/erase/local-erasures.ts'
import { isStaged, stagePins } from '../../src/state/import/imported-pins.ts'
import { UPLOAD } from '../../src/state/pins/claims.ts'
import { encodePin } from '../../src/state/pins/pin-codec.ts'
import { silent } from '../cluster/consensus/fakes.ts'
import { a, b, c, d, openWithSeries, PATH } from '../features/names/with-series.ts'
import { fileOf, HOUR_MS } from '../pins/single-server.ts'
import { temporaryFolder, testCid, testPin } from '../state/fixtures.ts'

const VERSION_0 = 'QmXXX5KBywVX5WFGCg2VwWHhScNqCVceYcLhSHByDnm5S6'
const OLD = { timestampMs: 1_000_000 }

async function open(t: TestContext) {
  const server = await openWithSeries(t)
  return {
    ...server,
    /** Commits an import that was staged at `atMs`, by default after everything so far. Returns the logged counts. */
    async importPins(pins: readonly Pin[], atMs = Date.now()): Promise<unknown> {
      const folder = join(await temporaryFolder(t), 'import')
      await stagePins(folder, Readable.from([pins]), atMs)
      const info = t.mock.fn()
      await finishImport({ ...server, folder, logger: { ...silent, info } }, t.signal)
      return info.mock.calls.at(-1)?.arguments[0]
    }
  }
}

describe('an import', () => {
  it('keeps the versions of a name and followed content', async (t) => {
    const { publish, versions, follows, record, pins, importPins, pinned } = await open(t)
    for (const cid of [a, b]) await publish(cid, 2)
    record.root = c
    await follows.add(PATH, defaultPinOptions)
    await pins.pin(d, defaultPinOptions)
    await importPins([])
    assert.deepEqual(await pinned(), [a, b, c])
    assert.deepEqual([(await versions.list('blog')).versions.length, follows.all().length], [2, 1])
  })

  it('keeps a pin to which a name of the operators points, by any path and CID version', async (t) => {
    const server = await open(t)
    const { names, pins, importPins, pinned } = server
    await new OwnerLog(server).create('bea', { quotaBytes: 0, maxPins: 0, maxCopies: 0 }, 1)
    await names.create('bea/site')
    for (const cid of [VERSION_0, a]) await pins.pin(cid, defaultPinOptions)
    await names.publish('blog', `/ipfs/${CID.parse(VERSION_0).toV1()}/public`)
    await names.publish('bea/site', `/ipfs/${a}`)
    await importPins([])
    assert.deepEqual(await pinned(), [VERSION_0])
  })

  it('changes the options of a named pin only if it then keeps as much for as long', async (t) => {
    const { names, pins, importPins, list } = await open(t)
    const pin = await pins.pin(a, defaultPinOptions)
    await names.publish('blog', `/ipfs/${a}`)
    const before = await list()
    for (const weaker of [{ mode: 'direct', maxDepth: 0 }, { expireAtMs: 1000 }] as const) {
      await importPins([{ ...pin, ...weaker }])
      assert.deepEqual(await list(), before)
    }
    await importPins([{ ...pin, name: 'imported' }])
    assert.equal((await list())[0]?.name, 'imported')
  })

  it('weakens no pin with a name, neither by its expiry nor by its shards', async (t) => {
    const { names, consensus, importPins, state } = await open(t)
    const expireAtMs = 4_000_000_000_000
    const root = { type: 'meta-pin', reference: testCid(8) } as const
    const cases: [present: Partial<Pin>, imported: Partial<Pin>, name: string][] = [
      [{ expireAtMs }, { expireAtMs: expireAtMs - 1000 }, ''],
      [{ expireAtMs }, { expireAtMs }, 'imported'],
      [{ expireAtMs }, {}, 'imported'],
      [{}, { type: 'shard-pin' }, ''],
      [root, { ...root, reference: testCid(9) }, '']
    ]
    for (const [at, [present]] of cases.entries()) {
      await consensus.logPin(testPin(at, present))
      await names.create(`site${at}`)
      await names.publish(`site${at}`, `/ipfs/${testCid(at)}`)
    }
    await importPins(cases.map(([, imported], at) => testPin(at, { ...imported, name: 'imported' })))
    for (const [at, [, , name]] of cases.entries())
      assert.equal((await state.get(testCid(at)))?.name, name, `case ${at}`)
  })

  it('adds a claim to a version, weakens a pin that nothing needs, and takes no IPNS value for content', async (t) => {
    const { names, pins, publish, importPins, state, claimants } = await open(t)
    const key = peerIdFromString((await names.create('target')).id)
      .toCID()
      .toString()
    await names.create('alias')
    await names.publish('alias', `/ipns/${key}`)
    await publish(a)
    const pin = await pins.pin(b, defaultPinOptions)
    await pins.pin(key, defaultPinOptions)
    const counts = await importPins([testPin(1, { cid: a }), { ...pin, mode: 'direct', maxDepth: 0 }])
    assert.deepEqual([counts, (await state.get(b))?.mode], [{ pinned: 2, unpinned: 1 }, 'direct'])
    assert.ok((await claimants(a)).includes('operators'))
  })

  it('leaves out erased content, but not content that is only denied', async (t) => {
    const server = await open(t)
    const erasures = new LocalErasures({ ...server, connector: undefined as never })
    for (const cid of [1, 2].map(testCid)) await erasures.begin({ cid, path: '', reason: 'notice', by: '' }, [], {})
    await erasures.end(testCid(1), [], { isComplete: true, isRepeat: false, shards: [] }, {})
    assert.deepEqual(await server.importPins([1, 2, 3].map((number) => testPin(number))), { pinned: 2, unpinned: 0 })
    assert.deepEqual(new Set(await server.pinned()), new Set([2, 3].map(testCid)))
  })

  it('keeps the link of a live share, and leaves the link of an ended share off', async (t) => {
    const { pins, state, importPins } = await open(t)
    const metadata = { [shareMarks.path]: '/file', [shareMarks.key]: 'key' }
    const [live, ended] = [a, b].map((cid) => newShareId(cid, 0, hash('sha256', 'key', 'buffer'))) as [string, string]
    for (const cid of [live, ended]) await pins.pin(cid, { ...defaultPinOptions, metadata })
    const exported = await Array.fromAsync([live, ended], async (cid) => ({ ...(await state.get(cid))!, name: 'file' }))
    await pins.unpin(ended)
    await importPins(exported)
    const listed = await Array.fromAsync([live, ended], async (cid) => (await pins.listed(cid))!)
    assert.deepEqual(
      listed.map((pin) => [pin.name, isEndedShare(pin)]),
      [
        ['file', false],
        ['file', true]
      ]
    )
  })

  it('repeats a command while the cluster is unavailable, and spares a pin that has got a name meanwhile', async (t) => {
    const { consensus, names, pins, importPins, pinned } = await open(t)
    for (const cid of [a, b]) await pins.pin(cid, defaultPinOptions)
    t.mock.method(consensus, 'logImport').mock.mockImplementationOnce(async () => {
      await names.publish('blog', `/ipfs/${a}`)
      throw new ConsensusUnavailableError('no leader')
    })
    assert.deepEqual([await importPins([]), await pinned()], [{ pinned: 0, unpinned: 1 }, [a]])
  })

  it('does nothing unless it is staged, and stays staged after an abort or a permanent error', async (t) => {
    const server = await open(t)
    const init = { ...server, folder: join(await temporaryFolder(t), 'import'), logger: silent }
    await server.pins.pin(a, defaultPinOptions)
    await finishImport(init, t.signal)
    await stagePins(init.folder, Readable.from([]), Date.now())
    await assert.rejects(finishImport(init, AbortSignal.abort()), { name: 'AbortError' })
    for (const error of [new BadRequestError('invalid'), Object.assign(new Error('other'), { retryable: true })]) {
      t.mock.method(server.consensus, 'logImport', () => Promise.reject(error), { times: 1 })
      await assert.rejects(finishImport(init, t.signal), error)
    }
    assert.deepEqual([await isStaged(init.folder), await server.pinned()], [true, [a]])
  })

  it('keeps the shards of named content, also if an earlier import has brought them', async (t) => {
    const source = await open(t)
    const root = await source.addSharded(fileOf(10))
    const { names, importPins, pinned, sweep } = await open(t)
    await importPins(await source.list())
    await names.publish('blog', `/ipfs/${root}`)
    await importPins([])
    await sweep(2 * HOUR_MS)
    assert.deepEqual(await pinned(), await source.pinned())
  })

  it('keeps the parts of an unfinished upload', async (t) => {
    const { pins, importPins, pinned } = await open(t)
    await pins.pinMany([{ cid: a, options: defaultPinOptions }], { claimant: UPLOAD })
    await importPins([])
    assert.deepEqual(await pinned(), [a])
  })

  for (const isPending of [true, false])
    it(`${isPending ? 'keeps' : 'is the only reason to renew'} the pins that are asked for again`, async (t) => {
      const { world, consensus, pins, backups, importPins, list } = await open(t)
      const all = [1, 2, 3, 4, 5].map((number) => testPin(number, OLD))
      await consensus.logPins(all.slice(0, 4).map(encodePin))
      world.mayImport = isPending
      await pins.pinMany([
        { cid: testCid(1), options: defaultPinOptions, stated: [] },
        { cid: testCid(2), options: defaultPinOptions, stated: ['name'] }
      ])
      await backups.pins([testCid(3)], { signal: t.signal })
      await backups.restorePins([all[4]!], { signal: t.signal })
      if (isPending) await importPins([], Date.now() - 2000)
      const found = (await list()).map((pin) => (isPending ? { ...pin, ...OLD } : pin))
      assert.deepEqual(new Set(found), new Set(isPending ? all.toSpliced(3, 1) : all))
    })

  it('may be pending unless every server says that it has none', async (t) => {
    const folder = await temporaryFolder(t)
    const mayImport = (answering: string[], call: () => Promise<boolean>, own = join(folder, 'none')) => {
      const rpc = { handle: () => {}, call } as unknown as Network['rpc']
      return pendingImports({ id: 'a', rpc, answering: () => new Set(answering) }, { peers: () => ['a', 'b'] }, own)({})
    }
    const [no, yes, fails] = [async () => false, async () => true, () => Promise.reject(new Error('timeout'))]
    const asked = [mayImport(['b'], yes), mayImport(['b'], fails), mayImport([], no), mayImport(['b'], no, folder)]
    assert.deepEqual(await Promise.all([mayImport(['b'], no), ...asked]), [false, true, true, true, true])
  })
})
