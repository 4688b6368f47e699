import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type ClockReading, ClusterClock, clusterClock } from '@quorate/rules'
import { ClockWatch } from '../../../src/cluster/consensus/clock-watch.ts'
import { onClusterTime } from '../../../src/cluster/consensus/removal-time.ts'
import { encodeOperation } from '../../../src/state/log/ops.ts'
import { decodeOperation } from '../../../src/state/log/read-op.ts'

const HOUR_MS = 3_600_000
const inHours = (ms: number): number => Math.round((ms - Date.now()) / HOUR_MS) + 0
const timesOf = (clock: ClusterClock): number[] => [clock.earliest(), clock.now(), clock.after(0)].map(inHours)

const reading = (hours: number): ClockReading => ({
  timeMs: Date.now() + hours * HOUR_MS,
  systemMs: Date.now(),
  elapsedMs: performance.now(),
  errorMs: 0
})

function clockWith(...hours: number[]): ClusterClock {
  const clock = new ClusterClock()
  clock.set(hours.map(reading), true)
  return clock
}

describe('the clock of the cluster', () => {
  it('is that of most servers', () => {
    assert.deepEqual(timesOf(clockWith(3, 3)), [3, 3, 3])
    assert.deepEqual(timesOf(clockWith(-3, -3)), [-3, -3, -3])
    assert.deepEqual(timesOf(clockWith(0, 100)), [0, 0, 0])
    assert.deepEqual(timesOf(clockWith(3, 3, 3)), [3, 3, 3])
  })

  it('sets deadlines by the later of two clocks, and judges them by the earlier', () => {
    assert.deepEqual(timesOf(clockWith(3)), [0, 0, 3])
    assert.deepEqual(timesOf(clockWith(-3)), [-3, 0, 0])
  })

  it('lets no deadline pass and sets none while the time is unknown', () => {
    const clock = clockWith(0, 0)
    clock.forget()
    assert.equal(clock.hasPassed(Date.now() - 1000 * HOUR_MS), false)
    assert.throws(() => clock.after(HOUR_MS), { code: 'not-ready' })
  })

  it('does not follow a jump of the system clock in the direction that would release content', (t) => {
    const clock = clockWith(0, 0)
    const nowMs = Date.now()
    const now = t.mock.method(Date, 'now', () => nowMs + 3 * HOUR_MS)
    assert.equal(clock.hasPassed(nowMs + HOUR_MS), false)
    now.mock.mockImplementation(() => nowMs - 3 * HOUR_MS)
    assert.ok(clock.after(HOUR_MS) >= nowMs + HOUR_MS - 1000)
  })
})

describe('the watch of the clocks', () => {
  const status = (id: string, hours: number | undefined) =>
    hours === undefined
      ? { id, error: 'it does not answer', notes: [] }
      : { id, error: '', notes: [], clockMs: Date.now() + hours * HOUR_MS }
  const parts = { servers: () => ['a', 'b', 'c'], connected: () => new Set(['a', 'b', 'c']) }

  it('knows the time on a server only when another server has answered', async () => {
    const clock = new ClusterClock()
    const asked = Promise.withResolvers<void>()
    const hours: Record<string, number> = {}
    const one = async (id: string) => {
      setImmediate(asked.resolve)
      return status(id, hours[id])
    }
    await using watch = new ClockWatch({ ...parts, clock, id: 'a', ask: { one } })
    await asked.promise
    assert.equal(clock.isKnown, false)
    hours.b = 3
    watch.wake()
    await clock.whenKnown(undefined)
    assert.deepEqual(timesOf(clock), [0, 0, 3])
  })

  it('reads the clock of a current server from its field', async () => {
    const clock = new ClusterClock()
    const one = async (id: string) => ({ id, error: '', notes: [], clockMs: Date.now() + 3 * HOUR_MS })
    await using _watch = new ClockWatch({ ...parts, servers: () => ['a', 'b'], clock, id: 'a', ask: { one } })
    await clock.whenKnown(undefined)
    assert.equal(timesOf(clock).at(-1), 3)
  })

  it('uses the own clock of the only voter, if no other server answers', { timeout: 5_000 }, async () => {
    const clock = new ClusterClock()
    const one = async (id: string) => status(id, undefined)
    await using _watch = new ClockWatch({ ...parts, clock, id: 'a', ask: { one }, isOnlyVoter: () => true })
    await clock.whenKnown(undefined)
    assert.deepEqual(timesOf(clock), [0, 0, 0])
  })

  it('counts the clock of a client only if one of several servers has answered', async () => {
    for (const [hours, expected] of [
      [
        [3, 3, 100],
        [3, 3, 3]
      ],
      [[3], [0, 0, 3]]
    ] as const) {
      const clock = new ClusterClock()
      const all = async function* () {
        yield* parts.servers().map((id, at) => status(id, hours[at]))
      }
      await using _watch = new ClockWatch({ ...parts, clock, id: 'client', ask: { all } })
      await clock.whenKnown(undefined)
      assert.deepEqual(timesOf(clock), expected)
    }
  })
})

describe('a removal that was dated by a wrong clock', () => {
  for (const hours of [-3, 3])
    it(`gets the time of the cluster if its clock is off by ${hours} hours`, async () => {
      clusterClock.set([], true)
      const removedAtMs = Date.now() + hours * HOUR_MS
      const removal = { removedAtMs, keptUntilMs: removedAtMs + 2 * HOUR_MS, by: 'ann' }
      const cid = 'QmRE7SM5EgjXQyaXAn89duKaN8v23iKpBe6DMAGQ8h4iDX'
      const stamp = { session: 7, sequence: 2, answeredThrough: 1 }
      const sent = encodeOperation({ kind: 'unpin', cid, removal, scope: { claimant: 'owner:ann' } }, stamp)
      const dated = decodeOperation(await onClusterTime(sent, removal, new AbortController().signal))
      assert.deepEqual([dated.removal!.removedAtMs, dated.removal!.keptUntilMs!].map(inHours), [0, 2])
      assert.deepEqual({ ...dated, removal: dated.removal!.by }, { ...decodeOperation(sent), removal: 'ann' })
    })
})
