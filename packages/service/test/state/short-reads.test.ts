import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import type { LevelDatastore } from 'datastore-level'
import { beginBatch, openLevelStore, ShortReads } from '../../src/state/store/level-store.ts'

describe('short reads', () => {
  const keys = Array.from({ length: 500 }, (_, number) => `/k/${number}`)
  const storedAt = (key: string): Buffer => Buffer.from(`value of ${key}`)
  let folder: string
  let store: LevelDatastore

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-level-'))
    store = await openLevelStore(join(folder, 'db'))
    const batch = beginBatch(store)
    for (const key of keys) batch.put(key, storedAt(key))
    await batch.write()
  })

  after(async () => {
    await store.close()
    await rm(folder, { recursive: true })
  })

  it('return each value in its place, and undefined for a missing key', async () => {
    const reads = new ShortReads(store, '/k/')
    const asked = ['/k/none', ...keys]
    const expected = [undefined, ...keys.map(storedAt)]
    assert.deepEqual((await Promise.all(asked.map((key) => reads.get(key)))).map(toBuffer), expected)
    assert.deepEqual((await reads.getMany(asked)).map(toBuffer), expected)
    assert.deepEqual((await reads.getMany(asked.slice(0, 3))).map(toBuffer), expected.slice(0, 3))
  })

  it('let other work go on, however many follow each other', async () => {
    const reads = new ShortReads(store, '/k/')
    let turns = 0
    const turn = setInterval(() => turns++, 0)
    for (let round = 0; round < 20; round++) for (const key of keys) await reads.get(key)
    clearInterval(turn)
    assert.ok(turns > 5, `the event loop turned ${turns} times during 10,000 reads`)
  })

  it('fail after the database was closed', async () => {
    const closed = await openLevelStore(join(folder, 'closed'))
    const reads = new ShortReads(closed, '/k/')
    await closed.close()
    await assert.rejects(reads.get('/k/1'))
    await assert.rejects(reads.getMany(keys))
  })
})

const toBuffer = (value: Uint8Array | undefined): Buffer | undefined => value && Buffer.from(value)
