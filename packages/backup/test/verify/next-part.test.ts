import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { createBackup } from '../../src/create/create-backup.ts'
import { verifyNextPart } from '../../src/verify/next-part.ts'
import { isInPart } from '../../src/verify/part.ts'
import { MemorySource } from '../support/memory-source.ts'
import { MemoryTarget } from '../support/memory-target.ts'

const signal = new AbortController().signal
const DAY_MS = 86_400_000
const FILES = 60

describe('verifyNextPart', () => {
  let source: MemorySource
  let target: MemoryTarget
  const backUp = () => createBackup({ source, target }, { carBytes: 1 }, signal)
  /** Each call shares only the files with the one before, like another server. */
  async function verifyOn(day: number, withinDays = 7, before?: MemoryTarget['before']) {
    const opened = new MemoryTarget(target.files)
    if (before !== undefined) opened.before = before
    const options = { withinMs: withinDays * DAY_MS, intervalMs: DAY_MS, nowMs: (1000 + day) * DAY_MS }
    const report = await verifyNextPart(opened, options, signal)
    const read = new Set(opened.log.filter((line) => line.startsWith('get blocks/')).map((line) => line.slice(4)))
    return { ...report, read }
  }
  beforeEach(async () => {
    source = new MemorySource()
    target = new MemoryTarget()
    for (let at = 0; at < FILES; at++) source.pin(source.leaf(`leaf ${at}`))
    await backUp()
  })

  it('reads a part each time, and every file within the stated time', async () => {
    const readOn = new Map(target.paths('blocks').map((path) => [path, -1]))
    const ids = new Set<string>()
    for (const day of [0, 1, 1.01, 2, 2.5, 3.5, 4.5, 5, 6, 7, 7.3, 8.3, 9, 10, 11, 12, 13, 14, 15]) {
      for (const last of readOn.values()) assert.ok(day - last <= 7, `day ${day}`)
      const { read, targetId } = await verifyOn(day)
      assert.ok(read.size < FILES / 2)
      for (const path of read) readOn.set(path, day)
      ids.add(targetId)
    }
    assert.equal(ids.size, 1)
  })

  it('makes up for missed and failed runs, and goes on after a clock has gone back', async () => {
    const first = await verifyOn(0)
    await assert.rejects(verifyOn(3, 7, (_, path) => assert.ok(!path.startsWith('blocks/'))))
    assert.equal(first.read.union((await verifyOn(5.01)).read).size, FILES)
    const read = new Set<string>()
    for (let day = -100; day < -93; day++) for (const path of (await verifyOn(day)).read) read.add(path)
    assert.equal(read.size, FILES)
  })

  it('reads everything if the time is short, or its record is unreadable', async () => {
    for (const withinDays of [0.5, 1, 2]) assert.equal((await verifyOn(0, withinDays)).read.size, FILES)
    const time = new Date(1000 * DAY_MS).toISOString()
    for (const text of ['', 'null', JSON.stringify({ id: '0'.repeat(16), position: -1, time })]) {
      await target.put('verified.json', [Buffer.from(text)])
      assert.equal((await verifyOn(0)).read.size, FILES)
    }
  })

  it('reports damage in each later run, until a backup has repaired it', async () => {
    const [path] = target.paths('blocks')
    target.flip(path!, -1)
    assert.equal((await verifyOn(0, 1)).damage.length, 1)
    assert.deepEqual(
      (await verifyOn(0)).damage.map((damage) => damage.path),
      [path]
    )
    await backUp()
    const { damage, affected } = await verifyOn(0)
    assert.deepEqual([damage, affected], [[], []])
  })

  it('reads a part again if its damage could not be marked', async () => {
    await verifyOn(0)
    target.flip(target.paths('blocks')[0]!, -1)
    const { unrecorded } = await verifyOn(9, 7, (operation, path) =>
      assert.ok(operation !== 'put' || !path.startsWith('retired/'), 'full')
    )
    assert.equal(unrecorded, 'full')
    assert.equal((await verifyOn(9)).damage.length, 1)
  })
})

describe('the parts of a target', () => {
  it('leave out no file at their borders', () => {
    for (const count of [1, 2, 3, 7, 1000]) {
      const parts = Array.from({ length: count }, (_, at) => ({ from: at / count, share: 1 / count }))
      for (const position of parts.flatMap(({ from }) => [-1, 0, 1].map((step) => (from * 2 ** 32 + step) >>> 0))) {
        const path = `blocks/${position.toString(16).padStart(8, '0')}`
        assert.ok([1, 2].includes(parts.filter((part) => isInPart(path, part)).length), path)
      }
    }
  })
})
