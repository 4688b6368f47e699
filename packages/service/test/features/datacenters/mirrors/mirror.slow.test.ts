import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { describe, it, type TestContext } from 'node:test'
import { ApiError, type Founding, type Pin, type PinClaim, PinNotFoundError } from '@quorate/client/api'
import type { PinsetListener } from '@quorate/ports'
import { eventOf } from '../../../../src/api/events/sent-event.ts'
import { Mirror, type MirrorComponents } from '../../../../src/features/datacenters/mirrors/mirror.ts'
import type { MirrorPosition } from '../../../../src/features/datacenters/mirrors/mirrors-metric.ts'
import type { SourceRecord } from '../../../../src/features/datacenters/mirrors/source-record.ts'
import { preparePin } from '../../../../src/pins/requests/pin-request.ts'
import { ChangeFeed } from '../../../../src/state/pins/change-feed.ts'
import { compareCids } from '../../../../src/state/pins/cid-order.ts'
import { LINEAGE, MIRRORED_FROM } from '../../../../src/state/pins/marks.ts'
import { silent, until } from '../../../cluster/consensus/fakes.ts'
import { testCid, testPin } from '../../../state/fixtures.ts'

const defaults = { replicationFactorMin: -1, replicationFactorMax: -1 }

/** The pinset of a datacenter in memory, as another one reads it, and as its own mirror changes it. */
class Datacenter {
  readonly pins = new Map<string, Pin>()
  feed = new ChangeFeed(0, 20)
  index = 0
  isCut = false
  hasLeader = true
  listings = 0
  clusterId = 'c1'
  /** Undefined: its leader has not committed one yet. */
  founding: Founding | undefined
  /** What its mirror remembers of the other datacenter. */
  record: SourceRecord | undefined
  /** Called before the pins are listed. */
  beforeList = (): void => undefined
  /** How far the clock of this cluster is ahead of the machine's. */
  aheadMs = 0
  /** Ends the stream that a mirror reads. */
  followed: AbortSignal | undefined
  readonly refuses = new Set<string>()
  #streams = new Set<AbortController>()

  /** Called before a mirror writes. New pins wait for its result. */
  beforeWrite = (): unknown => undefined

  set(pin: Pin): void {
    const before = this.pins.get(pin.cid)
    this.pins.set(pin.cid, pin)
    this.feed.publish({ type: 'pin', pin, ...(before && { before }) }, ++this.index)
  }

  delete(cid: string, successor?: string): void {
    const pin = this.pins.get(cid)
    assert.ok(pin?.protected !== true, 'it is protected')
    if (pin === undefined) return
    this.pins.delete(cid)
    this.feed.publish({ type: 'unpin', cid, pin, ...(successor && { successor }) }, ++this.index)
  }

  /** The successor with which its mirror has removed each copy. */
  readonly successors = new Map<string, string | undefined>()

  readonly unpinUnchanged: MirrorComponents['unpinUnchanged'] = async (pin, _options, successor) => {
    assert.ok(successor === undefined || this.pins.has(successor), 'the successor is not pinned')
    this.successors.set(pin.cid, successor)
    this.beforeWrite()
    const isUnchanged = this.pins.get(pin.cid) === pin
    if (isUnchanged) this.delete(pin.cid)
    return isUnchanged
  }

