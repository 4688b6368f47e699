import assert from 'node:assert/strict'
import { cp, rm } from 'node:fs/promises'
import { describe, it, type TestContext } from 'node:test'
import { encode } from '@ipld/dag-pb'
import type { Pin } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import { parseCid } from '@quorate/ipfs/dag'
import type { KeptLookUp } from '@quorate/ports'
import { reasonToKeep } from '../../../src/pins/placement/copies-confirmed.ts'
import { LastVersions } from '../../../src/pins/tracker/last-versions.ts'
import { queuedOperation } from '../../../src/pins/tracker/operation.ts'
import { idOf, type LastVersion, OperationStore } from '../../../src/pins/tracker/operation-store.ts'
import { type OwnCopiesComponents, ownCopies } from '../../../src/pins/tracker/own-copies.ts'
import { LocalPinTracker } from '../../../src/pins/tracker/tracker.ts'
import { LINEAGE } from '../../../src/state/pins/marks.ts'
import { EMPTY_ROOT } from '../../../src/state/trees/stored-tree.ts'
import { temporaryFolder, testCid, testPin } from '../../state/fixtures.ts'
import { FakeClock, FakeIpfs, FakeLogger, FakePinset, plainCluster } from './fakes.ts'

const SELF = 'self'
const MINUTE = 60_000
const config = {
  concurrentPins: 10,
  priorityPinMaxAgeMs: MINUTE,
  priorityPinMaxRetries: 5,
  pinTimeoutMs: 0,
  unpinTimeoutMs: 0,
  recoverIntervalMs: 12 * MINUTE
}

/** A holder of one tree. Version N has the root `testCid(N)`, and every root is a single block of 100 bytes. */
class Holder {
  readonly ipfs = Object.assign(new FakeIpfs(), {
    getBlock: async (cid: string) =>
      this.ipfs.pins.has(cid)
        ? Uint8Array.of(10, 98, ...new Uint8Array(98))
        : Promise.reject(new IpfsRequestError(cid, 'not-found')),
    repoStat: async () => ({ repoSizeBytes: 990, storageMaxBytes: 1000 })
  })
  readonly pinset = new FakePinset()
  readonly clock = new FakeClock()
  current: Pin | undefined
  currentBytes = 100
  isVerified = false
  folder = ''
  tracker!: LocalPinTracker

  static async start(t: TestContext, isFetched = true): Promise<Holder> {
    const holder = new Holder()
    t.after(() => holder.tracker.stop())
    holder.folder = `${await temporaryFolder(t)}/tracker`
    holder.clock.settle = () => holder.tracker.settled()
    await holder.start()
    await holder.write(1, { isFetched })
    return holder
  }

  async start(): Promise<void> {
    const { ipfs: connector, pinset, clock, folder } = this
    const lookUp: KeptLookUp = async (cid) => ({
      pin: pinset.pins.get(cid),
      kept: undefined,
      latest: this.current,
      versionAtMs: cid === this.current?.cid ? this.current.timestampMs : 0
    })
    const rules = {
      id: SELF,
      holdsPins: true,
      lookUp,
      caughtUp: async () => undefined,
      statusAt: async () => ({ status: 'pinned' }) as const,
      checkAt: async () => ({ state: 'fetching', detail: '' }) as const,
      sizeOf: async () => this.currentBytes,
      unchecked: async () => (this.isVerified ? undefined : 'not verified')
    }
    this.tracker = new LocalPinTracker(
      {
        ...plainCluster(pinset),
        ...{ peerId: SELF, peername: () => SELF, connector, pinset, clock, folder, lookUp, logger: new FakeLogger() },
        reasonToKeep: (cid, signal, _waitedMs, removed) =>
          reasonToKeep({ ...rules, versions: this.tracker.versions }, cid, signal, removed)
      },
      config
    )
    await this.tracker.start()
    await this.tracker.settled()
  }

  async change(type: 'pin' | 'unpin', pin: Pin): Promise<void> {
    if (type === 'pin') this.pinset.pins.set(pin.cid, pin)
    else this.pinset.pins.delete(pin.cid)
    this.tracker.onChange({ type, cid: pin.cid, pin })
    await this.tracker.settled()
  }

