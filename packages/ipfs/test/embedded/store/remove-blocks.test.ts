/** Removing single blocks obeys the deletion gate. */

import assert from 'node:assert/strict'
import { after, it } from 'node:test'
import type { Embedder } from '../../../src/connector.ts'
import { collect, multihashOf, node, randomBlock, streamOf } from '../../blocks.ts'
import { embeddedNode } from '../embedded-node.ts'

const { connector, remove } = await embeddedNode()
const embedded = connector.embedded!
after(remove)

const own = (missingPins: Embedder['missingPins']): void => embedded.setEmbedder({ missingPins, onPinsLost() {} })
const listed = async (): Promise<string[]> => (await collect(embedded.listBlocks!())).map(({ cid }) => cid)

it('keeps the blocks of pins, wanted pins and uploads, and those that were not named', async () => {
  const [pinned, wanted, uploading, free, other] = [
    randomBlock(),
    randomBlock(),
    randomBlock(),
    randomBlock(),
    randomBlock()
  ]
  const [root, wantedRoot] = [node([pinned]), node([wanted])]
  ;(await connector.putBlocks(streamOf([pinned, wanted, free, other, root, wantedRoot]))).release()
  const upload = await connector.putBlocks(streamOf([uploading]))
  await connector.pin(root.cid, { mode: 'recursive' })
  own(() => streamOf([[{ cid: wantedRoot.cid, mode: 'recursive' }]]))

  const removals = await embedded.removeBlocks!([pinned, wanted, uploading, free, randomBlock()].map(({ cid }) => cid))
  assert.deepEqual(
    removals.map(({ state, via }) => [state, via]),
    [
      ['kept', root.cid],
      ['kept', wantedRoot.cid],
      ['kept', undefined],
      ['removed', undefined],
      ['absent', undefined]
    ]
  )
  const left = await listed()
  assert.deepEqual(
    [pinned, wanted, uploading, other, free].map(({ cid }) => left.includes(cid)),
    [true, true, true, true, false]
  )
  upload.release()
  assert.deepEqual(await embedded.removeBlocks!([uploading.cid]), [{ state: 'removed' }])
})

it('removes nothing while the wanted pins are not known', async () => {
  const block = randomBlock()
  ;(await connector.putBlocks(streamOf([block]))).release()
  own(async function* () {
    yield []
    throw new Error('no leader')
  })
  await assert.rejects(embedded.removeBlocks!([block.cid]), /no leader/)
  assert.ok((await listed()).includes(block.cid))
})

it('discards only the listed content, also while it is read, and reports a root that an upload still has', async () => {
  const [pinned, spared, read, loose, other, uploading] = Array.from({ length: 6 }, () => randomBlock())
  const [root, sparedRoot] = [node([pinned!, spared!, read!]), node([spared!])]
  const blocks = [pinned!, spared!, read!, loose!, other!, uploading!, root, sparedRoot]
  ;(await connector.putBlocks(streamOf(blocks))).release()
  const upload = await connector.putBlocks(streamOf([uploading!]))
  await connector.pin(pinned!.cid, { mode: 'recursive' })
  own(async function* () {
    await connector.getBlock(read!.cid)
    yield []
  })
  const rootOf = ({ cid }: { cid: string }) => ({ cid, mode: 'recursive' as const })
  const roots = [root, pinned!, uploading!].map(rootOf)
  const content = { roots, blocks: [Buffer.from(multihashOf(loose!.cid), 'hex')], spared: [rootOf(sparedRoot)] }
  assert.deepEqual(await connector.embedded!.discard!(content), [2])
  const left = (await listed()).map(multihashOf)
  assert.deepEqual(
    blocks.filter(({ cid }) => !left.includes(multihashOf(cid))),
    [read, loose, root]
  )
  upload.release()
})

for (const [how, end] of Object.entries({
  removed: (cid: string) => connector.unpin(cid),
  'made direct': (cid: string) => connector.pin(cid, { mode: 'direct' })
}))
  it(`leaves the blocks of a pin that is ${how} during a discard to the next one`, async () => {
    const shared = randomBlock()
    const root = node([shared])
    ;(await connector.putBlocks(streamOf([shared, root]))).release()
    await connector.pin(root.cid, { mode: 'recursive' })
    own(async function* () {
      await end(root.cid)
      yield []
    })
    const content = { roots: [{ cid: shared.cid, mode: 'recursive' as const }], blocks: [], spared: [] }
    assert.deepEqual(await embedded.discard!(content), [0])
    assert.ok((await listed()).includes(shared.cid))
    assert.deepEqual(await embedded.discard!(content), [])
    assert.ok(!(await listed()).includes(shared.cid))
  })
