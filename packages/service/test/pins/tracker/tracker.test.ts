import assert from 'node:assert/strict'
import { readdir, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import type { Pin, TrackerStatus } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import type { TrackerConfig } from '../../../src/pins/tracker/operation.ts'
import { LocalPinTracker } from '../../../src/pins/tracker/tracker.ts'
import { LINEAGE, PARTS_UNTIL } from '../../../src/state/pins/marks.ts'
import { cidFromBytes, decodePin } from '../../../src/state/pins/pin-codec.ts'
import { openLevelStore } from '../../../src/state/store/level-store.ts'
import { collect, temporaryFolder, testCid, testPin } from '../../state/fixtures.ts'
import { FakeClock, FakeIpfs, FakeLogger, FakePinset, plainCluster } from './fakes.ts'

const SELF = 'peerSelf'
const MINUTE = 60_000
const config: TrackerConfig = {
  concurrentPins: 10,
  priorityPinMaxAgeMs: 24 * 60 * MINUTE,
  priorityPinMaxRetries: 5,
  pinTimeoutMs: 2 * MINUTE,
  unpinTimeoutMs: 180 * MINUTE,
  recoverIntervalMs: 12 * MINUTE
}

/** A peer whose tracker can be restarted with the same data folder. */
class Peer {
  readonly ipfs = new FakeIpfs()
  readonly pinset = new FakePinset()
  readonly clock = new FakeClock()
  readonly logger = new FakeLogger()
  readonly folder: string
  readonly config: TrackerConfig
  tracker!: LocalPinTracker
  /** The number of failed pins at each moment at which the tracker has reported a change. */
  readonly reported: number[] = []

  private constructor(folder: string, config: TrackerConfig) {
    this.folder = folder
    this.config = config
    this.clock.settle = () => this.settle()
  }

  static async start(
    t: TestContext,
    changes: Partial<TrackerConfig> = {},
    prepare?: (peer: Peer) => void
  ): Promise<Peer> {
    // Hooks run in the order of their registration, so the tracker stops before its folder is deleted.
    let peer: Peer | undefined
    t.after(() => peer?.tracker.stop())
    peer = new Peer(await temporaryFolder(t), { ...config, ...changes })
    prepare?.(peer)
    await peer.start()
    return peer
  }

  async start(): Promise<void> {
    const { ipfs: connector, pinset, clock, logger, folder } = this
    this.tracker = new LocalPinTracker(
      {
        ...plainCluster(pinset),
        peerId: SELF,
        peername: () => 'self',
        connector,
        pinset,
        clock,
        logger,
        folder,
        random: () => 0.5,
        onProblemsChanged: () => this.reported.push(this.tracker.failedPinCount())
      },
      this.config
    )
    await this.tracker.start()
    await this.settle()
  }

  settle(): Promise<void> {
    return this.tracker.settled()
  }

  pin(number: number, changes: Partial<Pin> = {}): string {
    const pin = testPin(number, { timestampMs: this.clock.now(), ...changes })
    this.pinset.pins.set(pin.cid, pin)
    this.tracker.onChange({ type: 'pin', pin })
    return pin.cid
  }

  change(cid: string, changes: Partial<Pin>): void {
    const before = this.pinset.pins.get(cid)
    assert.ok(before)
    const pin = { ...before, ...changes }
    this.pinset.pins.set(cid, pin)
    this.tracker.onChange({ type: 'pin', pin, before })
  }

  unpin(cid: string): void {
    const pin = this.pinset.pins.get(cid)
    assert.ok(pin)
    this.pinset.pins.delete(cid)
    this.tracker.onChange({ type: 'unpin', cid, pin })
  }

  async statusOf(cid: string): Promise<TrackerStatus> {
    return (await this.tracker.status(cid)).status
  }

  async all(...filter: TrackerStatus[]): Promise<Record<string, TrackerStatus>> {
    const pages = await collect(this.tracker.statusPages(filter.length === 0 ? undefined : new Set(filter)))
    return Object.fromEntries(pages.flat().map(({ record, copy }) => [decodePin(record).pin.cid, copy.status]))
  }
}

describe('the tracker', () => {
  it('pins only content that is allocated to this peer or to every peer', async (t) => {
    const peer = await Peer.start(t)
    const everywhere = peer.pin(1)
    const here = peer.pin(2, { allocations: ['peerA', SELF] })
    const elsewhere = peer.pin(3, { allocations: ['peerA'] })
    const meta = peer.pin(4, { type: 'meta-pin' })
    const direct = peer.pin(5, { mode: 'direct', maxDepth: 0 })
    await peer.settle()
    assert.deepEqual(Object.fromEntries(peer.ipfs.pins), {
      [everywhere]: 'recursive',
      [here]: 'recursive',
      [direct]: 'direct'
    })
    const expected = {
      [everywhere]: 'pinned',
      [here]: 'pinned',
      [elsewhere]: 'remote',
      [meta]: 'sharded',
      [direct]: 'pinned'
    }
    assert.deepEqual(await peer.all(), expected)
    for (const [cid, status] of Object.entries(expected)) assert.equal(await peer.statusOf(cid), status)
    assert.equal(await peer.statusOf(testCid(99)), 'unpinned')
  })

  it('keeps a copy pinned while its pin moves between other peers', async (t) => {
    const peer = await Peer.start(t)
    const cid = peer.pin(1, { allocations: ['peerA', SELF] })
    await peer.settle()
    peer.ipfs.hangs.add(cid)
    peer.change(cid, { allocations: ['peerB', SELF] })
    assert.equal(await peer.statusOf(cid), 'pinned')
  })

  it('restores a lost copy if a user pins it again just before it moves', async (t) => {
    const peer = await Peer.start(t)
    const cid = peer.pin(1, { allocations: ['peerA', SELF] })
    await peer.settle()
    peer.ipfs.pins.delete(cid)
    peer.change(cid, { timestampMs: peer.clock.now() + 1 })
    peer.change(cid, { allocations: ['peerB', SELF] })
    await peer.settle()
    assert.equal(peer.ipfs.pins.get(cid), 'recursive')
  })

  it('pins and unpins what was due before the clock was set back', async (t) => {
    const peer = await Peer.start(t)
    const removed = peer.pin(1)
    await peer.settle()
    peer.ipfs.down = true
    const added = peer.pin(2)
    peer.unpin(removed)
    await peer.settle()
    peer.clock.setBack(1000 * MINUTE)
    peer.ipfs.down = false
    await peer.clock.advance(MINUTE)
    assert.deepEqual(await peer.all(), { [added]: 'pinned' })
  })

  it('unpins content that is removed from the pinset or allocated to other peers', async (t) => {
    const peer = await Peer.start(t)
    const removed = peer.pin(1)
    const moved = peer.pin(2)
    await peer.settle()
    peer.unpin(removed)
    peer.pin(2, { allocations: ['peerA'] })
    await peer.settle()
    assert.deepEqual(await peer.all(), { [moved]: 'remote' })
  })

  it('reports a copy until it is removed, also before the tracker knows that the pin has moved', async (t) => {
    const peer = await Peer.start(t)
    const moved = peer.pin(1)
    await peer.settle()
    const pin = { ...peer.pinset.pins.get(moved)!, allocations: ['peerA'] }
    peer.pinset.pins.set(moved, pin)
    assert.equal(await peer.statusOf(moved), 'unpin_queued')
    assert.deepEqual(await peer.all(), { [moved]: 'unpin_queued' })
    peer.tracker.onChange({ type: 'pin', pin })
    await peer.settle()
    assert.equal(await peer.statusOf(moved), 'remote')
    assert.deepEqual(await peer.all(), { [moved]: 'remote' })
  })

  it('reports the status of a pin while more pins arrive', async (t) => {
    const peer = await Peer.start(t)
    let number = 0
    const more = setInterval(() => peer.pin(++number), 1)
    t.after(() => clearInterval(more))
    for (let round = 0; round < 5; round++) {
      const cid = peer.pin(1000 + round)
      assert.notEqual(await peer.statusOf(cid), 'unexpectedly_unpinned')
    }
    clearInterval(more)
    await peer.settle()
    assert.deepEqual(new Set(Object.values(await peer.all())), new Set(['pinned']))
  })

  it('keeps pins that were made on the node outside the cluster', async (t) => {
    const foreign = testCid(7)
    const peer = await Peer.start(t, {}, ({ ipfs }) => ipfs.pins.set(foreign, 'recursive'))
    const here = peer.pin(1)
    await peer.clock.advance(config.recoverIntervalMs + 1)
    peer.tracker.onChange({ type: 'restored' })
    await peer.settle()
    assert.deepEqual([...peer.ipfs.pins.keys()].sort(), [foreign, here].sort())
  })

  it('records each result of attempts that end at the same time', async (t) => {
    const peer = await Peer.start(t)
    const cids = [1, 2, 3].map((number) => {
      peer.ipfs.hangs.add(testPin(number).cid)
      return peer.pin(number)
    })
    await peer.settle()
    const [done, failed, removed] = cids as [string, string, string]
    peer.ipfs.pending(done)?.resolve()
    peer.ipfs.pending(failed)?.reject(new Error('broken'))
    peer.unpin(removed)
    await peer.settle()
    assert.deepEqual(await Promise.all(cids.map((cid) => peer.statusOf(cid))), ['pinned', 'pin_error', 'unpinned'])
  })

  it('answers a caller who waits for a copy when it is made or has failed, also if the pin arrives later', async (t) => {
    const peer = await Peer.start(t)
    const [made, failed] = [testCid(1), testCid(2)]
    peer.ipfs.hangs.add(made)
    peer.ipfs.failsToPin.set(failed, 'broken')
    const answers = [made, failed].map((cid) => peer.tracker.status(cid, { isAwaited: true }))
    for (const number of [1, 2]) peer.pin(number)
    assert.equal((await answers[1])?.status, 'pin_error')
    peer.ipfs.pending(made)?.resolve()
    assert.equal((await answers[0])?.status, 'pinned')
  })

  it('tells a caller who waits for a copy after a second how many blocks have arrived', async (t) => {
    const peer = await Peer.start(t)
    peer.ipfs.hangs.add(testCid(1))
    const answer = peer.tracker.status(peer.pin(1), { isAwaited: true })
    await peer.settle()
    peer.ipfs.pending(testCid(1))?.options.onProgress?.({ blocks: 3, bytes: 0 })
    await peer.clock.advance(1_000)
    assert.partialDeepStrictEqual(await answer, { status: 'pinning', blockCount: 3 })
  })

  it('limits concurrent pins as configured', async (t) => {
    const peer = await Peer.start(t, { concurrentPins: 3 })
    for (let number = 0; number < 8; number++) peer.ipfs.hangs.add(peer.pin(number))
    await peer.settle()
    assert.equal(peer.ipfs.mostAtOnce, 3)
    assert.equal(Object.values(await peer.all('pinning')).length, 3)
    assert.equal(Object.values(await peer.all('pin_queued')).length, 5)
    assert.equal(peer.tracker.queuedPinCount(), 8)
  })

  it('aborts a running pin that is unpinned, and removes it from the node', async (t) => {
    const peer = await Peer.start(t)
    const cid = testCid(1)
    peer.ipfs.hangs.add(cid)
    peer.pin(1)
    await peer.settle()
    peer.unpin(cid)
    await peer.settle()
    assert.deepEqual(await peer.all(), {})
    assert.equal(await peer.statusOf(cid), 'unpinned')
  })

  it('begins a new attempt when the last part of a DAG has arrived', async (t) => {
    const peer = await Peer.start(t)
    peer.ipfs.hangs.add(testCid(1))
    const cid = peer.pin(1, { metadata: { [PARTS_UNTIL]: '2999-01-01T00:00:00Z' } })
    await peer.settle()
    peer.ipfs.hangs.delete(cid)
    peer.change(cid, { metadata: {} })
    await peer.settle()
    assert.equal(await peer.statusOf(cid), 'pinned')
  })

  it('continues an attempt when only the name of the pin changes', async (t) => {
    const peer = await Peer.start(t)
    const cid = testCid(1)
    peer.ipfs.hangs.add(cid)
    peer.pin(1)
    await peer.settle()
    peer.pin(1, { name: 'new name' })
    await peer.settle()
    assert.equal((await peer.tracker.status(cid)).name, 'new name')
    peer.ipfs.pending(cid)?.resolve()
    await peer.settle()
    assert.deepEqual(peer.ipfs.begun, [`pin ${cid}`])
    assert.equal(await peer.statusOf(cid), 'pinned')
  })
})

describe('content without a provider', () => {
  it('does not delay other content', async (t) => {
    const peer = await Peer.start(t)
    for (let number = 0; number < 200; number++) peer.ipfs.hangs.add(testCid(number))
    for (let number = 0; number < 200; number++) peer.pin(number)
    await peer.settle()
    const good = peer.pin(1000)
    // Two grace periods, not the timeout of two minutes, and not twenty grace periods for the whole queue.
    await peer.clock.advance(11_000)
    assert.equal(await peer.statusOf(good), 'pinned')
    assert.equal(peer.ipfs.mostAtOnce, 10)
  })

  it('does not delay other content after the clock was set back', async (t) => {
    const peer = await Peer.start(t)
    for (let number = 0; number < 10; number++) peer.ipfs.hangs.add(peer.pin(number))
    await peer.settle()
    peer.clock.setBack(1000 * MINUTE)
    const good = peer.pin(1000)
    await peer.settle()
    await peer.clock.advance(11_000)
    assert.equal(await peer.statusOf(good), 'pinned')
  })

  it('does not delay new content for longer than a trial, however many pins wait', async (t) => {
    const peer = await Peer.start(t)
    for (let number = 0; number < 300; number++) peer.ipfs.hangs.add(peer.pin(number))
    await peer.settle()
    await peer.clock.advance(3_000)
    for (let number = 1_000; number < 1_010; number++) {
      const cid = peer.pin(number)
      await peer.settle()
      await peer.clock.advance(500)
      assert.equal(await peer.statusOf(cid), 'pinned')
      await peer.clock.advance(777)
    }
    assert.ok(peer.ipfs.mostAtOnce <= 10)
    // The others are neither failed by a trial nor forgotten.
    const waiting = Object.values(await peer.all()).filter((status) => status !== 'pinned')
    assert.equal(waiting.length, 300)
  })

  it('does not delay content that a client waits for, even if other clients pin without end', async (t) => {
    const peer = await Peer.start(t)
    let number = 0
    const pinAbsent = async (): Promise<void> => {
      for (const last = number + 50; number < last; number++) peer.ipfs.hangs.add(peer.pin(number))
      await peer.settle()
      await peer.clock.advance(100)
    }
    for (let time = 0; time < 10; time++) await pinAbsent()
    const waiting = peer.tracker.status(peer.pin(10_000), { isAwaited: true })
    for (let time = 0; time < 10; time++) await pinAbsent()
    assert.equal((await waiting).status, 'pinned')
  })

  it('does not delay content that the node can find near, wherever it is in the queue', async (t) => {
    const peer = await Peer.start(t, {}, ({ ipfs }) => {
      ipfs.embed({ findNear: async (cids) => cids.filter((cid) => !ipfs.hangs.has(cid)) })
    })
    const available: string[] = []
    for (let number = 0; number < 1_000; number++) {
      const cid = peer.pin(number)
      if (number % 10 === 5) available.push(cid)
      else peer.ipfs.hangs.add(cid)
    }
    await peer.settle()
    await peer.clock.advance(5_000)
    assert.deepEqual(Object.keys(await peer.all('pinned')).sort(), available.sort())
    const cid = peer.pin(1_000)
    await peer.settle()
    await peer.clock.advance(700)
    assert.equal(await peer.statusOf(cid), 'pinned')
    // A single pin does not even wait for the next periodic search.
    await peer.clock.advance(1_000)
    const single = peer.pin(1_001)
    await peer.settle()
    assert.equal(await peer.statusOf(single), 'pinned')
  })

  it('does not delay other content after a restart while the IPFS node is starting', async (t) => {
    const peer = await Peer.start(t)
    for (let number = 0; number < 200; number++) peer.ipfs.hangs.add(peer.pin(number))
    await peer.settle()
    peer.ipfs.down = true
    await peer.clock.advance(1)
    const good = peer.pin(1000)
    await peer.settle()
    await peer.tracker.stop()
    await peer.start()
    peer.ipfs.down = false
    await peer.clock.advance(11_250)
    assert.equal(await peer.statusOf(good), 'pinned')
  })

  it('waits for the whole timeout if no other pin needs the slot, then reports the reason and the next attempt', async (t) => {
    const peer = await Peer.start(t, { retryDelayMs: 40_000 })
    const cid = testCid(1)
    peer.ipfs.hangs.add(cid)
    peer.pin(1)
    await peer.settle()
    await peer.clock.advance(2 * MINUTE - 1000)
    assert.equal(await peer.statusOf(cid), 'pinning')
    await peer.clock.advance(1000)
    const info = await peer.tracker.status(cid)
    assert.equal(info.status, 'pin_error')
    assert.equal(info.attemptCount, 1)
    assert.equal(info.error, 'no progress for 2m: no provider found')
    assert.match(info.next, /^The peer will try again at /)
    peer.ipfs.hangs.delete(cid)
    await peer.clock.advance(40_000)
    assert.equal(await peer.statusOf(cid), 'pinned')
  })

  it('has no time limit when pin_timeout is 0', async (t) => {
    const peer = await Peer.start(t, { pinTimeoutMs: 0 })
    const cid = testCid(1)
    peer.ipfs.hangs.add(cid)
    peer.pin(1)
    await peer.settle()
    await peer.clock.advance(100 * MINUTE)
    assert.equal(await peer.statusOf(cid), 'pinning')
    assert.equal(peer.ipfs.begun.length, 1)
  })

  it('does not time out while it makes progress', async (t) => {
    const peer = await Peer.start(t, { concurrentPins: 1 })
    const slow = testCid(1)
    peer.ipfs.hangs.add(slow)
    peer.pin(1)
    await peer.settle()
    const waiting = peer.pin(2)
    for (let blocks = 1; blocks <= 30; blocks++) {
      await peer.clock.advance(4000)
      peer.ipfs.pending(slow)?.options.onProgress?.({ blocks, bytes: 0 })
    }
    assert.equal(await peer.statusOf(slow), 'pinning')
    assert.equal(await peer.statusOf(waiting), 'pin_queued')
    // Repeating the same number is not progress.
    for (let times = 0; times < 2; times++) {
      await peer.clock.advance(3000)
      peer.ipfs.pending(slow)?.options.onProgress?.({ blocks: 30, bytes: 0 })
    }
    assert.match(
      (await peer.tracker.status(slow)).error,
      /^no progress for 5s: 30 blocks were fetched before it stalled\. The attempt was stopped because other pins were waiting$/
    )
    assert.equal(await peer.statusOf(waiting), 'pinned')
  })

  it('is retried with growing delays up to the recover interval', async (t) => {
    const peer = await Peer.start(t)
    const cid = testCid(1)
    peer.ipfs.failsToPin.set(cid, 'merkledag: not found')
    peer.pin(1)
    await peer.settle()
    const waits: number[] = []
    for (let attempt = 1; attempt <= 10; attempt++) {
      const before = peer.ipfs.begun.length
      const startMs = peer.clock.now()
      await peer.clock.advanceUntil(() => peer.ipfs.begun.length > before)
      waits.push(Math.round((peer.clock.now() - startMs) / 1000))
    }
    assert.deepEqual(waits, [5, 10, 20, 40, 80, 160, 320, 640, 720, 720])
    assert.equal((await peer.tracker.status(cid)).priorityPin, false)
  })
})

describe('an unpin that fails', () => {
  it('is shown and retried until it succeeds, also after a restart', async (t) => {
    const peer = await Peer.start(t)
    const cid = peer.pin(1)
    await peer.settle()
    peer.ipfs.failsToUnpin.set(cid, 'repo is locked')
    peer.unpin(cid)
    await peer.settle()
    assert.deepEqual(await peer.all(), { [cid]: 'unpin_error' })
    assert.deepEqual(await peer.all('unpin_error', 'pinned'), { [cid]: 'unpin_error' })
    assert.equal((await peer.tracker.status(cid)).error, 'repo is locked')
    await peer.tracker.stop()
    await peer.start()
    assert.deepEqual(await peer.all(), { [cid]: 'unpin_error' })
    peer.ipfs.failsToUnpin.clear()
    await peer.clock.advance(5000)
    assert.equal(peer.ipfs.pins.size, 0)
    assert.deepEqual(await peer.all(), {})
  })

  it('is cancelled when the content is pinned again', async (t) => {
    const peer = await Peer.start(t)
    const cid = peer.pin(1)
    await peer.settle()
    peer.ipfs.failsToUnpin.set(cid, 'repo is locked')
    peer.unpin(cid)
    await peer.settle()
    peer.pin(1)
    await peer.settle()
    assert.equal(await peer.statusOf(cid), 'pinned')
    peer.ipfs.failsToUnpin.clear()
    await peer.clock.advance(20 * MINUTE)
    assert.equal(await peer.statusOf(cid), 'pinned')
  })
})

describe('a restarted tracker', () => {
  it('continues with its queue, attempts and errors', async (t) => {
    const peer = await Peer.start(t, { concurrentPins: 1 })
    const failed = testCid(1)
    peer.ipfs.failsToPin.set(failed, 'corrupt block')
    peer.pin(1)
    await peer.settle()
    const hanging = testCid(2)
    peer.ipfs.hangs.add(hanging)
    peer.pin(2)
    await peer.settle()
    const queued = peer.pin(3)
    await peer.settle()
    await peer.tracker.stop()
    assert.equal(peer.ipfs.calls.length, 0)
    await peer.start()
    const info = await peer.tracker.status(failed)
    assert.equal(info.attemptCount, 1)
    assert.equal(info.error, 'corrupt block')
    peer.ipfs.hangs.clear()
    peer.ipfs.pending(hanging)?.resolve()
    peer.ipfs.failsToPin.clear()
    await peer.clock.advance(5000)
    assert.deepEqual(await peer.all(), { [failed]: 'pinned', [hanging]: 'pinned', [queued]: 'pinned' })
  })

  it('detects missed pins and unpins, and pins that the node has lost', async (t) => {
    const peer = await Peer.start(t)
    const [kept, removed, lost] = [peer.pin(1), peer.pin(2), peer.pin(3)]
    await peer.settle()
    await peer.tracker.stop()
    peer.pinset.pins.delete(removed)
    const added = testPin(4)
    peer.pinset.pins.set(added.cid, added)
    peer.ipfs.pins.delete(lost)
    await peer.start()
    await peer.settle()
    assert.deepEqual(new Set(peer.ipfs.pins.keys()), new Set([kept, lost, added.cid]))
    assert.ok(
      peer.logger.lines.includes('info the pinset and the IPFS node differ: queued the missing pins and unpins')
    )
  })

  it('reports a lost pin as failed until it is repaired, and reports the repair at once', async (t) => {
    const peer = await Peer.start(t)
    const cid = peer.pin(1)
    await peer.settle()
    peer.ipfs.pins.delete(cid)
    peer.ipfs.hangs.add(cid)
    peer.tracker.compare()
    await peer.settle()
    assert.match((await peer.tracker.status(cid)).error, /has lost this pin/)
    assert.equal(peer.reported.at(-1), 1)
    peer.ipfs.pending(cid)!.resolve()
    await peer.settle()
    assert.equal(peer.reported.at(-1), 0)
  })

  it('reports no failure while the IPFS node rebuilds its index, but a later loss', async (t) => {
    const peer = await Peer.start(t)
    const cid = peer.pin(1)
    await peer.settle()
    const lose = async (): Promise<void> => {
      peer.ipfs.pins.delete(cid)
      peer.ipfs.hangs.add(cid)
      peer.tracker.compare()
      await peer.settle()
    }
    peer.ipfs.currentRun = {}
    peer.ipfs.embed({ hasLostIndex: async () => true })
    await lose()
    peer.ipfs.pending(cid)!.options.onProgress?.({ blocks: 0, bytes: 0, isWaiting: true })
    assert.match((await peer.tracker.status(cid)).next, /^Pinning continues when the IPFS node has rebuilt its index/)
    await peer.clock.advance(config.pinTimeoutMs + 1)
    await peer.settle()
    assert.equal((await peer.tracker.status(cid)).error, '')
    assert.ok(peer.reported.every((count) => count === 0))
    peer.ipfs.hangs.delete(cid)
    await peer.clock.advance(MINUTE)
    await peer.settle()
    assert.equal((await peer.tracker.status(cid)).status, 'pinned')
    await lose()
    assert.match((await peer.tracker.status(cid)).error, /has lost this pin/)
  })

  it('pins again within a minute what an IPFS node has lost that was restarted with an empty repository', async (t) => {
    const peer = await Peer.start(t)
    const cids = [peer.pin(1), peer.pin(2)]
    await peer.settle()
    peer.ipfs.pins.clear()
    await peer.clock.advance(MINUTE)
    assert.deepEqual(new Set(peer.ipfs.pins.keys()), new Set(cids))
  })

  it('logs once that its disk is full, and starts no operation again and again meanwhile', async (t) => {
    const database = await openLevelStore(await temporaryFolder(t))
    const batch = database.db.batch()
    const peer = await Peer.start(t)
    const cid = peer.pin(1)
    peer.ipfs.hangs.add(cid)
    await peer.settle()
    const full = () => Promise.reject(new Error('No space left on device'))
    const write = t.mock.method(Object.getPrototypeOf(Object.getPrototypeOf(batch)), 'write', full)
    peer.ipfs.hangs.clear()
    peer.ipfs.pending(cid)?.resolve()
    await peer.clock.advance(MINUTE)
    assert.ok(peer.ipfs.begun.length < 20)
    write.mock.restore()
    await peer.clock.advance(MINUTE)
    assert.equal(peer.tracker.count().pinned, 1)
    assert.deepEqual(
      peer.logger.lines.map((line) => line.replace(/:.*/, '')),
      ['error cannot write the database of pending pins', 'info the database of pending pins can be written again']
    )
    await batch.close()
    await database.close()
  })

  it('does not take a failed write for damage of its database', async (t) => {
    const database = await openLevelStore(await temporaryFolder(t))
    const batch = database.db.batch()
    const peer = await Peer.start(t)
    const cid = peer.pin(1)
    await peer.settle()
    const fail = () => Promise.reject(new Error('IO error: 000003.log: Input/output error'))
    const write = t.mock.method(Object.getPrototypeOf(Object.getPrototypeOf(batch)), 'write', fail)
    peer.ipfs.pins.delete(cid)
    await peer.clock.advance(MINUTE)
    write.mock.restore()
    assert.match(peer.logger.lines.join(), /cannot write the database/)
    assert.ok(!(await readdir(peer.folder)).includes('damaged'))
    await batch.close()
    await database.close()
  })

  it('finds its work again if its database cannot be read', async (t) => {
    const peer = await Peer.start(t)
    // Each start adds a table. With four of them, LevelDB begins to merge them, and then refuses to write if it cannot read them.
    for (let number = 0; number < 4; number++) {
      peer.ipfs.hangs.add(peer.pin(number))
      await peer.settle()
      await peer.tracker.stop()
      if (number < 3) await peer.start()
    }
    const tables = (await readdir(peer.folder)).filter((name) => name.endsWith('.ldb'))
    assert.ok(tables.length > 0)
    for (const name of tables) await truncate(join(peer.folder, name), 0)
    peer.ipfs.hangs.clear()
    await peer.start()
    assert.deepEqual(Object.values(await peer.all()), Array(4).fill('pinned'))
  })

  it('replaces its database at the next start if a record of it is damaged', async (t) => {
    const peer = await Peer.start(t)
    await peer.tracker.stop()
    const { openLevelStore } = await import('../../../src/state/store/level-store.ts')
    const store = await openLevelStore(peer.folder)
    await store.db.put('/h/0170', new Uint8Array(0))
    await store.close()
    await peer.start()
    assert.match(peer.logger.lines.join(), /error the database of pending pins is damaged: restart this peer/)
    await peer.tracker.stop()
    const missed = testPin(1)
    peer.pinset.pins.set(missed.cid, missed)
    await peer.start()
    assert.deepEqual(await peer.all(), { [missed.cid]: 'pinned' })
  })

  it('keeps its order and counts after a crash of the system', async (t) => {
    const peer = await Peer.start(t, { concurrentPins: 1 })
    for (let number = 0; number < 20; number++) peer.ipfs.hangs.add(peer.pin(number))
    await peer.settle()
    // Simulates a crash: some writes are missing, and the store was not closed.
    await peer.tracker.stop()
    const { openLevelStore } = await import('../../../src/state/store/level-store.ts')
    const store = await openLevelStore(peer.folder)
    await store.db.del('/m/schedule')
    await store.db.clear({ gte: '/s/fresh', lt: '/s0', limit: 7 })
    await store.close()
    await peer.start()
    assert.equal(peer.tracker.queuedPinCount(), 20)
    peer.ipfs.hangs.clear()
    for (const call of [...peer.ipfs.calls]) call.resolve()
    await peer.settle()
    assert.equal(peer.tracker.queuedPinCount(), 0)
  })
})

describe('the list without settled copies', () => {
  const unsettled = async ({ tracker }: Peer) =>
    (await collect(tracker.unsettledPages()))
      .flatMap((page) =>
        page.filter(({ copy }, at) => at < page.length - 1 || !['pinned', 'remote', 'sharded'].includes(copy.status))
      )
      .map(({ id, copy }) => [cidFromBytes(Buffer.from(id, 'hex')), copy.status])

  it('has the copies with work to do or with a problem', async (t) => {
    for (const run of [undefined, {}]) {
      const peer = await Peer.start(t, {}, ({ ipfs }) => {
        if (run !== undefined) ipfs.embed()
        ipfs.currentRun = run
      })
      for (const [number, changes] of [{}, { allocations: ['peerA'] }, { type: 'meta-pin' as const }].entries())
        peer.pin(number, changes)
      const [slow, failing, removed] = [testCid(4), testCid(5), testCid(6)]
      peer.ipfs.hangs.add(slow)
      peer.ipfs.failsToPin.set(failing, 'no')
      peer.ipfs.failsToUnpin.set(removed, 'no')
      for (const number of [4, 5, 6]) peer.pin(number)
      await peer.settle()
      peer.unpin(removed)
      await peer.settle()
      assert.deepEqual(Object.fromEntries(await unsettled(peer)), {
        [slow]: 'pinning',
        [failing]: 'pin_error',
        [removed]: 'unpin_error'
      })
      peer.ipfs.hangs.clear()
    }
  })

  it('tells how far it has come if the IPFS node is asked, so that the first pins can be shown', async (t) => {
    const peer = await Peer.start(t)
    peer.pin(1)
    await peer.settle()
    const [page] = await collect(peer.tracker.unsettledPages())
    assert.deepEqual(
      page?.map(({ copy, record }) => [copy.status, record]),
      [['pinned', undefined]]
    )
  })

  it('has a pin that others removed from the IPFS node', async (t) => {
    const peer = await Peer.start(t)
    const lost = peer.pin(1)
    await peer.settle()
    peer.ipfs.pins.delete(lost)
    assert.deepEqual(await unsettled(peer), [[lost, 'unexpectedly_unpinned']])
  })

  it('does not take pins for settled that the IPFS node may have lost in a crash, until they are compared', async (t) => {
    const peer = await Peer.start(t, {}, ({ ipfs }) => {
      ipfs.embed()
      ipfs.currentRun = {}
    })
    const lost = peer.pin(1)
    await peer.settle()
    peer.ipfs.pins.delete(lost)
    assert.deepEqual(await unsettled(peer), [])
    peer.ipfs.currentRun = {}
    assert.deepEqual(await unsettled(peer), [[lost, 'unexpectedly_unpinned']])
  })

  it('has a pin that was missed, until the next comparison has queued it', async (t) => {
    const peer = await Peer.start(t, {}, ({ ipfs }) => {
      ipfs.embed()
      ipfs.currentRun = {}
    })
    const pin = testPin(1)
    peer.pinset.pins.set(pin.cid, pin)
    peer.ipfs.hangs.add(pin.cid)
    peer.ipfs.down = true
    peer.tracker.onChange({ type: 'restored' })
    await peer.settle()
    assert.deepEqual(await unsettled(peer), [[pin.cid, 'cluster_error']])
    peer.ipfs.down = false
    await peer.clock.advance(MINUTE)
    assert.deepEqual(await unsettled(peer), [[pin.cid, 'pinning']])
    peer.ipfs.hangs.clear()
  })
})

describe('the numbers of copies', () => {
  it('are those of a walk over all pins, also after a restart', async (t) => {
    const peer = await Peer.start(t, { concurrentPins: 1 })
    for (const number of [1, 2, 3, 4]) peer.pin(number)
    peer.pin(5, { allocations: ['peerA'] })
    await peer.settle()
    peer.unpin(testCid(1))
    peer.ipfs.failsToUnpin.set(testCid(2), 'busy')
    peer.unpin(testCid(2))
    peer.ipfs.failsToPin.set(testCid(6), 'corrupt block')
    peer.pin(6)
    await peer.settle()
    peer.ipfs.hangs.add(testCid(7)).add(testCid(8))
    peer.pin(7)
    await peer.settle()
    peer.pin(8)
    await peer.settle()
    const compare = async (): Promise<void> => {
      const walked: Partial<Record<TrackerStatus, number>> = {}
      for (const status of Object.values(await peer.all()))
        if (status !== 'remote') walked[status] = (walked[status] ?? 0) + 1
      const counted = Object.entries(peer.tracker.count()).filter(([, count]) => count > 0)
      assert.deepEqual(Object.fromEntries(counted), walked)
    }
    await compare()
    assert.deepEqual(Object.values(await peer.all()).sort(), [
      'pin_error',
      'pin_queued',
      'pinned',
      'pinned',
      'pinning',
      'remote',
      'unpin_error'
    ])
    await peer.tracker.stop()
    await peer.start()
    await compare()
  })
})

describe('a snapshot that replaces the state', () => {
  it('unpins the old pins and pins the new ones', async (t) => {
    const peer = await Peer.start(t)
    const old = peer.pin(1)
    const both = peer.pin(2)
    await peer.settle()
    peer.pinset.pins.delete(old)
    const fresh = testPin(3)
    peer.pinset.pins.set(fresh.cid, fresh)
    peer.tracker.onChange({ type: 'restored' })
    await peer.settle()
    assert.deepEqual(await peer.all(), { [both]: 'pinned', [fresh.cid]: 'pinned' })
  })
})

describe('an unavailable IPFS node', () => {
  it('reports within seconds that the IPFS node does not answer', async (t) => {
    const peer = await Peer.start(t)
    const cid = peer.pin(1)
    await peer.settle()
    t.mock.timers.enable({ apis: ['setTimeout'] })
    peer.ipfs.onSilence = () => t.mock.timers.tick(4000)
    const { status, error } = await peer.tracker.status(cid)
    assert.equal(status, 'cluster_error')
    assert.match(error, /did not answer pin\/ls within 4000 ms/)
    assert.deepEqual(await peer.all(), { [cid]: 'cluster_error' })
  })

  it('lists its pins for a status only if it cannot confirm them', async (t) => {
    const peer = await Peer.start(t)
    const hasAllPins = async (pins: readonly Pin[]) => pins.every(({ cid }) => peer.ipfs.pins.has(cid))
    Object.assign(peer.ipfs, { kubo: { hasAllPins } })
    const [kept, lost] = [peer.pin(1), peer.pin(2)]
    await peer.settle()
    const lists = t.mock.method(peer.ipfs, 'pinLs').mock
    assert.deepEqual(await peer.all(), { [kept]: 'pinned', [lost]: 'pinned' })
    assert.equal(lists.callCount(), 0)
    peer.ipfs.pins.delete(lost)
    assert.deepEqual(await peer.all(), { [kept]: 'pinned', [lost]: 'unexpectedly_unpinned' })
  })

  it('that is only slow to list its pins has those that it had at the last comparison', async (t) => {
    const peer = await Peer.start(t)
    const cid = peer.pin(1)
    await peer.settle()
    peer.ipfs.hangs.add(testCid(2))
    const pinning = peer.pin(2)
    await peer.settle()
    t.mock.timers.enable({ apis: ['setTimeout'] })
    peer.ipfs.isSlow = true
    peer.ipfs.onSilence = () => t.mock.timers.tick(4000)
    assert.equal(await peer.statusOf(cid), 'pinned')
    assert.deepEqual(await peer.all(), { [cid]: 'pinned', [pinning]: 'pinning' })
  })

  it('costs no attempt if it hangs', async (t) => {
    const peer = await Peer.start(t)
    const cid = testCid(1)
    peer.ipfs.hangs.add(cid)
    peer.ipfs.onSilence = () => undefined
    peer.pin(1)
    await peer.settle()
    await peer.clock.advance(3 * MINUTE)
    const { status, error, attemptCount } = await peer.tracker.status(cid)
    assert.deepEqual([status, attemptCount], ['pin_queued', 0])
    assert.equal(error, 'waiting for the IPFS node, which cannot be reached: it does not answer')
    peer.ipfs.hangs.delete(cid)
    peer.ipfs.onSilence = undefined
    await peer.clock.advance(MINUTE)
    assert.equal(await peer.statusOf(cid), 'pinned')
  })

  it('costs no attempt, is logged once, and is used again when it returns', async (t) => {
    const peer = await Peer.start(t)
    const before = peer.pin(1)
    await peer.settle()
    peer.ipfs.down = true
    const cids = [2, 3, 4].map((number) => peer.pin(number))
    await peer.settle()
    await peer.clock.advance(10 * MINUTE)
    const info = await peer.tracker.status(cids[0] ?? '')
    assert.equal(info.status, 'pin_queued')
    assert.equal(info.attemptCount, 0)
    assert.equal(info.error, 'waiting for the IPFS node, which cannot be reached: connection refused')
    assert.equal(await peer.statusOf(before), 'cluster_error')
    assert.equal(peer.logger.lines.filter((line) => line.startsWith('warn')).length, 1)
    peer.ipfs.down = false
    await peer.clock.advance(11_000)
    assert.deepEqual(new Set(Object.values(await peer.all())), new Set(['pinned']))
    assert.equal(peer.logger.lines.filter((line) => line === 'info the IPFS node can be reached again').length, 1)
  })
})

describe('an IPFS node that is starting', () => {
  it('causes no warning', async (t) => {
    const peer = await Peer.start(t, {}, ({ ipfs }) => {
      ipfs.down = true
    })
    const cid = peer.pin(1)
    await peer.settle()
    peer.ipfs.down = false
    await peer.clock.advance(250)
    assert.equal(await peer.statusOf(cid), 'pinned')
    assert.deepEqual(peer.logger.lines, [])
  })
})

describe('recover', () => {
  it('is needed for a pin of erased content, unless the content is allowed again', async (t) => {
    const peer = await Peer.start(t)
    const cid = testCid(1)
    const { signal } = new AbortController()
    const erased = new IpfsRequestError('the block is erased', 'denied')
    peer.ipfs.hangs.add(cid)
    peer.pin(1)
    const fail = async (): Promise<void> => {
      await peer.settle()
      peer.ipfs.pending(cid)!.reject(erased)
      await peer.settle()
    }
    await fail()
    await peer.clock.advance(60 * MINUTE)
    assert.deepEqual([peer.ipfs.begun.length, await peer.statusOf(cid)], [1, 'pin_error'])
    await peer.tracker.recover(cid)
    await fail()
    await peer.tracker.stop()
    await peer.start()
    await peer.clock.advance(60 * MINUTE)
    assert.equal(peer.ipfs.begun.length, 2)
    await peer.tracker.retryErased(signal)
    await peer.settle()
    // The refusal of this attempt is older than the second permission.
    await peer.tracker.retryErased(signal)
    await fail()
    peer.ipfs.hangs.clear()
    await peer.clock.advance(MINUTE)
    assert.equal(await peer.statusOf(cid), 'pinned')
  })

  it('immediately retries failed and missing pins', async (t) => {
    const peer = await Peer.start(t)
    const failed = testCid(1)
    peer.ipfs.failsToPin.set(failed, 'corrupt block')
    peer.pin(1)
    const missing = peer.pin(2)
    const fine = peer.pin(3)
    await peer.settle()
    peer.ipfs.pins.delete(missing)
    assert.deepEqual(await peer.all(), { [failed]: 'pin_error', [missing]: 'unexpectedly_unpinned', [fine]: 'pinned' })
    assert.deepEqual(await peer.all('unexpectedly_unpinned'), { [missing]: 'unexpectedly_unpinned' })
    peer.ipfs.failsToPin.clear()
    const acted = await collect(peer.tracker.recoverAll())
    assert.deepEqual(new Set(acted.map((info) => info.cid)), new Set([failed, missing]))
    await peer.settle()
    assert.deepEqual(new Set(Object.values(await peer.all())), new Set(['pinned']))
    assert.equal((await peer.tracker.recover(fine)).status, 'pinned')
    await assert.rejects(peer.tracker.recover(testCid(50)), { name: 'PinNotFoundError' })
  })
})

it('runs the versions of a tree beside the other pins, with their lineage, and forgets superseded ones', async (t) => {
  const peer = await Peer.start(t, { concurrentPins: 1 })
  for (let number = 1; number <= 30; number++) peer.ipfs.hangs.add(testCid(number))
  for (const number of [1, 2, 3]) peer.pin(number)
  await peer.settle()
  const versions = Array.from({ length: 20 }, (_, at) => peer.pin(10 + at, { metadata: { [LINEAGE]: 'files' } }))
  await peer.settle()
  assert.equal(peer.ipfs.calls.length, 1 + 8)
  const newest = versions.pop()!
  for (const cid of versions) peer.unpin(cid)
  await peer.settle()
  assert.equal(peer.ipfs.calls.length, 2)
  assert.equal(peer.ipfs.pending(newest)?.options.lineage, 'files')
  peer.ipfs.pending(newest)!.resolve()
  await peer.settle()
  assert.equal(await peer.statusOf(newest), 'pinned')
  assert.equal(peer.tracker.queuedPinCount(), 3)
})

describe('a long queue of small pins', () => {
  /** A peer whose node completes in a round every pin that is not in `hangs` or `large`. */
  async function start(t: TestContext, onRound: (cids: readonly string[], peer: Peer) => unknown = () => undefined) {
    const rounds: (readonly string[])[] = []
    const large = new Set<string>()
    const peer = await Peer.start(t, {}, (peer) =>
      peer.ipfs.embed({
        async pinSmall(cids) {
          rounds.push(cids)
          await onRound(cids, peer)
          return cids.map((cid) => {
            if (large.has(cid) || peer.ipfs.hangs.has(cid)) return undefined
            peer.ipfs.pins.set(cid, 'recursive')
            return 'fetched'
          })
        }
      })
    )
    return { peer, rounds, large }
  }
  const numbers = (length: number): number[] => Array.from({ length }, (_, number) => number)

  it('is pinned in rounds, which leave large pins and pins with options to the ordinary slots', async (t) => {
    const { peer, rounds, large } = await start(t)
    const cids = numbers(1500).map((number) => peer.pin(number, number % 50 ? {} : { mode: 'direct', maxDepth: 0 }))
    for (const [number, cid] of cids.entries()) if (number % 50 === 1) large.add(cid)
    await peer.settle()
    assert.equal(Object.keys(await peer.all('pinned')).length, cids.length)
    for (const [number, cid] of cids.entries())
      assert.equal(peer.ipfs.pins.get(cid), number % 50 ? 'recursive' : 'direct')
    assert.ok(rounds.some(({ length }) => length > 200))
    assert.equal(new Set(rounds.flat()).size, rounds.flat().length, 'no pin is in two rounds')
    assert.ok(peer.ipfs.mostAtOnce <= config.concurrentPins)
    assert.deepEqual(peer.reported, [], 'no pin has failed')
  })

  it('causes no round if nobody has the content', async (t) => {
    const { peer, rounds } = await start(t)
    for (const number of numbers(200)) peer.ipfs.hangs.add(peer.pin(number))
    await peer.clock.advance(20_000)
    assert.deepEqual(rounds, [])
  })

  it('is pinned in the ordinary slots if the rounds fail', async (t) => {
    const { peer, rounds } = await start(t, () => Promise.reject(new Error('no answer')))
    for (const number of numbers(200)) peer.pin(number)
    await peer.settle()
    assert.notDeepEqual(rounds, [])
    assert.equal(peer.ipfs.pins.size, 200)
  })

  it('does not keep a pin that is removed while its round runs', async (t) => {
    const { peer, rounds } = await start(t, async ([cid], peer) => {
      peer.unpin(cid!)
      assert.equal(await peer.statusOf(cid!), 'unpin_queued')
    })
    for (const number of numbers(200)) peer.pin(number)
    await peer.settle()
    assert.equal(peer.pinset.pins.size, 200 - rounds.length)
    assert.notDeepEqual(rounds, [])
    assert.deepEqual(new Set(peer.ipfs.pins.keys()), new Set(peer.pinset.pins.keys()))
  })

  it('lets a new pin through, however many pins are moved to this peer before and after it', async (t) => {
    const peer = await Peer.start(t)
    const moveHere = async (from: number, count: number): Promise<void> => {
      for (const number of numbers(count)) peer.ipfs.hangs.add(peer.pin(from + number, { allocations: ['peerA'] }))
      await peer.settle()
      for (const number of numbers(count)) peer.change(testCid(from + number), { allocations: [SELF] })
      await peer.clock.advance(1)
    }
    await moveHere(0, 100)
    const cid = peer.pin(5000)
    await moveHere(100, 1100)
    for (const call of peer.ipfs.calls.slice(0, 2)) call.resolve()
    await peer.settle()
    assert.equal(await peer.statusOf(cid), 'pinned')
  })
})
