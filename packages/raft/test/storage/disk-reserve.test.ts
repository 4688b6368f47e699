/** A full disk in memory: how the log reacts, and what the reserve reports. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { openDiskReserve } from '@quorate/base/disk'
import type { SpaceLeft } from '../../src/ports.ts'
import { countBoot } from '../../src/storage/boot-counter.ts'
import { openSegmentLog } from '../../src/storage/segment-log.ts'
import { ManualClock } from '../support/manual-clock.ts'
import { LimitedFileSystem } from './limited-file-system.ts'
import { emptyState, entriesAfter, type LogState, lastIndexOf, pictureOf } from './log-model.ts'

const settle = async (): Promise<void> => {
  for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate)
}

async function startReserve(disk: LimitedFileSystem, ballastBytes: number, releasesEarly = true) {
  const clock = new ManualClock()
  const told: SpaceLeft[] = []
  const { folder, fileSystem } = disk
  await fileSystem.makeFolder(folder)
  const reserve = openDiskReserve({ folder, fileSystem, clock, ballastBytes, releasesEarly, intervalMs: 100 })
  reserve.start((space) => told.push(space))
  const look = async (): Promise<void> => {
    clock.jump(100)
    await settle()
  }
  await look()
  return { reserve, told, look }
}

describe('disk reserve', () => {
  it('lets the log continue when the disk is full during a commit, whatever part of it was written', async () => {
    for (let room = 0; room < 700; room += 23) {
      const disk = new LimitedFileSystem('/raft', 1_000_000)
      const { fileSystem, folder } = disk
      const { reserve, told } = await startReserve(disk, 5000)
      const log = openSegmentLog({
        folder,
        fileSystem,
        reserve,
        segmentBytes: 1200,
        markDelayMs: Number.POSITIVE_INFINITY
      })
      await log.load()
      let state: LogState = emptyState
      const write = async (text: string): Promise<void> => {
        const entries = entriesAfter(state, lastIndexOf(state), 1, [Buffer.from(text), Buffer.alloc(300, text)])
        await log.persist({ hardState: undefined, truncateFrom: undefined, entries })
        state = { ...state, entries: [...state.entries, ...entries] }
      }
      for (const text of ['one', 'two', 'three']) await write(text)
      disk.capacity = disk.used + room
      for (const text of ['four', 'five', 'six']) await write(text)
      assert.ok(told.includes('none'))
      // Some of the read data may be only in the page cache. A crash shows what is on disk.
      const loaded = await openSegmentLog({ folder, fileSystem: disk.disk.image(room) }).load()
      assert.deepEqual(loaded.faults, [])
      assert.equal(pictureOf(loaded), pictureOf(state))
      await log.close()
    }
  })

  it('makes a write of the log wait for space when the reserve is used up', async () => {
    const disk = new LimitedFileSystem('/raft', 1_000_000)
    const { fileSystem, folder } = disk
    const { reserve, look } = await startReserve(disk, 500)
    const log = openSegmentLog({ folder, fileSystem, reserve })
    await log.load()
    const entries = entriesAfter(emptyState, 0, 1, [Buffer.alloc(100), Buffer.alloc(3000)])
    await log.persist({ hardState: undefined, truncateFrom: undefined, entries: entries.slice(0, 1) })
    disk.capacity = disk.used
    const batch = { hardState: undefined, truncateFrom: undefined, entries: entries.slice(1) }
    let isWritten = false
    const writing = log.persist(batch).then(() => {
      isWritten = true
    })
    await look()
    await look()
    assert.equal(isWritten, false)
    disk.capacity = 1_000_000
    await look()
    await writing
    assert.equal((await openSegmentLog({ folder, fileSystem }).load()).entries.length, 2)

    disk.capacity = disk.used
    const more = entriesAfter({ ...emptyState, entries }, 2, 1, [Buffer.alloc(3000)])
    const refused = assert.rejects(log.persist({ ...batch, entries: more }), { name: 'StorageFailedError' })
    await settle()
    await reserve.stop()
    await refused
  })

  it('lasts for many writes while another program takes all free space between them', async () => {
    const disk = new LimitedFileSystem('/raft', 1_000_000)
    const { fileSystem, folder } = disk
    const { reserve, look } = await startReserve(disk, 100_000, false)
    const log = openSegmentLog({ folder, fileSystem, reserve })
    await log.load()
    const entries = entriesAfter(emptyState, 0, 1, Array(50).fill(Buffer.alloc(500)))
    for (const entry of entries) {
      disk.capacity = disk.used
      await look()
      disk.capacity = disk.used
      await log.persist({ hardState: undefined, truncateFrom: undefined, entries: [entry] })
    }
    disk.capacity = disk.used
    assert.equal(typeof (await countBoot(folder, { term: 1, lastIndex: 50 }, fileSystem)), 'object')
    assert.equal((await openSegmentLog({ folder, fileSystem }).load()).entries.length, 50)
    disk.capacity = 1_000_000
    await look()
    assert.equal(await fileSystem.size(`${folder}/ballast`), 100_000)
  })

  it('keeps a quarter from large writes that lose their space to another program', async () => {
    const disk = new LimitedFileSystem('/raft', 10_000_000)
    const { reserve } = await startReserve(disk, 400_000, false)
    const lose = async (): Promise<void> => {
      disk.capacity = disk.used
      throw Object.assign(new Error('full'), { code: 'ENOSPC' })
    }
    disk.capacity = disk.used
    await assert.rejects(reserve.spend(50_000, lose, { frees: true }), { code: 'ENOSPC' })
    assert.equal(disk.used, 100_000)
  })

  it('reports the free space, and creates the ballast file again when there is enough', async () => {
    const disk = new LimitedFileSystem('/raft', 10_000)
    const { reserve, told, look } = await startReserve(disk, 1000)
    assert.deepEqual(told, ['enough'])
    disk.capacity = 2500
    await look()
    disk.capacity = 1500
    await look()
    assert.deepEqual(told, ['enough', 'low', 'none'])
    // The next write finds that the ballast file was already deleted.
    disk.capacity = 1200
    await look()
    assert.equal(disk.used, 0)
    assert.equal(await reserve.release(), false)
    await look()
    assert.equal(disk.used, 0)
    disk.capacity = 10_000
    await look()
    assert.equal(told.at(-1), 'enough')
    assert.equal(disk.used, 1000)
    await reserve.stop()
  })

  it('uses a sixteenth of a small volume', async () => {
    const disk = new LimitedFileSystem('/raft', 16_000)
    const clock = new ManualClock()
    const { folder, fileSystem } = disk
    await fileSystem.makeFolder(folder)
    const reserve = openDiskReserve({ folder, fileSystem, clock })
    reserve.start(() => {})
    clock.jump(1)
    await settle()
    assert.equal(disk.used, 1000)
    await reserve.stop()
  })
})
