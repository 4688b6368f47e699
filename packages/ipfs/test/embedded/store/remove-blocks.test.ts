/** Removing single blocks obeys the deletion gate. */

import assert from 'node:assert/strict'
import { after, it } from 'node:test'
import type { PinOwner } from '../../../src/connector.ts'
import { collect, node, randomBlock, streamOf } from '../../blocks.ts'
import { embeddedNode } from '../embedded-node.ts'

const { connector, remove } = await embeddedNode()
const embedded = connector.embedded!
after(remove)

const own = (missingPins: PinOwner['missingPins']): void => embedded.setOwner({ missingPins, onPinsLost() {} })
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
