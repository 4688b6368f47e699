/** Tests in what portions long lists are read from the database. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { beginBatch, openLevelStore, scanPages } from '../../src/state/store/level-store.ts'

it('reads shorter pages while many lists are read, so that slow readers do not fill the memory', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-scan-'))
  const store = await openLevelStore(folder)
  t.after(async () => {
    await store.close()
    await rm(folder, { recursive: true })
  })
  const batch = beginBatch(store)
  for (let number = 0; number < 1_000; number++) batch.put(`/p/${number}`, new Uint8Array(10))
  await batch.write()
  const lengths = async () => {
    const all: number[] = []
    for await (const { length } of scanPages(store, '/p/')) all.push(length)
    return all
  }

  assert.deepEqual(await lengths(), [32, 512, 456])
  const slow = Array.from({ length: 1_023 }, () => scanPages(store, '/p/'))
  for (const pages of slow) await pages.next()
  assert.equal(Math.max(...(await lengths())), 16)
  for (const pages of slow) await pages.return(undefined)
  assert.deepEqual(await lengths(), [32, 512, 456])
})
