import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { it } from 'node:test'
import { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import type { MeasuredPin } from '../../src/connector.ts'
import { putSize, SizeTable, sizeIdOf } from '../../src/sizes/size-table.ts'
import { block } from '../blocks.ts'
import { temporaryFolder } from '../embedded/embedded-node.ts'

it('pages through the sizes from the largest down, with many equal ones, and skips a damaged one', async (test) => {
  const folder = await temporaryFolder()
  const database = new LevelDatastore(folder)
  await database.open()
  test.after(async () => {
    await database.close()
    await rm(folder, { recursive: true })
  })
  const [damaged, ...pins] = Array.from({ length: 301 }, (_, at): MeasuredPin => {
    const cid = CID.parse(block(Buffer.from(String(at)), 0x70).cid)
    const mode = at % 5 === 0 ? 'direct' : 'recursive'
    return { cid: (at % 2 === 0 ? cid.toV0() : cid).toString(), mode, bytes: ((at * 7) % 11) * 2 ** 40 }
  })
  const changes = [damaged!, ...pins].map((pin) => putSize(sizeIdOf(pin), pin.bytes))
  assert.ok(changes[0]?.type === 'put')
  changes[0].value[0] = '9'.charCodeAt(0)
  await database.db.batch(changes)
  const table = new SizeTable(database)

  assert.deepEqual(await table.get([damaged!, pins[0]!].map(sizeIdOf)), [undefined, pins[0]!.bytes])
  const listed: MeasuredPin[] = []
  for (let page = 0; page < 20; page++) listed.push(...(await table.largest(16, listed.at(-1))))
  assert.deepEqual(
    listed,
    pins.toSorted((a, b) => b.bytes - a.bytes || (sizeIdOf(a) < sizeIdOf(b) ? -1 : 1))
  )
})