  /** Switches the tree to a version. A stopped holder misses the change, as after a snapshot. */
  async write(number: number, { isFetched = true, allocations = [SELF, 'other'] } = {}): Promise<void> {
    const old = this.current
    this.current = testPin(number, {
      name: 'files',
      allocations,
      timestampMs: 1000 * number,
      metadata: { [LINEAGE]: 'files' }
    })
    if (!isFetched) this.ipfs.hangs.add(this.current.cid)
    await this.change('pin', this.current)
    if (old !== undefined) await this.change('unpin', old)
  }

  /** Returns what a drain is told that accepts every version. Undefined means that the copy is complete. */
  async answer(): Promise<string | undefined> {
    const { tracker, ipfs: connector, pinset, current: latest } = this
    const parts = {
      peerId: SELF,
      tracker,
      versions: tracker.versions,
      connector,
      pinset,
      lookUp: async () => ({ latest })
    }
    const request = {
      cid: latest!.cid,
      mode: 'recursive',
      reason: 'peek',
      withinMs: 0,
      tree: { lineage: 'files', fromMs: 0 }
    } as const
    return (
      await ownCopies({ ...plainCluster(pinset), ...parts } as unknown as OwnCopiesComponents).unsettled(request, {})
    )?.state
  }

  async stored(): Promise<string[]> {
    await this.clock.advance(MINUTE)
    await this.tracker.settled()
    return [...this.ipfs.pins.keys()]
  }
}

