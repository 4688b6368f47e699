/** The periodic comparison of a large pinset with the IPFS node: how much it reads, and what it still finds. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { PageOptions } from '@quorate/ports'
import { idOf } from '../../../src/pins/tracker/operation-store.ts'
import { LocalPinTracker } from '../../../src/pins/tracker/tracker.ts'
import { encodePin } from '../../../src/state/pins/pin-codec.ts'
import { temporaryFolder, testPin } from '../../state/fixtures.ts'
import { FakeClock, FakeIpfs, FakeLogger, FakePinset, plainCluster } from './fakes.ts'

const INTERVAL_MS = 12 * 60_000
const HELD = 4_000
const PAGE = 100
const pins = Array.from({ length: HELD }, (_, number) => testPin(number))
const records = pins
  .map((pin) => ({ id: idOf(pin.cid), cid: pin.cid, record: encodePin(pin) }))
  .sort((a, b) => (a.id < b.id ? -1 : 1))

/** The pins of one peer, as a client sees them in a cluster with `total` pins. */
class OwnPins extends FakePinset {
  total = 0
  reads = 0

  override async *pages({ after = '' }: PageOptions = {}) {
    const rest = records.filter(({ id }) => id > after)
    while (rest.length > 0) {
      this.reads += Math.min(PAGE, rest.length)
      yield rest.splice(0, PAGE)
    }
  }

  override count(): number {
    return this.total
  }
}

async function start(t: TestContext, total: number, isEmbedded = false, recoverIntervalMs = INTERVAL_MS) {
  const [ipfs, pinset, clock] = [new FakeIpfs(), new OwnPins(), new FakeClock()]
  pinset.total = total
  for (const pin of pins) {
    pinset.pins.set(pin.cid, pin)
    ipfs.pins.set(pin.cid, 'recursive')
  }
  if (isEmbedded) {
    ipfs.currentRun = {}
    ipfs.embed()
  }
  let tracker: LocalPinTracker | undefined
  t.after(() => tracker?.stop())
  const folder = await temporaryFolder(t)
  tracker = new LocalPinTracker(
    {
      ...plainCluster(pinset),
      peerId: 'self',
      peername: () => 'self',
      connector: ipfs,
      pinset,
      clock,
      logger: new FakeLogger(),
      folder
    },
    {
      concurrentPins: 10,
      priorityPinMaxAgeMs: 1,
      priorityPinMaxRetries: 5,
      pinTimeoutMs: 60_000,
      unpinTimeoutMs: 60_000,
      recoverIntervalMs
    }
  )
  clock.settle = () => tracker.settled()
  await tracker.start()
  await tracker.settled()
  assert.equal(pinset.reads, HELD, 'all pins are compared at the start')
  pinset.reads = 0
  return { ipfs, pinset, clock, listings: t.mock.method(ipfs, 'pinLs').mock }
}

describe('the periodic comparison', () => {
  it('covers a small pinset in each interval', async (t) => {
    const { ipfs, pinset, clock } = await start(t, 10_000)
    ipfs.pins.delete(records.at(-1)!.cid)
    await clock.advance(INTERVAL_MS)
    assert.equal(pinset.reads, HELD)
    assert.equal(ipfs.pins.size, HELD)
  })

  it('reads a slice of a large pinset in each interval, and lists the pins of Kubo once in each pass', async (t) => {
    const { pinset, clock, listings } = await start(t, 40_000)
    await clock.advance(INTERVAL_MS)
    assert.ok(pinset.reads >= HELD / 4 && pinset.reads <= HELD / 4 + 2 * PAGE, `${pinset.reads} pins were read`)
    assert.equal(listings.callCount(), 0)
    await clock.advance(3 * INTERVAL_MS)
    assert.equal(listings.callCount(), 1)
  })

  it('finds within a day the last pin that was removed from Kubo, however large the pinset is', async (t) => {
    const { ipfs, pinset, clock } = await start(t, 80_000_000)
    ipfs.pins.delete(records.at(-1)!.cid)
    await clock.advance(13 * 3_600_000)
    assert.ok(pinset.reads < 0.6 * HELD, `${pinset.reads} pins were read`)
    await clock.advance(11 * 3_600_000)
    assert.equal(ipfs.pins.size, HELD)
  })

  it('compares all pins when a slice finds a lost pin', async (t) => {
    const { ipfs, clock } = await start(t, 40_000)
    for (const at of [500, HELD - 1]) ipfs.pins.delete(records[at]!.cid)
    await clock.advance(INTERVAL_MS)
    assert.equal(ipfs.pins.size, HELD)
  })

  for (const intervalMs of [INTERVAL_MS, 10_000]) {
    it(`compares all pins within 30 s after the embedded node reports a loss (interval ${intervalMs} ms)`, async (t) => {
      const { ipfs, clock } = await start(t, 1_000_000, true, intervalMs)
      ipfs.pins.delete(records.at(-1)!.cid)
      ipfs.currentRun = {}
      await clock.advance(30_000)
      assert.equal(ipfs.pins.size, HELD)
    })
  }
})