  /** Loses all pins, and begins a new log with the same cluster ID. */
  rebuild(founding: Founding | undefined): void {
    this.founding = founding
    this.pins.clear()
    this.feed = new ChangeFeed(0, 20)
    this.index = 0
    for (const stream of this.#streams) stream.abort()
  }

  cut(): void {
    this.isCut = true
    for (const stream of this.#streams) stream.abort()
  }

  readonly claims = new Map<string, PinClaim[]>()

  /** What the mirror of another datacenter sees. */
  theirs(): MirrorComponents['theirs'] {
    const answer = (): void => {
      if (this.isCut) throw new ApiError('internal', 'the link is cut')
    }
    const datacenter = this
    return {
      identity: async () => {
        answer()
        return { clusterId: this.clusterId, ...(this.founding && { founding: this.founding }) }
      },
      claims: async (cid) => ({ cid, claims: this.claims.get(cid) ?? [], names: [] }),
      async allocation(cid) {
        answer()
        const pin = datacenter.pins.get(cid)
        if (pin === undefined) throw new PinNotFoundError()
        return { pin, stale: false }
      },
      async *allocations() {
        answer()
        datacenter.beforeList()
        datacenter.listings++
        if (!datacenter.hasLeader) throw new ApiError('no-leader', 'no leader')
        yield* sorted(datacenter.pins)
      },
      async *events({ types, after, signal } = {}) {
        answer()
        const ofCluster = datacenter.founding && { foundingId: datacenter.founding.id }
        const event = { type: 'state', pins: 0, leader: undefined, members: [], alerts: [], ...ofCluster } as const
        yield { event, index: datacenter.index }
        if (![...types!].includes('pin')) return
        datacenter.followed = signal
        const stream = new AbortController()
        datacenter.#streams.add(stream)
        const queue: Parameters<PinsetListener>[] = []
        const unfollow = datacenter.feed.follow((...change) => queue.push(change), after)
        try {
          while (!stream.signal.aborted && signal?.aborted !== true) {
            const [change, index] = queue.shift() ?? []
            if (change === undefined) await new Promise((resolve) => setTimeout(resolve, 1))
            else yield { event: eventOf(change), index }
          }
          answer()
        } finally {
          unfollow()
        }
      }
    }
  }

  ours(): MirrorComponents['ours'] {
    return {
      get: async (cid) => this.pins.get(cid),
      list: () => sorted(this.pins),
      pinMany: async (requests) => {
        await this.beforeWrite()
        return requests.map(({ cid, options }) => {
          if (this.refuses.has(cid)) return new Error('no room')
          try {
            this.set(preparePin(cid, options, this.pins.get(cid), defaults, Date.now() + this.aheadMs))
            return undefined
          } catch (error) {
            return error as Error
          }
        })
      },
      follow: (listener, after) => this.feed.follow(listener, after)
    }
  }
}

async function* sorted(pins: ReadonlyMap<string, Pin>): AsyncGenerator<Pin> {
  yield* [...pins.values()].sort((a, b) => compareCids(a.cid, b.cid))
}

function start(t: TestContext, theirs: Datacenter, ours: Datacenter, position?: MirrorPosition, names = ['']): Mirror {
  const rules = names.map((name) => ({ from: 'dc1', name, metadata: {} }))
  const { unpinUnchanged } = ours
  const record = {
    read: async () => ours.record,
    write: async (written: SourceRecord) => void Object.assign(ours, { record: written })
  }
  const parts = { theirs: theirs.theirs(), ours: ours.ours(), unpinUnchanged, record, logger: silent }
  const mirror = new Mirror(parts, rules, position)
  const stopping = new AbortController()
  const running = mirror.run(stopping.signal)
  t.after(async () => {
    stopping.abort()
    await running
  })
  return mirror
}

const copies = ({ pins }: Datacenter): string[] =>
  [...pins.values()].filter(({ metadata }) => metadata[MIRRORED_FROM] === 'dc1').map(({ cid }) => cid)

const ofFirstCluster = { source: JSON.stringify({ clusterId: 'c1', foundingId: '', mark: 'c1' }) }

describe('a running mirror', () => {
  it('copies what is there, and then each change and removal', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    for (let number = 0; number < 1200; number++) theirs.pins.set(testCid(number), testPin(number))
    const own = testPin(5, { name: 'own' })
    ours.set(own)
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 1199)
    theirs.delete(testCid(1))
    theirs.delete(testCid(5))
    theirs.set(testPin(2, { name: 'renamed' }))
    await until(() => copies(ours).length === 1198 && ours.pins.get(testCid(2))?.name === 'renamed')
    assert.deepEqual(ours.pins.get(own.cid), own)
    await until(() => mirror.status().state === 'following' && mirror.status().lagMs === 0)
  })

  it('lets a replaced copy wait for the newest version, and keeps it if that is refused', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.set(testPin(1))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 1 && mirror.status().state === 'following')
    for (const number of [2, 3]) theirs.set(testPin(number))
    for (const number of [1, 2]) theirs.delete(testCid(number), testCid(number + 1))
    await until(() => copies(ours).join() === testCid(3))
    assert.ok([testCid(2), testCid(3)].includes(ours.successors.get(testCid(1))!))
    ours.refuses.add(testCid(4))
    theirs.set(testPin(4))
    theirs.delete(testCid(3), testCid(4))
    await until(() => mirror.status().refused === 2)
    assert.deepEqual(copies(ours), [testCid(3)])
  })

  it('remembers the successor of a pin that only another holder keeps in the other datacenter', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.set(testPin(1, { name: 'site' }))
    const mirror = start(t, theirs, ours, undefined, ['site'])
    await until(() => copies(ours).length === 1 && mirror.status().state === 'following')
    theirs.set(testPin(2, { name: 'site', pinUpdate: testCid(1) }))
    theirs.set(testPin(1, { name: '' }))
    await until(() => ours.successors.size === 1)
    assert.equal(ours.successors.get(testCid(1)), testCid(2))
  })

  it('finds the successors of replaced copies in a comparison', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    for (const [at, name] of ['', 'site', 'other'].entries()) theirs.set(testPin(1 + at, { name }))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 3 && mirror.status().state === 'following')
    theirs.pins.clear()
    theirs.pins.set(testCid(4), testPin(4, { name: '', pinUpdate: testCid(1) }))
    theirs.pins.set(testCid(5), testPin(5, { name: 'site' }))
    theirs.feed.publish({ type: 'restored' }, ++theirs.index)
    await until(() => ours.successors.size === 3)
    assert.deepEqual(
      [1, 2, 3].map((number) => ours.successors.get(testCid(number))),
      [testCid(4), testCid(5), undefined]
    )
  })

  it('finds the successors of an owner’s pins in their claims, also if it has missed a version', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    for (const number of [1, 2]) theirs.set(testPin(number, { name: '' }))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 2 && mirror.status().state === 'following')
    theirs.pins.clear()
    for (const [number, replaced] of [
      [4, 3],
      [5, 1],
      [6, undefined]
    ] as const) {
      const pin = testPin(number, { name: '' })
      const pinUpdate = replaced && testCid(replaced)
      theirs.pins.set(pin.cid, pin)
      theirs.claims.set(pin.cid, [{ holder: 'owner', id: 'blog', pin: { ...pin, pinUpdate } }])
    }
    theirs.feed.publish({ type: 'restored' }, ++theirs.index)
    await until(() => ours.successors.size === 2)
    assert.deepEqual(
      [1, 2].map((number) => ours.successors.get(testCid(number))),
      [testCid(5), testCid(4)]
    )
  })

  for (const when of ['compares', 'follows'])
    it(`copies a user’s pin with the mark of a tree, and no pin of a tree, while it ${when}`, async (t) => {
      const [theirs, ours] = [new Datacenter(), new Datacenter()]
      if (when === 'follows') {
        const mirror = start(t, theirs, ours)
        await until(() => mirror.status().state === 'following')
      }
      const cases = [
        ['tree', 'files', 'files'],
        ['tree', 'files of an owner, with removed files', `outer:${'a'.repeat(24)}`],
        ['upload', 'upload for /a', 'upload'],
        // The tree has left this root before the mirror asks.
        [undefined, 'files', 'files'],
        ['operators', 'mine', 'oak'],
        ['operators', 'mine', 'outer'],
        ['operators', 'files', 'files'],
        ['version', 'upload', 'upload']
      ] as const
      for (const [at, [holder, name, mark]] of cases.entries()) {
        const pin = testPin(at, { name, metadata: { [LINEAGE]: mark } })
        if (holder !== undefined) theirs.claims.set(pin.cid, [{ holder, id: '', pin }])
        theirs.set(pin)
      }
      if (when === 'compares') start(t, theirs, ours)
      await until(() => [4, 5, 6, 7].every((at) => ours.pins.has(testCid(at))))
      assert.deepEqual(
        cases.map((_case, at) => ours.pins.get(testCid(at))?.metadata[LINEAGE]),
        [undefined, undefined, undefined, undefined, 'oak', 'outer', 'files', 'upload']
      )
    })

  it('continues after an interruption without reading everything again', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.set(testPin(1))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 1 && mirror.status().state === 'following')
    theirs.cut()
    await until(() => mirror.status().state === 'waiting')
    assert.equal(mirror.status().error, 'the link is cut')
    theirs.delete(testCid(1))
    theirs.set(testPin(2))
    theirs.isCut = false
    await until(() => copies(ours).join() === testCid(2))
    assert.equal(theirs.listings, 1)
  })

  it('survives an interruption while it commits a copy', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    const mirror = start(t, theirs, ours)
    await until(() => theirs.followed !== undefined)
    ours.beforeWrite = async () => {
      theirs.cut()
      await until(() => theirs.followed!.aborted)
    }
    theirs.set(testPin(1))
    await until(() => mirror.status().error === 'the link is cut')
    assert.deepEqual(copies(ours), [testCid(1)])
  })

  it('compares everything if it has missed changes', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.set(testPin(1))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 1 && mirror.status().state === 'following')
    theirs.cut()
    await until(() => mirror.status().state === 'waiting')
    theirs.delete(testCid(1))
    for (let number = 100; number < 200; number++) theirs.set(testPin(number))
    theirs.isCut = false
    await until(() => copies(ours).length === 100 && !ours.pins.has(testCid(1)))
    assert.equal(theirs.listings, 2)
  })

  it('compares everything again if a comparison was interrupted', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.set(testPin(1))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 1 && mirror.status().state === 'following')
    theirs.cut()
    ours.delete(testCid(1))
    await until(() => mirror.status().state === 'waiting')
    theirs.hasLeader = false
    theirs.isCut = false
    await until(() => mirror.status().error === 'no leader')
    assert.equal(mirror.position, undefined, 'the next leader must compare')
    theirs.hasLeader = true
    await until(() => copies(ours).length === 1)
  })

  it('forgets the changes that it has read before a comparison', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    for (const number of [1, 2]) theirs.set(testPin(number))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 2 && mirror.status().state === 'following')
    ours.beforeWrite = () => {
      throw new Error('no quorum')
    }
    theirs.delete(testCid(1))
    await until(() => mirror.status().error === 'no quorum')
    theirs.cut()
    theirs.set(testPin(1))
    // The other datacenter does not answer, so the mirror restores this copy only when it compares both pinsets later.
    ours.delete(testCid(2))
    await until(() => mirror.status().error === 'the link is cut')
    ours.beforeWrite = () => undefined
    theirs.isCut = false
    await until(() => ours.pins.has(testCid(2)) && mirror.status().lagMs === 0)
    theirs.set(testPin(3))
    await until(() => ours.pins.has(testCid(3)))
    assert.deepEqual(copies(ours).sort(), [1, 2, 3].map(testCid).sort())
  })

  it('begins where the mirror of the previous leader has ended', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.set(testPin(1))
    theirs.set(testPin(2))
    const mirror = start(t, theirs, ours, { ...ofFirstCluster, index: 1, ownIndex: 0 })
    await until(() => mirror.position?.index === 2)
    assert.deepEqual([copies(ours), theirs.listings], [[testCid(2)], 0])
  })

  it('puts a copy in the place of a pin that is removed here', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    for (const number of [1, 2]) {
      theirs.set(testPin(number))
      ours.set(testPin(number, { name: 'own' }))
    }
    const mirror = start(t, theirs, ours)
    await until(() => mirror.status().state === 'following')
    ours.delete(testCid(1))
    await until(() => copies(ours).join() === testCid(1))
    // The other datacenter does not answer, so the mirror restores this copy only when it compares both pinsets later.
    theirs.cut()
    ours.delete(testCid(2))
    await until(() => mirror.status().state === 'waiting')
    theirs.isCut = false
    await until(() => copies(ours).length === 2)
  })

  it('keeps nothing in memory of the changes that it has copied', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    start(t, theirs, ours)
    for (let number = 1; number <= 20; number++) {
      theirs.set(testPin(number))
      await until(() => copies(ours).length === number)
    }
    assert.ok(getEventListeners(theirs.followed!, 'abort').length < 5)
  })

  it('counts the pins that are refused, and copies the others', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    ours.refuses.add(testCid(1))
    for (const number of [1, 2, 3]) theirs.set(testPin(number))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 2)
    assert.deepEqual([mirror.status().copied, mirror.status().refused], [2, 1])
    assert.equal(mirror.position, undefined, 'the next leader must try it again')
  })

  it('keeps a protected copy, and goes on', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.set(testPin(1))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 1)
    ours.set({ ...ours.pins.get(testCid(1))!, protected: true })
    theirs.delete(testCid(1))
    theirs.set(testPin(2))
    await until(() => copies(ours).length === 2)
    assert.deepEqual([mirror.status().state, mirror.status().refused], ['following', 1])
  })

  it('keeps a pin for as long as the source does, whatever its expiry is', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    const hourMs = 3_600_000
    const expiryOf = (number: number) => ours.pins.get(testCid(number))?.expireAtMs
    const expireAtMs = Date.now() + 3 * hourMs
    ours.aheadMs = 2 * hourMs
    theirs.set(testPin(1, { expireAtMs }))
    theirs.set(testPin(2, { expireAtMs: 1_000, protected: true }))
    theirs.set(testPin(3, { expireAtMs: 1_000 }))
    theirs.set(testPin(4, { expireAtMs: Date.now() + hourMs }))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 4 && mirror.status().state === 'following')
    assert.deepEqual([1, 2, 3, 4].map(expiryOf), [expireAtMs, undefined, undefined, undefined])
    assert.equal(mirror.status().refused, 0)
    theirs.set(testPin(1, { expireAtMs, protected: true }))
    await until(() => expiryOf(1) === undefined)
    theirs.set(testPin(1, { expireAtMs }))
    await until(() => expiryOf(1) === expireAtMs)
    theirs.delete(testCid(3))
    await until(() => copies(ours).length === 3)
  })

  it('keeps the copies of a rule that was removed, and drops a pin that is renamed out of the rules', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    const marks = { [MIRRORED_FROM]: 'dc1', 'mirrored-cluster': 'c1' }
    for (const [number, name] of ['videos/a', 'videos/b', 'videos/c', 'photos/a', 'photos/b'].entries()) {
      theirs.set(testPin(number, { name }))
      ours.set(testPin(number, { name, metadata: marks }))
    }
    const mirror = start(t, theirs, ours, undefined, ['photos/'])
    await until(() => mirror.status().state === 'following')
    assert.equal(copies(ours).length, 5)
    theirs.delete(testCid(1))
    theirs.set(testPin(2, { name: 'photos/c' }))
    theirs.set(testPin(3, { name: 'other' }))
    await until(() => mirror.position?.index === theirs.index)
    assert.deepEqual(copies(ours), [0, 1, 2, 4].map(testCid))
    theirs.delete(testCid(2))
    await until(() => !ours.pins.has(testCid(2)))
  })

  it('learns from the previous leader which removals here it has not seen', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.set(testPin(1))
    ours.set(testPin(1, { name: 'own' }))
    ours.delete(testCid(1))
    start(t, theirs, ours, { ...ofFirstCluster, index: 1, ownIndex: 1 })
    await until(() => copies(ours).length === 1)
    assert.equal(theirs.listings, 0)
  })
})