describe('a holder of a tree', () => {
  it('keeps one older version until it has a newer one, and then drops it at once', async (t) => {
    const holder = await Holder.start(t)
    await holder.write(2)
    for (const number of [3, 4]) await holder.write(number, { isFetched: false })
    assert.deepEqual(await holder.stored(), [testCid(2)])
    holder.ipfs.pending(testCid(4))!.resolve()
    await holder.tracker.settled()
    assert.deepEqual([...holder.ipfs.pins.keys()], [testCid(4)])
  })

  it('offers the root inside its outer root, if the pin of that root lags behind', async (t) => {
    const holder = await Holder.start(t)
    const Links = ['files', 'removed'].map((Name, at) => ({ Name, Hash: parseCid(testCid(2 + at)) }))
    Object.assign(holder.ipfs, { getBlock: async () => encode({ Links }) })
    holder.current = testPin(4, { allocations: [SELF], timestampMs: 2000, metadata: { [LINEAGE]: 'outer' } })
    await holder.change('pin', holder.current)
    assert.deepEqual(await Array.fromAsync(holder.tracker.versions.complete({})), [
      { lineage: 'files', cid: testCid(1), timestampMs: 1000 },
      { lineage: 'outer', cid: testCid(4), timestampMs: 2000 },
      { lineage: 'files', cid: testCid(2), timestampMs: 2000 }
    ])
  })

  for (const isUpgraded of [false, true])
    it(`keeps it after missing the change${isUpgraded ? ', also if an earlier release had pinned it' : ''}`, async (t) => {
      const holder = await Holder.start(t)
      await holder.tracker.stop()
      if (isUpgraded) {
        await rm(holder.folder, { recursive: true })
        await holder.start()
        await holder.tracker.stop()
      }
      await holder.write(2, { isFetched: false })
      for (const _restart of [1, 2]) {
        await holder.tracker.stop()
        await holder.start()
        assert.deepEqual(await holder.stored(), [testCid(1)])
      }
      assert.deepEqual(holder.tracker.versions.list(), [{ lineage: 'files', cid: testCid(1), timestampMs: 1000 }])
    })

  it('keeps it if a power failure has taken its record back to an earlier version', async (t) => {
    const holder = await Holder.start(t)
    await holder.tracker.stop()
    await cp(holder.folder, `${holder.folder}.old`, { recursive: true })
    await holder.start()
    await holder.write(2)
    await holder.tracker.stop()
    holder.folder += '.old'
    const second = holder.current!
    await holder.write(3, { isFetched: false })
    await holder.start()
    await holder.change('unpin', second)
    assert.deepEqual(await holder.stored(), [testCid(2)])
  })

  it('keeps it although a caller has given another pin the mark of the tree', async (t) => {
    const holder = await Holder.start(t)
    await holder.write(2, { isFetched: false })
    const marked = testPin(9, { allocations: [SELF], timestampMs: 9000, metadata: { [LINEAGE]: 'files' } })
    await holder.change('pin', marked)
    await holder.change('unpin', marked)
    assert.deepEqual(await holder.stored(), [testCid(1)])
  })

  it('keeps it whole if somebody pins only its root block', async (t) => {
    const holder = await Holder.start(t)
    holder.ipfs.embed()
    await holder.write(2, { isFetched: false })
    await holder.change('pin', testPin(1, { allocations: [SELF], mode: 'direct', maxDepth: 0 }))
    await holder.stored()
    assert.equal(holder.ipfs.pins.get(testCid(1)), 'recursive')
  })

  it('drops it for lack of room only if the current version then fits, and is verified elsewhere', async (t) => {
    const holder = await Holder.start(t)
    await holder.write(2, { isFetched: false })
    holder.isVerified = true
    assert.deepEqual(await holder.stored(), [testCid(1)])
    holder.currentBytes = 111
    holder.ipfs.pending(testCid(2))!.reject(new IpfsRequestError('full', 'no-space'))
    assert.deepEqual(await holder.stored(), [testCid(1)])
    holder.currentBytes = 110
    holder.isVerified = false
    assert.deepEqual(await holder.stored(), [testCid(1)])
    holder.isVerified = true
    assert.deepEqual(await holder.stored(), [])
  })

  for (const isNew of [false, true])
    for (const isCancelled of [false, true])
      it(`tells a drain that ${isCancelled ? 'the fetch of a replaced' : 'a'} version has failed, ${isNew ? 'without' : 'despite'} a complete one`, async (t) => {
        const holder = await Holder.start(t, !isNew)
        await holder.write(2, { isFetched: false })
        assert.equal(await holder.answer(), isNew ? 'fetching' : undefined)
        const call = holder.ipfs.pending(testCid(2))!
        if (isCancelled) call.options.onProgress!({ blocks: 0, bytes: 0, earlierFailure: 'full' })
        else call.reject(new IpfsRequestError('full', 'no-space'))
        await holder.tracker.settled()
        assert.equal(await holder.answer(), 'failed')
        await holder.write(3, { isFetched: false })
        assert.equal(await holder.answer(), 'failed')
        await holder.clock.advance(2 * MINUTE)
        assert.equal(await holder.answer(), 'fetching')
        await holder.write(4)
        await holder.write(5, { isFetched: false })
        assert.equal(await holder.answer(), undefined)
      })

  it('tells a drain that it is fetching while a retry gets further than the attempt that failed', async (t) => {
    const holder = await Holder.start(t)
    await holder.write(2, { isFetched: false })
    const failing = holder.ipfs.pending(testCid(2))!
    failing.options.onProgress!({ blocks: 5, bytes: 500 })
    failing.reject(new Error('the connection was reset'))
    await holder.tracker.settled()
    await holder.write(3, { isFetched: false })
    const { onProgress } = holder.ipfs.pending(testCid(3))!.options
    onProgress!({ blocks: 5, bytes: 500 })
    assert.equal(await holder.answer(), 'failed')
    onProgress!({ blocks: 6, bytes: 600 })
    assert.equal(await holder.answer(), 'fetching')
    await holder.clock.advance(15_000)
    assert.equal(await holder.answer(), 'failed')
  })

  it('measures its room again later', async (t) => {
    const holder = await Holder.start(t)
    await holder.write(2, { isFetched: false })
    Object.assign(holder, { isVerified: true, currentBytes: 111 })
    holder.ipfs.pending(testCid(2))!.reject(new IpfsRequestError('full', 'no-space'))
    assert.deepEqual(await holder.stored(), [testCid(1)])
    Object.assign(holder.ipfs, { repoStat: async () => ({ repoSizeBytes: 989, storageMaxBytes: 1000 }) })
    assert.deepEqual(await holder.stored(), [])
  })

  it('drops it when the tree has moved away and is verified there, or is gone', async (t) => {
    const moved = await Holder.start(t)
    await moved.write(2, { allocations: ['other'] })
    assert.deepEqual(await moved.stored(), [testCid(1)])
    moved.isVerified = true
    assert.deepEqual([await moved.stored(), moved.tracker.versions.list()], [[], []])
    const gone = await Holder.start(t)
    await gone.write(2, { isFetched: false })
    gone.current = undefined
    assert.deepEqual(await gone.stored(), [])
  })
})

