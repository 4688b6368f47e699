import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, utimes, writeFile } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it, mock } from 'node:test'
import type { Logger } from '@quorate/base'
import { type ClockReading, ClusterClock, TrustedTime } from '@quorate/rules'
import { keepTrustedTime, readTrustedTime } from '../../../src/cluster/consensus/clock-file.ts'
import { ClockWatch } from '../../../src/cluster/consensus/clock-watch.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS
const YEAR_MS = 365 * DAY_MS

/** The true time, the error of the system clock, and the running time. */
let [trueMs, skewMs, elapsedMs] = [0, 0, 0]
let suspendedMs = 0
let trusted: TrustedTime
let clock: ClusterClock

function start(time = new TrustedTime(trusted.record)): void {
  trusted = time
  clock = new ClusterClock()
  clock.forget(trusted)
  clock.set([], true)
  clock.doubt()
}

function run(ms: number): void {
  clock.doubt()
  trueMs += ms
  elapsedMs += ms
  clock.doubt()
}

const waitMinutes = (): number => clock.doubt().removalWaitMs / MINUTE_MS
/** Returns the errors of the time that ends deadlines, of the time for tokens, and of the time that sets deadlines. */
const errorsOf = (of = clock): number[] => [of.earliest(), of.now(), of.after(0)].map((ms) => ms - trueMs)
const reading = (errorMs = 0): ClockReading => ({
  timeMs: trueMs + errorMs,
  systemMs: Date.now(),
  elapsedMs,
  errorMs: 0
})

beforeEach(() => {
  ;[trueMs, skewMs, elapsedMs, suspendedMs] = [Date.UTC(2030, 0), 0, 0, 0]
  mock.method(Date, 'now', () => trueMs + skewMs)
  mock.method(performance, 'now', () => elapsedMs)
  mock.method(os, 'uptime', () => (elapsedMs + suspendedMs) / 1000)
  syncBuiltinESMExports()
  start(new TrustedTime({ timeMs: trueMs }))
})
afterEach(() => mock.restoreAll())

describe('the clock of a lone server', () => {
  for (const jumpMs of [YEAR_MS, 3 * HOUR_MS, -3 * HOUR_MS, -YEAR_MS]) {
    const later = Math.max(0, jumpMs)
    it(`spans both times after a jump of ${jumpMs / HOUR_MS} hours, until the clock returns`, () => {
      skewMs = jumpMs
      run(MINUTE_MS)
      start()
      assert.deepEqual([waitMinutes(), errorsOf()], [59, [Math.min(0, jumpMs), later, later]])
      skewMs = 0
      assert.deepEqual([waitMinutes(), errorsOf()], [0, [0, 0, 0]])
    })

    it(`accepts a jump of ${jumpMs / HOUR_MS} hours after an hour of running time, however often it restarts`, () => {
      skewMs = jumpMs
      for (let minutes = 60; minutes > 0; minutes--) {
        assert.equal(waitMinutes(), minutes)
        trueMs += 1000
        start()
        run(MINUTE_MS)
      }
      assert.deepEqual([waitMinutes(), errorsOf()], [0, [jumpMs, jumpMs, jumpMs]])
    })
  }

  it('does not wait after a night, whether it was stopped or suspended, but after a week', () => {
    for (const [pauseMs, minutes] of [
      [14 * HOUR_MS, 0],
      [7 * DAY_MS, 60]
    ] as const) {
      trueMs += pauseMs
      suspendedMs += pauseMs
      assert.equal(waitMinutes(), minutes)
      run(HOUR_MS)
      trueMs += pauseMs
      start()
      assert.equal(waitMinutes(), minutes)
      run(HOUR_MS)
    }
  })

  it('gives a second jump its own hour', () => {
    trueMs += 7 * DAY_MS
    start()
    run(59 * MINUTE_MS)
    skewMs = YEAR_MS
    assert.equal(waitMinutes(), 61)
    run(MINUTE_MS)
    assert.deepEqual([waitMinutes(), errorsOf()[0]], [60, 0])
  })

  it('adds up small jumps', () => {
    for (; skewMs < 3 * HOUR_MS; skewMs += 9 * MINUTE_MS) run(2000)
    assert.ok(errorsOf()[0]! < 10 * MINUTE_MS)
  })

  it('is shared with a client, whose deadlines are not dated in the past', async () => {
    const serverMs = trueMs - YEAR_MS
    const all = async function* () {
      yield { id: 'a', error: '', notes: [], clockMs: serverMs, removalWaitMs: HOUR_MS, trustedClockMs: trueMs }
    }
    const parts = { id: 'client', servers: () => ['a'], connected: () => new Set(['a']), ask: { all } }
    await using _watch = new ClockWatch({ ...parts, clock })
    await clock.whenKnown(undefined)
    assert.deepEqual(errorsOf(), [-YEAR_MS, 0, 0])
  })
})

