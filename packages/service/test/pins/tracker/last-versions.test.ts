import assert from 'node:assert/strict'
import { cp, rm } from 'node:fs/promises'
import { describe, it, type TestContext } from 'node:test'
import { encode } from '@ipld/dag-pb'
import type { Pin } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import { parseCid } from '@quorate/ipfs/dag'
import type { KeptLookUp } from '@quorate/ports'
import { reasonToKeep } from '../../../src/pins/placement/copies-confirmed.ts'
import { LocalPinTracker } from '../../../src/pins/tracker/tracker.ts'
import { LINEAGE } from '../../../src/state/pins/marks.ts'
import { temporaryFolder, testCid, testPin } from '../../state/fixtures.ts'
import { FakeClock, FakeIpfs, FakeLogger, FakePinset } from './fakes.ts'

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

  static async start(t: TestContext): Promise<Holder> {
    const holder = new Holder()
    t.after(() => holder.tracker.stop())
    holder.folder = `${await temporaryFolder(t)}/tracker`
    holder.clock.settle = () => holder.tracker.settled()
    await holder.start()
    await holder.write(1)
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
      sizeOf: async () => this.currentBytes,
      unchecked: async () => (this.isVerified ? undefined : 'not verified')
    }
    this.tracker = new LocalPinTracker(
      {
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
    this.current = testPin(number, { allocations, timestampMs: 1000 * number, metadata: { [LINEAGE]: 'files' } })
    if (!isFetched) this.ipfs.hangs.add(this.current.cid)
    await this.change('pin', this.current)
    if (old !== undefined) await this.change('unpin', old)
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
