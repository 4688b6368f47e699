/** Tests which blocks a pin reads after an upload. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { it } from 'node:test'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { block, node, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { startNode } from './churn.ts'

it('a pin reads all dag-pb blocks except leaves that an upload has just brought', async (t) => {
  const folder = await temporaryFolder()
  const ipfs = await startNode(folder)
  t.after(() => ipfs.stop().then(() => rm(folder, { recursive: true })))
  const pin = (cid: string) => ipfs.pin(cid, { mode: 'recursive' }, t.signal, () => undefined)
  const [old, added, malformed] = [node([]), node([]), block(Uint8Array.of(0xff), 0x70)]
  const root = node([old, added])
  await ipfs.putBlocks(streamOf([old]), 1, t.signal)
  await pin(old.cid)
  await ipfs.putBlocks(streamOf([old, added, root, malformed]), 2, t.signal)

  const get = t.mock.method(BlockStore.prototype, 'get')
  await pin(root.cid)
  assert.deepEqual(
    get.mock.calls.map((call) => String(call.arguments[0])),
    [root.cid, old.cid]
  )
  await assert.rejects(pin(malformed.cid), { code: 'corrupt' })
})
