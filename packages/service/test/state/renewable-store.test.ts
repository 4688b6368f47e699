/** Tests that a damaged database is replaced if its content can be found again. */

import assert from 'node:assert/strict'
import { readdir, rm, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { LevelDatastore } from 'datastore-level'
import { Key } from 'interface-datastore'
import { openAddressStore } from '../../src/cluster/network/address-store.ts'
import { makeDurable, openLevelStore } from '../../src/state/store/level-store.ts'
import { openRenewable, openRepaired } from '../../src/state/store/renewable-store.ts'
import { temporaryFolder } from './fixtures.ts'

const logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }
const key = new Key('/key')

it('a damaged database starts again empty', async (t) => {
  const folder = join(await temporaryFolder(t), 'store')
  const open = () => openRenewable(folder, logger, () => openLevelStore(folder))
  const store = await open()
  await store.put(key, Uint8Array.of(1))
  await store.close()
  const again = await open()
  assert.equal(await again.has(key), true)
  await again.close()
  await truncate(join(folder, 'CURRENT'), 3)
  const renewed = await open()
  assert.equal(await renewed.has(key), false)
  await renewed.close()
})

it('a database with a table that cannot be read starts again empty', async (t) => {
  const folder = join(await temporaryFolder(t), 'store')
  const store = await openLevelStore(folder)
  await store.put(key, Uint8Array.of(1))
  await makeDurable(store)
  await store.close()
  for (const name of await readdir(folder)) if (name.endsWith('.ldb')) await truncate(join(folder, name), 0)
  const renewed = await openRenewable(folder, logger, () => openAddressStore(folder))
  assert.equal(await renewed.has(key), false)
  await renewed.close()
})

it('a database that another process uses is not deleted', async (t) => {
  const folder = join(await temporaryFolder(t), 'store')
  const store = await openLevelStore(folder)
  await assert.rejects(
    openRenewable(folder, logger, () => openLevelStore(folder)),
    /Cannot open the database in .*lock/i
  )
  await store.put(key, Uint8Array.of(1))
  await store.close()
})

for (const file of ['CURRENT', 'MANIFEST', 'ldb'])
  it(`a database with a damaged ${file} file keeps what can be read when it is repaired`, async (t) => {
    const folder = join(await temporaryFolder(t), 'store')
    const store = new LevelDatastore(folder)
    let damages = 0
    const onDamage = () => void damages++
    await openRepaired(store, folder, logger, onDamage)
    assert.equal(damages, 0)
    for (const name of ['/first', '/second']) {
      await store.put(new Key(name), Uint8Array.of(1))
      await makeDurable(store)
    }
    await store.close()
    const damaged = join(folder, (await readdir(folder)).find((name) => name.includes(file))!)
    if (file === 'ldb') await rm(damaged)
    else await truncate(damaged, 3)
    const again = new LevelDatastore(folder)
    await openRepaired(again, folder, logger, onDamage)
    assert.equal(damages, 1)
    assert.equal(await again.has(new Key('/second')), true)
    assert.equal(await again.has(new Key('/first')), file !== 'ldb')
    await again.close()
  })