describe('a mirror of a datacenter that is rebuilt', { concurrency: true }, () => {
  const founded = (id: string): Founding => ({ id, foundedAtMs: Date.now() })
  /** A copy that a mirror of an older release has made an hour ago. */
  const oldCopy = (number: number): Pin =>
    testPin(number, {
      metadata: { [MIRRORED_FROM]: 'dc1', 'mirrored-cluster': 'c1' },
      timestampMs: Date.now() - 3_600_000
    })

  async function mirrored(t: TestContext, founding: Founding | undefined) {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.founding = founding
    for (const number of [1, 2, 3]) theirs.set(testPin(number))
    const mirror = start(t, theirs, ours)
    await until(() => copies(ours).length === 3 && mirror.status().state === 'following')
    return { theirs, ours, mirror }
  }

  const rebuilds = {
    'another founding ID': [founded('f1'), founded('f2')],
    'no founding ID any more': [{ id: 'f1' }, undefined],
    'an ID from its bootstrap, after it has answered without one': [undefined, founded('f2')]
  } as const
  for (const [what, [before, after]] of Object.entries(rebuilds))
    it(`keeps its copies and follows if the source has ${what}`, async (t) => {
      const { theirs, ours, mirror } = await mirrored(t, before)
      theirs.rebuild(after)
      await until(() => mirror.status().orphaned === 3)
      assert.match(mirror.status().error, /dc1 was rebuilt or recovered, and has lost 3 pins/)
      theirs.set(testPin(1))
      theirs.set(testPin(2, { mode: 'direct' }))
      await until(() => mirror.status().orphaned === 2)
      assert.equal(ours.pins.get(testCid(2))?.mode, 'recursive')
      theirs.delete(testCid(1))
      theirs.delete(testCid(2))
      await until(() => mirror.position?.index === theirs.index)
      assert.deepEqual(copies(ours), [2, 3].map(testCid))
    })

  it('takes the first founding ID for no rebuild, rewrites nothing, and still protects the copies', async (t) => {
    const { theirs, ours, mirror } = await mirrored(t, undefined)
    theirs.founding = { id: 'f1' }
    theirs.delete(testCid(1))
    await until(() => copies(ours).length === 2 && ours.record?.foundingId === 'f1')
    assert.deepEqual([mirror.status().copied, mirror.status().orphaned], [3, undefined])
    theirs.rebuild(undefined)
    await until(() => mirror.status().orphaned === 2)
  })

  it('tells by the age of the copies of an older release whether they precede the cluster', async (t) => {
    for (const [foundedAtMs, left] of [
      [Date.now(), [1, 2]],
      [1_000, [1]]
    ] as const) {
      const [theirs, ours] = [new Datacenter(), new Datacenter()]
      theirs.founding = { id: 'f1', foundedAtMs }
      theirs.set(testPin(1))
      for (const number of [1, 2]) ours.set(oldCopy(number))
      const mirror = start(t, theirs, ours)
      await until(() => mirror.status().state === 'following')
      assert.deepEqual(copies(ours), left.map(testCid))
    }
  })

  it('removes nothing if the source is rebuilt between the question for its IDs and the list', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.founding = { id: 'f1' }
    theirs.beforeList = () => Object.assign(theirs, { founding: founded('f2') })
    ours.set(oldCopy(1))
    const mirror = start(t, theirs, ours)
    await until(() => mirror.status().orphaned === 1)
  })

  it('raises the alert after a restart while the source is down', async (t) => {
    const [theirs, ours] = [new Datacenter(), new Datacenter()]
    theirs.cut()
    ours.record = { clusterId: 'c1', foundingId: 'f2', mark: 'c1-2' }
    ours.set(oldCopy(1))
    const mirror = start(t, theirs, ours)
    await until(() => mirror.status().orphaned === 1)
  })

  it('keeps or releases the copies as the operator decides, and asks again after the next rebuild', async (t) => {
    const { theirs, ours, mirror } = await mirrored(t, founded('f1'))
    await assert.rejects(mirror.decide('release', {}), { code: 'bad-request' })
    theirs.rebuild(founded('f2'))
    theirs.set(testPin(1))
    await until(() => mirror.status().orphaned === 2)
    await mirror.decide('keep', {})
    await until(() => mirror.position?.source.includes('keep') === true)
    assert.deepEqual([mirror.status().error, copies(ours).length], ['', 3])
    await mirror.decide('release', {})
    await until(() => mirror.status().orphaned === undefined)
    assert.deepEqual(copies(ours), [testCid(1)])
    theirs.rebuild(founded('f3'))
    await until(() => mirror.status().orphaned === 1 && mirror.status().decision === undefined)
  })

  it('raises no alert after a recovery that has lost no pin', async (t) => {
    const { theirs, ours, mirror } = await mirrored(t, founded('f1'))
    theirs.clusterId = 'c2'
    theirs.delete(testCid(1))
    theirs.set(testPin(1))
    theirs.cut()
    theirs.isCut = false
    await until(() => mirror.position?.source.includes('c2') === true)
    theirs.delete(testCid(2))
    await until(() => copies(ours).length === 2)
    assert.equal(mirror.status().error, '')
  })
})