describe('a jump on one of several servers', () => {
  it('needs no wait once another server confirms it', () => {
    clock.set([reading(), reading()], true)
    skewMs = YEAR_MS
    assert.deepEqual([waitMinutes(), errorsOf()[0]], [60, 0])
    clock.set([reading(YEAR_MS)], true)
    assert.deepEqual([waitMinutes(), errorsOf()], [0, [YEAR_MS, YEAR_MS, YEAR_MS]])
  })

  it('is doubted when the server that disagreed has left the cluster', () => {
    skewMs = YEAR_MS
    clock.set([reading()], true)
    run(DAY_MS)
    clock.set([], true)
    assert.deepEqual([waitMinutes(), errorsOf()[0]], [60, 0])
  })
})

describe('clock.json', () => {
  const warnings: unknown[] = []
  const logger = { info: () => undefined, warn: (fields: unknown) => warnings.push(fields) } as unknown as Logger
  const store = async (): Promise<void> => await keepTrustedTime(folder, clock, trusted, logger)[Symbol.asyncDispose]()
  let folder: string
  beforeEach(async () => {
    folder = await mkdtemp(join(os.tmpdir(), 'quorate-clock-'))
  })
  afterEach(() => rm(folder, { recursive: true }))

  it('carries the wait across a restart', async () => {
    skewMs = YEAR_MS
    run(20 * MINUTE_MS)
    await store()
    start(await readTrustedTime(folder, false))
    assert.deepEqual([waitMinutes(), errorsOf()[0]], [40, 0])
  })

  it('lets no deadline pass for an hour if it is missing or damaged, except in a new cluster', async () => {
    start(await readTrustedTime(folder, true))
    assert.equal(waitMinutes(), 0)
    for (const content of [undefined, '{"timeMs":']) {
      if (content !== undefined) await writeFile(join(folder, 'clock.json'), content)
      start(await readTrustedTime(folder, false))
      run(59 * MINUTE_MS)
      assert.deepEqual([clock.doubt(), clock.earliest()], [{ removalWaitMs: MINUTE_MS }, 0])
      run(MINUTE_MS)
      assert.deepEqual(errorsOf(), [0, 0, 0])
    }
  })

  it('is replaced by the time of the tracker’s files in the folder of an earlier release', async () => {
    await mkdir(join(folder, 'tracker'))
    await writeFile(join(folder, 'tracker/LOG'), '')
    await utimes(join(folder, 'tracker/LOG'), new Date(Date.now()), new Date(Date.now()))
    for (const [jumpMs, minutes] of [
      [0, 0],
      [YEAR_MS, 60]
    ] as const) {
      skewMs = jumpMs
      start(await readTrustedTime(folder, false))
      assert.equal(waitMinutes(), minutes)
    }
  })

  it('does not stop the server if it cannot be written', async () => {
    await mkdir(join(folder, 'clock.json'))
    warnings.length = 0
    await store()
    assert.equal(warnings.length, 1)
  })
})
