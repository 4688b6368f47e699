import assert from 'node:assert/strict'
import { join } from 'node:path'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { encode } from '@ipld/dag-pb'
import { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { deleteSize, sizeIdOf } from '../../../src/sizes/size-table.ts'
import { block, node, randomBlock, streamOf } from '../../blocks.ts'
import { embeddedNode } from '../embedded-node.ts'

it('counts distinct blocks, and measures the pins of an earlier release alike', { timeout: 60_000 }, async (test) => {
  let running = await embeddedNode()
  test.after(() => running.remove())
  const [raw, leaf] = [randomBlock(5000), node([], Buffer.alloc(3000))]
  const inner = node([raw, leaf])
  // It claims a terabyte for each link, and has the leaf under a second codec too.
  const links = [raw, raw, inner, leaf, block(leaf.bytes)].map(({ cid }) => ({ Hash: CID.parse(cid), Tsize: 2 ** 40 }))
  const root = block(encode({ Links: links }), 0x70)
  const blocks = [raw, leaf, inner, root]
  const expected = [
    { cid: root.cid, mode: 'recursive', bytes: blocks.reduce((sum, { bytes }) => sum + bytes.length, 0) },
    { cid: raw.cid, mode: 'recursive', bytes: 5000 },
    { cid: inner.cid, mode: 'direct', bytes: inner.bytes.length }
  ] as const
  await running.connector.putBlocks(streamOf(blocks))
  for (const { cid, mode } of expected) await running.connector.pin(cid, { mode })
  const largest = () => running.connector.sizes!.largest({ limit: 10 })
  assert.deepEqual((await largest()).pins, expected)

  await running.connector.stop()
  const database = new LevelDatastore(join(running.folder, 'index'))
  await database.open()
  const store = new BlockStore({ folder: running.folder, database })
  await store.open()
  await store.commit(expected.map((pin) => deleteSize(sizeIdOf(pin))))
  await store.close()
  await database.close()
  running = await embeddedNode({ folder: running.folder })
  while (!(await largest()).isComplete) await delay(10, undefined, { signal: test.signal })
  assert.deepEqual((await largest()).pins, expected)

  await running.connector.unpin(root.cid)
  assert.deepEqual(await running.connector.sizes!.get(expected), [undefined, 5000, inner.bytes.length])
})
