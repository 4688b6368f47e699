import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Health } from '../../src/core/types.ts'
import { HealthMonitor } from '../../src/driver/health.ts'
import { ManualClock } from '../support/manual-clock.ts'

const TICK_MS = 25
const TIMEOUT_MS = 450

class Patient {
  readonly clock = new ManualClock()
  readonly changes: Health[] = []
  readonly causes: string[] = []
  readonly monitor: HealthMonitor
  #finish: (() => void)[] = []

  constructor(toleratedWriteMs?: number) {
    this.monitor = new HealthMonitor({
      clock: this.clock,
      electionTimeoutMs: TIMEOUT_MS,
      tickMs: TICK_MS,
      toleratedWriteMs: () => toleratedWriteMs,
      onChanged: (health, cause) => {
        this.changes.push(health)
        this.causes.push(cause)
      }
    })
    this.monitor.tick()
  }

  /** Lets time pass, with a timer at regular intervals. */
  live(ms: number, everyMs = TICK_MS): void {
    for (let passed = 0; passed < ms; passed += everyMs) {
      this.clock.jump(everyMs)
      this.monitor.tick()
    }
  }

  readonly #storage = this.#watched()

  #watched(): { persist: (batch: never) => Promise<void> } {
    const held = { persist: () => new Promise<void>((resolve) => this.#finish.push(resolve)) }
    return { persist: (batch) => this.monitor.watch(held).persist(batch) }
  }

  /** Makes one write that takes this long. */
  async write(ms: number): Promise<void> {
    const done = this.#storage.persist({ hardState: undefined, truncateFrom: undefined, entries: [] } as never)
    this.live(ms)
    for (const finish of this.#finish.splice(0)) finish()
    await done
  }

  /** Makes one fast write while the event loop is blocked for this long. */
  async writeDuringPause(ms: number): Promise<void> {
    const done = this.#storage.persist({ hardState: undefined, truncateFrom: undefined, entries: [] } as never)
    this.clock.jump(ms)
    for (const finish of this.#finish.splice(0)) finish()
    await done
    this.monitor.tick()
  }

  /** Makes a write that never ends. */
  hang(): void {
    void this.#storage.persist({ hardState: undefined, truncateFrom: undefined, entries: [] } as never)
  }
}

describe('HealthMonitor', () => {
  it('is good while writes are fast and timers are on time', async () => {
    const patient = new Patient()
    for (let i = 0; i < 200; i++) await patient.write(TICK_MS)
    assert.equal(patient.monitor.health, 'good')
    assert.deepEqual(patient.changes, [])
  })

  it('becomes worse while a write hangs, before the write has taken an election timeout', () => {
    const patient = new Patient()
    patient.hang()
    patient.live(200)
    assert.deepEqual(patient.changes, [])
    patient.live(50)
    assert.deepEqual(patient.changes, ['degraded'])
    patient.live(150)
    assert.deepEqual(patient.changes, ['degraded', 'unfit'])
  })

  it('is only degraded by tolerated writes, and unfit after several longer ones or on a full disk', async () => {
    const [failing, full] = [new Patient(3000), new Patient(3000)]
    for (const patient of [failing, full]) {
      for (const ms of [1000, 1000, 1000, 2900, 1000]) await patient.write(ms)
      assert.deepEqual(patient.changes, ['degraded'])
      assert.match(patient.causes[0]!, /its disk is slow/)
    }
    for (let i = 0; i < 3; i++) await failing.write(2000)
    full.monitor.setSpace('none')
    full.live(TICK_MS)
    assert.deepEqual([failing.monitor.health, full.monitor.health], ['unfit', 'unfit'])
  })

  it('does not change because of one slow write', async () => {
    const patient = new Patient()
    await patient.write(200)
    for (let i = 0; i < 20; i++) await patient.write(TICK_MS)
    assert.deepEqual(patient.changes, [])
  })

  it('becomes worse if slow writes happen repeatedly, even if they are few', async () => {
    const patient = new Patient()
    for (let i = 0; i < 5; i++) await patient.write(200)
    assert.deepEqual(patient.changes, ['degraded'])
  })

  it('becomes good only after the measurements were good for ten election timeouts', async () => {
    const patient = new Patient()
    for (let i = 0; i < 5; i++) await patient.write(200)
    assert.equal(patient.monitor.health, 'degraded')
    for (let i = 0; i < 100; i++) await patient.write(TICK_MS)
    assert.equal(patient.monitor.health, 'degraded')
    for (let i = 0; i < 1000; i++) await patient.write(TICK_MS)
    assert.deepEqual(patient.changes, ['degraded', 'good'])
  })

  it('becomes worse if the event loop is always late, but not after one pause', () => {
    const pausing = new Patient()
    pausing.live(1000)
    pausing.live(400, 400)
    pausing.live(1000)
    assert.deepEqual(pausing.changes, [])
    const late = new Patient()
    late.live(20_000, TICK_MS + 200)
    assert.deepEqual(late.changes, ['degraded'])
  })

  it('never becomes unfit because of a late event loop, because all nodes on the machine have the same problem', () => {
    const late = new Patient()
    late.live(60_000, 2 * TIMEOUT_MS)
    assert.deepEqual(late.changes, ['degraded'])
  })

  it('does not count the time for which the event loop was late as time of the disk', async () => {
    const patient = new Patient()
    for (let i = 0; i < 20; i++) {
      await patient.write(TICK_MS)
      await patient.writeDuringPause(400)
      patient.live(2000)
    }
    assert.deepEqual(patient.changes, [])
  })

  it('says which measure has made it worse', () => {
    const [slow, late, full] = [new Patient(), new Patient(), new Patient()]
    slow.hang()
    slow.live(TIMEOUT_MS)
    assert.match(slow.causes[0]!, /^its disk is slow: a write takes about \d+ ms$/)
    late.live(20_000, TICK_MS + 200)
    assert.match(late.causes[0]!, /^its processor is overloaded: timers run \d+ ms late/)
    for (const space of ['low', 'none'] as const) {
      full.monitor.setSpace(space)
      full.live(TICK_MS)
    }
    assert.deepEqual(full.causes, ['its disk is nearly full', 'its disk is full'])
  })

  it('is degraded while the disk is nearly full, and unfit when it is full', () => {
    const patient = new Patient()
    patient.monitor.setSpace('low')
    patient.live(TICK_MS)
    assert.deepEqual(patient.changes, ['degraded'])
    patient.monitor.setSpace('none')
    patient.live(TICK_MS)
    assert.deepEqual(patient.changes, ['degraded', 'unfit'])
    patient.monitor.setSpace('enough')
    patient.live(TIMEOUT_MS * 10)
    assert.equal(patient.monitor.health, 'unfit')
    patient.live(2 * TICK_MS)
    assert.deepEqual(patient.changes, ['degraded', 'unfit', 'good'])
  })
})
