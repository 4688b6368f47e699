/** Tests the tables at the end of packs, and the migration, the rebuild and the compaction that use them. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, stat, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../../../src/connector.ts'
import { blockKey } from '../../../src/dag/cids.ts'
import { IndexRebuild } from '../../../src/embedded/store/index-rebuild.ts'
import { PackList, PackTables } from '../../../src/embedded/store/pack-tables.ts'
import { checkStore } from '../../../src/embedded/store/store-check.ts'
import { block, collect, multihashOf, node, randomBlock } from '../../blocks.ts'
import { randomOf } from './churn.ts'
import { permitExcept, TestStore } from './test-store.ts'

const never = new AbortController().signal
const keyOf = ({ cid }: IpfsBlock): string => blockKey(CID.parse(cid))

describe('a pack with a table', { timeout: 120_000 }, () => {
  let test: TestStore
  const large = [0, 1, 2].map(() => randomBlock(1_500_000))
  const leaf = node([], randomBytes(1000))
  const small = randomBlock()
  const all = [...large, leaf, small]

  const rebuild = async (...lost: string[]): Promise<number> => {
    await test.restart('index', ...lost)
    return (await checkStore(test.blocks, {}, never)).found
  }
  const assertReadable = (blocks: readonly IpfsBlock[]): void => {
    for (const { cid, bytes } of blocks) assert.ok(Buffer.from(bytes).equals(test.blocks.get(CID.parse(cid))!))
  }
  const sweep = (garbage: readonly IpfsBlock[]) => {
    const unwanted = new Set(garbage.map(({ cid }) => multihashOf(cid)))
    return collect(
      test.blocks.sweep(
        permitExcept((multihash) => !unwanted.has(Buffer.from(multihash).toString('hex'))),
        never
      )
    )
  }

  beforeEach(async () => {
    test = await TestStore.open()
    await test.addPack(all)
    // As an earlier release leaves it.
    await test.blocks.commit([{ type: 'del', key: `/leaf/${keyOf(leaf)}` }])
    assert.equal(test.blocks.leaves.isLeaf(CID.parse(leaf.cid)), false)
    await test.seal()
  })

  afterEach(() => test[Symbol.asyncDispose]())

  it('gives a lost index its locations and leaves, without a read of the blocks', async () => {
    // A scan would leave this block out.
    await test.flip(1, small)
    assert.equal(await rebuild(), all.length)
    assert.ok(test.blocks.leaves.isLeaf(CID.parse(leaf.cid)))
    assertReadable([...large, leaf])
  })

  it('does not bring back a block that is known to be damaged', async () => {
    await test.flip(1, small)
    assert.equal(test.blocks.get(CID.parse(small.cid)), undefined)
    await test.restart()
    assert.equal((await checkStore(test.blocks, {}, never)).found, 0)
    assert.equal(await rebuild(), all.length - 1)
    assert.equal(test.has(small), false)
  })

  it('is scanned if any byte of the table is changed or cut off', async () => {
    const random = randomOf(1)
    const path = test.blocks.packs.path(1)
    const intact = await readFile(path)
    const { start, end } = test.blocks.tables.rangeOf(1)!
    for (let round = 0; round < 6; round++) {
      const at = start + 10 + Math.floor(random() * (end - start - 10))
      const bytes = Buffer.from(intact)
      bytes[at]! ^= 1
      await writeFile(path, round % 2 === 0 ? bytes : bytes.subarray(0, at))
      assert.equal(await rebuild(), all.length)
      assert.equal(await test.blocks.tables.read(1), undefined)
      assertReadable(all)
    }
  })

  it('gets another table if the key is lost', async () => {
    assert.equal(await rebuild('tables.key'), all.length)
    await test.seal()
    const { list } = (await test.blocks.tables.read(1))!
    assert.deepEqual([[...list].length, list.isComplete], [all.length, true])
  })

  it('does not take content for a table', async () => {
    const claimed = randomBlock()
    const list = new PackList(2)
    list.add({ key: keyOf(claimed), place: { pack: 2, offset: 0, bytes: 1, checksum: 0 }, leaf: undefined })
    const other = new PackTables(join(test.folder, 'packs'), test.blocks.packs, test.blocks.index)
    await test.addPack([block(await other.encode(list, 43))])
    assert.equal(await rebuild(), all.length + 1)
    assert.equal(test.has(claimed), false)
  })

  it('does not grow after it has lost its end', async () => {
    const path = test.blocks.packs.path(1)
    await truncate(path, 4_400_000)
    test.blocks.lookAt(1)
    await test.seal()
    assert.equal((await stat(path)).size, 4_400_000)
  })

  it('is compacted without another scan of the index', async (t) => {
    const scans = t.mock.method(test.blocks.index, 'places')
    await sweep([])
    const bySweep = scans.mock.callCount()
    await sweep(large)
    assert.equal(scans.mock.callCount(), 2 * bySweep)
    assert.equal(test.blocks.packs.sizeOnDisk(1), undefined)
    assertReadable([leaf, small])
  })

  it('keeps a block in a compaction although neither the table nor a header names it', async () => {
    test.blocks.tables.revoke(1)
    await test.flip(1, small, -20)
    await sweep(large)
    assert.equal(test.blocks.packs.sizeOnDisk(1), undefined)
    assertReadable([leaf, small])
  })

  it('lets an old pin wait for the rebuild, and fetch only what it has not found', async () => {
    await test.restart('index')
    const { blocks, database } = test
    const rebuild = new IndexRebuild()
    assert.equal(await rebuild.open(blocks, database), true)
    const fetched: string[] = []
    const read = async ({ cid }: IpfsBlock, pinnedAtMs: number) =>
      (await rebuild.find(CID.parse(cid), never, { blocks, pinnedAtMs, onWait: () => undefined })) ?? fetched.push(cid)
    const [missing, recent] = [randomBlock(), randomBlock()]
    const waiting = [read(small, 1), read(missing, 1)]
    await read(recent, Number.POSITIVE_INFINITY)
    await checkStore(blocks, { rebuild }, never)
    await Promise.all(waiting)
    assert.deepEqual(fetched, [recent.cid, missing.cid])
    assert.deepEqual(rebuild.activity.status().progress, { done: 1, total: 1, unit: 'packs checked' })
  })
})
