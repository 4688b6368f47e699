/** When a thread collects its garbage to return memory. */

import assert from 'node:assert/strict'
import { performance } from 'node:perf_hooks'
import { afterEach, beforeEach, describe, it, mock } from 'node:test'
import { returnMemoryWhenIdle } from '../src/idle-memory.ts'

const CHECK_MS = 2000
const FIRST_MS = 10_000
const HALF_MINUTE_MS = 30_000
const { gc } = globalThis

/** The buffers are kept until the process ends. If V8 freed those of one test during the next one, the memory would not grow there. */
const buffers: Buffer[] = []
const grow = (): void => void buffers.push(Buffer.alloc(64 * 1024 * 1024))
// A process that has loaded little code holds too little memory for a first collection.
grow()

describe('the memory of a thread', () => {
  let collections: number
  let utilization: number
  let cpuMs: number
  let stop: () => void

  beforeEach(() => {
    collections = 0
    globalThis.gc = (() => collections++) as unknown as NonNullable<typeof gc>
    mock.timers.enable({ apis: ['setInterval'] })
    mock.method(performance, 'eventLoopUtilization', () => ({ idle: 0, active: 0, utilization }))
    cpuMs = 0
    mock.method(process, 'cpuUsage', () => ({ user: 1000 * cpuMs, system: 0 }))
    stop = returnMemoryWhenIdle()
  })
  afterEach(() => {
    stop()
    mock.timers.reset()
    mock.restoreAll()
    if (gc === undefined) Reflect.deleteProperty(globalThis, 'gc')
    else globalThis.gc = gc
  })

  it('is returned when the thread is idle, and not while it works', () => {
    utilization = 0.5
    mock.timers.tick(FIRST_MS)
    utilization = 0.01
    mock.timers.tick(FIRST_MS - CHECK_MS)
    assert.equal(collections, 0)
    mock.timers.tick(CHECK_MS)
    assert.equal(collections, 1)
  })

  it('is not returned while other threads work', () => {
    utilization = 0.01
    cpuMs += CHECK_MS
    mock.timers.tick(FIRST_MS)
    assert.equal(collections, 0)
    mock.timers.tick(CHECK_MS)
    assert.equal(collections, 1)
  })

  it('is returned again only after it has grown, and half a minute later at the earliest', () => {
    utilization = 0
    mock.timers.tick(FIRST_MS + HALF_MINUTE_MS)
    assert.equal(collections, 1)
    grow()
    mock.timers.tick(CHECK_MS)
    assert.equal(collections, 2)
    grow()
    mock.timers.tick(HALF_MINUTE_MS - CHECK_MS)
    assert.equal(collections, 2)
    mock.timers.tick(CHECK_MS)
    assert.equal(collections, 3)
  })

  it('is not returned again during short pauses of the work', () => {
    utilization = 0
    mock.timers.tick(FIRST_MS)
    grow()
    for (let pause = 0; pause < 3; pause++) {
      utilization = 0.5
      mock.timers.tick(CHECK_MS)
      utilization = 0
      mock.timers.tick(HALF_MINUTE_MS - CHECK_MS)
    }
    assert.equal(collections, 1)
    mock.timers.tick(CHECK_MS)
    assert.equal(collections, 2)
  })

  it('is not returned any more after the end', () => {
    utilization = 0
    stop()
    mock.timers.tick(FIRST_MS)
    assert.equal(collections, 0)
  })
})
