import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Pin } from '@quorate/client/api'
import { Expiry, type ExpiryComponents } from '../../../src/pins/placement/expiry.ts'
import { ChangeFeed } from '../../../src/state/pins/change-feed.ts'
import { silent, until } from '../../cluster/consensus/fakes.ts'
import { stream, testCid, testPin } from '../../state/fixtures.ts'
import { FakePinset } from '../tracker/fakes.ts'

const TEMPLATE = testPin(0)
const claimed = (pin: Pin) => ({ pin, claims: [{ claimant: 'operators' as const, pin }] })

/** The leader of a cluster with a clock that the test moves. */
class Leader {
  nowMs = 1_000
  /** How far the clock of the leader is ahead of the others. */
  aheadMs = 0
  pause: string | undefined
  reads = 0
  ticks = 0
  timeRequests = 0
  readonly unpinned: string[] = []
  readonly #pinset = new FakePinset()
  readonly #changes = new ChangeFeed(0)
  readonly expiry = new Expiry(
    {
      raft: {
        on: () => () => undefined,
        status: () => {
          this.ticks++
          return { role: 'leader' }
        }
      } as unknown as ExpiryComponents['raft'],
      consensus: {
        logUnpinUnchanged: async ({ cid }: Pin) => {
          this.unpin(cid)
          return true
        }
      } as unknown as ExpiryComponents['consensus'],
      pinset: {
        claims: async (cid) => (this.#pinset.pins.has(cid) ? claimed(this.#pinset.pins.get(cid)!) : undefined),
        count: () => this.#pinset.count(),
        owners: { having: () => stream([]), onPending: () => () => undefined },
        listClaims: () => {
          this.reads++
          return stream([...this.#pinset.pins.values()].map(claimed))
        }
      },
      shards: {} as ExpiryComponents['shards'],
      follow: (listener) => this.#changes.follow(listener),
      commonTime: async () => {
        this.timeRequests++
        return this.nowMs
      },
      pausedFor: () => this.pause,
      followsSource: ({ pin }) => pin.name === 'copy',
      logger: silent,
      now: () => this.nowMs + this.aheadMs
    },
    1
  )

  pin(number: number, more: Partial<Pin>): void {
    const pin = testPin(number, more)
    this.#pinset.pins.set(pin.cid, pin)
    this.#changes.publish({ type: 'pin', pin }, number)
  }

  /** Publishes a change without storing the pin. */
  announce(cid: string, expireAtMs: number): void {
    this.#changes.publish({ type: 'pin', pin: { ...TEMPLATE, cid, expireAtMs } }, 0)
  }

  unpin(cid: string): void {
    const pin = this.#pinset.pins.get(cid)!
    this.#pinset.pins.delete(cid)
    this.#changes.publish({ type: 'unpin', cid, pin }, 100 + this.unpinned.push(cid))
  }
}

describe('expired pins', () => {
  it('stay during a migration, because a peer that has not joined may have a newer pin', async () => {
    const leader = new Leader()
    leader.pause = 'a peer is missing'
    leader.pin(1, { expireAtMs: 500 })
    leader.expiry.start()
    await until(() => leader.ticks > 10)
    assert.deepEqual(leader.unpinned, [])
    leader.pause = undefined
    await until(() => leader.unpinned.length === 1)
    await leader.expiry.stop()
  })

  it('stay if they are copies that a mirror removes together with their source', async () => {
    const leader = new Leader()
    leader.pin(1, { expireAtMs: 500, name: 'copy' })
    leader.pin(2, { expireAtMs: 500 })
    leader.expiry.start()
    await until(() => leader.unpinned.includes(testCid(2)))
    await leader.expiry.stop()
    assert.deepEqual(leader.unpinned, [testCid(2)])
  })

  it('are unpinned, and the pinset is read only once', async () => {
    const leader = new Leader()
    leader.pin(1, { expireAtMs: 5_000 })
    leader.expiry.start()
    await until(() => leader.ticks > 10)
    assert.equal(leader.reads, 1)
    leader.pin(2, { expireAtMs: 3_000 })
    leader.nowMs = 4_000
    await until(() => leader.unpinned.length === 1)
    leader.nowMs = 6_000
    await until(() => leader.unpinned.length === 2)
    await leader.expiry.stop()
    assert.deepEqual(leader.unpinned, [testCid(2), testCid(1)])
    assert.equal(leader.reads, 1)
  })

  it('are unpinned in time if there are more than the leader can remember', async () => {
    const leader = new Leader()
    leader.expiry.start()
    await until(() => leader.ticks > 10)
    // Only three of these pins exist, which keeps the test quick.
    for (let number = 10; number < 100_020; number++) leader.announce(`pin ${number}`, 10_000 + number)
    leader.pin(1, { expireAtMs: 5_000 })
    leader.pin(2, { expireAtMs: 90_000 })
    leader.pin(3, { expireAtMs: 500_000 })
    for (const [nowMs, reads] of [
      [5_000, 1],
      [90_000, 2],
      [500_000, 2]
    ] as const) {
      const count = leader.unpinned.length
      leader.nowMs = nowMs
      await until(() => leader.unpinned.length > count)
      assert.equal(leader.reads, reads)
    }
    await leader.expiry.stop()
    assert.deepEqual(leader.unpinned, [1, 2, 3].map(testCid))
  })
})

describe('a pin that has expired only by the clock of the leader', () => {
  it('is kept until it has expired by the clocks of the others', async () => {
    const leader = new Leader()
    leader.aheadMs = 10_000
    leader.pin(1, { expireAtMs: 5_000 })
    leader.expiry.start()
    await until(() => leader.timeRequests > 2)
    assert.deepEqual(leader.unpinned, [])
    leader.nowMs = 5_000
    await until(() => leader.unpinned.length === 1)
    await leader.expiry.stop()
  })
})
