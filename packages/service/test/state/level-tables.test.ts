import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { makeDurable } from '@quorate/base/disk'
import * as fc from 'fast-check'
import { temporaryFolder } from '../../../ipfs/test/embedded/embedded-node.ts'
import { openLevelStore } from '../../src/state/store/level-store.ts'
import { DamagedTableError, isIntactTable, openVerifiedStore } from '../../src/state/store/level-tables.ts'

describe('the tables of LevelDB', () => {
  let folder: string
  beforeEach(async () => {
    folder = await temporaryFolder()
  })
  afterEach(() => rm(folder, { recursive: true, force: true }))

  async function writeTable(count: number): Promise<{ path: string; table: Buffer }> {
    const store = await openLevelStore(folder)
    await store.db.batch(
      Array.from({ length: count }, (_, at) => ({ type: 'put', key: `/${at}`, value: randomBytes(200) }))
    )
    await makeDurable(store)
    await store.close()
    const path = join(folder, (await readdir(folder)).find((name) => name.endsWith('.ldb'))!)
    return { path, table: await readFile(path) }
  }

  it('are damaged after any flipped bit before the footer, and after any truncation', async () => {
    const { table } = await writeTable(100)
    assert.ok(isIntactTable(table))
    await fc.assert(
      fc.property(fc.nat(table.length - 1), fc.nat(7), (at, bit) => {
        const flipped = Buffer.from(table)
        flipped[at]! ^= 1 << bit
        // The footer has padding.
        assert.ok(!isIntactTable(flipped) || at >= table.length - 48)
        assert.ok(!isIntactTable(table.subarray(0, at)))
      }),
      { numRuns: 300 }
    )
  })

  it('keep a database from opening if one in use is damaged', async () => {
    const { path, table } = await writeTable(10_000)
    await (await openVerifiedStore(folder)).close()
    table[table.length >> 1]! ^= 1
    await writeFile(path, table)
    await assert.rejects(openVerifiedStore(folder), DamagedTableError)
  })

  it('may be unfinished after a crash', async () => {
    const { table } = await writeTable(100)
    for (let number = 6; number < 12; number++)
      await writeFile(join(folder, `${String(number).padStart(6, '0')}.ldb`), table.subarray(0, 5000), { flag: 'wx' })
    const store = await openVerifiedStore(folder)
    assert.equal((await store.db.keys().all()).length, 100)
    await store.close()
  })
})