describe('the record of a last complete version', () => {
  const record = (number: number, lineage = 'files'): LastVersion => ({
    lineage,
    cid: testCid(number),
    timestampMs: 1000 * number
  })
  const root = (number: number, lineage = 'files', more: Partial<Pin> = {}): Pin =>
    testPin(number, { name: 'files', timestampMs: 1000 * number, metadata: { [LINEAGE]: lineage }, ...more })
  const done = async () => undefined

  /** The node has pinned the roots of `records`. No server can tell whether a pin is a version. */
  async function open(t: TestContext, ...records: LastVersion[]) {
    t.after(() => store.close())
    const store = await OperationStore.open(`${await temporaryFolder(t)}/store`, config)
    const [ipfs, clock] = [new FakeIpfs(), new FakeClock()]
    for (const { cid } of records) ipfs.pins.set(cid, 'recursive')
    const lookUp = t.mock.fn<KeptLookUp>(() => Promise.reject(new Error('no server')))
    const versions = new LastVersions(
      { store, connector: ipfs, clock, lookUp, write: store.write.bind(store) },
      records
    )
    const confirmAt = (versionAtMs: number) =>
      lookUp.mock.mockImplementation(async () => ({ pin: undefined, kept: undefined, versionAtMs }))
    return { versions, store, ipfs, clock, lookUp, confirmAt }
  }

  it('is never a removed pin to which a user has given the mark', async (t) => {
    const { versions, ipfs } = await open(t)
    ipfs.pins.set(testCid(1), 'recursive')
    assert.deepEqual(await versions.lineagesOf(testCid(1), root(1, 'files', { name: 'photos' }), {}), [])
    assert.deepEqual(await versions.lineagesOf(testCid(1), root(1), {}), ['files'])
  })

  it('is replaced only by a complete recursive pin that is not older', async (t) => {
    const { versions, store, confirmAt } = await open(t, record(2))
    await versions.whilePinning(root(1), {}, done)
    await versions.whilePinning(root(3, 'files', { mode: 'direct' }), {}, done)
    await versions.whilePinning(root(3, 'upload'), {}, done)
    await assert.rejects(versions.whilePinning(root(3), {}, () => Promise.reject(new Error('not found'))))
    assert.deepEqual(versions.list(), [record(2)])
    confirmAt(2000)
    await versions.whilePinning(root(1), {}, done)
    assert.deepEqual([versions.busy, await store.versions()], [false, [{ ...record(1), timestampMs: 2000 }]])
    assert.deepEqual([versions.has(testCid(1)), versions.has(testCid(2))], [true, false])
  })

  it('is made by a comparison only for a new root that the state does not deny', async (t) => {
    const { versions, lookUp, confirmAt } = await open(t, record(1))
    for (const pin of [root(1), testPin(2)]) await versions.found(pin, {})
    assert.equal(lookUp.mock.callCount(), 0)
    await versions.found(root(2), {})
    confirmAt(0)
    await versions.found(root(3, 'outer'), {})
    assert.deepEqual(versions.list(), [record(2)])
  })

  it('is taken over by a removed root only if that is complete and the recorded root is not', async (t) => {
    const { versions, ipfs } = await open(t, record(1))
    for (const [recorded, removed, expected] of [
      ['recursive', 'recursive', []],
      ['direct', 'direct', []],
      ['direct', 'recursive', ['files']]
    ] as const) {
      ipfs.pins.set(testCid(1), recorded).set(testCid(2), removed)
      assert.deepEqual(await versions.lineagesOf(testCid(2), testPin(2), {}), [])
      assert.deepEqual(await versions.lineagesOf(testCid(2), root(2), {}), expected)
    }
    assert.deepEqual(versions.list(), [record(2)])
  })

  it('advances to a current root that the node has, even an older one, in each lineage of that root', async (t) => {
    const { versions, ipfs, confirmAt } = await open(t, record(3, 'outer'))
    assert.equal(await versions.advance('outer', root(2), {}), false)
    assert.deepEqual(versions.list(), [record(3, 'outer')])
    ipfs.pins.set(testCid(2), 'recursive').set(testCid(1), 'recursive')
    assert.equal(await versions.advance('outer', root(2), {}), true)
    assert.deepEqual(versions.list(), [record(2, 'outer'), record(2)])
    confirmAt(0)
    await versions.advance('outer', root(1, 'outer'), {})
    assert.deepEqual([versions.list(), versions.has(testCid(2))], [[record(1, 'outer'), record(2)], true])
    confirmAt(7)
    await versions.advance('outer', root(1, 'outer'), {})
    assert.equal(versions.list()[0]?.timestampMs, 7)
  })

  it('is deleted in every lineage of an unpinned root, and keeps no empty folder', async (t) => {
    const { versions, store } = await open(t)
    for (const lineage of ['files', 'outer']) await versions.found(root(1, lineage), {})
    const unpinning = versions.unpinned(testCid(1))
    assert.equal(versions.busy, true)
    await unpinning
    assert.deepEqual([versions.list(), await store.versions(), versions.has(testCid(1))], [[], [], false])
    await versions.found(root(2, 'files', { cid: EMPTY_ROOT }), {})
    assert.deepEqual([versions.list(), versions.has(EMPTY_ROOT)], [[], false])
  })

  it('brings forward only a postponed unpin of the root that it replaces', async (t) => {
    const { versions, store, ipfs, clock } = await open(t, record(1))
    let number = 1
    for (const [kind, dueInMs, step, expected] of [
      ['unpin', 500, 0, 500],
      ['unpin', 500, 1, 0],
      ['unpin', -500, 1, -500],
      ['pin', 500, 1, 500]
    ] as const) {
      const id = idOf(testCid(number))
      const after = { operation: queuedOperation(kind, root(number), clock.now() + dueInMs), held: true }
      await store.write([{ id, before: (await store.entries([id]))[0]!, after }])
      number += step
      ipfs.pins.set(testCid(number), 'recursive')
      await versions.advance('files', root(number), {})
      assert.equal((await store.get(id))!.dueAtMs - clock.now(), expected)
    }
  })

  it('offers no inner root of a folder that is no outer root, or that is empty or not newer', async (t) => {
    const { versions, ipfs } = await open(t, record(2, 'outer'))
    async function count(names: string[], inner = testCid(9)): Promise<number> {
      const Links = names.map((Name) => ({ Name, Hash: parseCid(inner) }))
      Object.assign(ipfs, { getBlock: async () => encode({ Links }) })
      return (await Array.fromAsync(versions.complete({}))).length
    }
    assert.deepEqual(await Array.fromAsync(versions.complete({})), [record(2, 'outer')])
    for (const names of ['a removed', 'files z', 'files removed z']) assert.equal(await count(names.split(' ')), 1)
    assert.equal(await count(['files', 'removed'], EMPTY_ROOT), 1)
    assert.equal(await count(['files', 'removed']), 2)
    await versions.found(root(2), {})
    assert.equal(await count(['files', 'removed']), 2)
  })

  it('has its room measured only after a newer version has failed for space, and not too often', async (t) => {
    const { versions, ipfs, clock } = await open(t, record(1))
    let [storageMaxBytes, readMs] = [1000, 0]
    const getBlock = () => clock.advance(readMs).then(() => Uint8Array.of(10, 1, 0))
    Object.assign(ipfs, {
      getBlock,
      repoStat: async () => ({ repoSizeBytes: 900, storageMaxBytes: storageMaxBytes++ })
    })
    const room = (lineage = 'files') => versions.roomFor(lineage, testCid(2), t)
    versions.failedForSpace(root(2, 'outer'))
    assert.deepEqual([await room(), await room('outer')], [undefined, undefined])
    for (const [afterMs, expected] of [
      [0, 106],
      [3999, 106],
      [1, 107],
      [9999, 107],
      [1, 108]
    ] as const) {
      versions.failedForSpace(root(2))
      await clock.advance(afterMs)
      assert.equal(await room(), expected)
      readMs = 50
    }
    await versions.found(root(2), {})
    assert.equal(await room(), undefined)
  })
})
