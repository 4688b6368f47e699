/** Tests which blocks a walk of a DAG reads. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { it } from 'node:test'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { block, node, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { startNode } from './churn.ts'

it('a pin reads no leaf that is here, also after a restart', async (t) => {
  const folder = await temporaryFolder()
  let ipfs = await startNode(folder)
  t.after(() => ipfs.stop().then(() => rm(folder, { recursive: true })))
  const pin = (cid: string) => ipfs.pinner.pin(cid, { mode: 'recursive' }, t.signal, () => undefined)
  const [chunk, cbor, malformed] = [node([]), block(Uint8Array.of(0xa0), 0x71), block(Uint8Array.of(0xff), 0x70)]
  const root = node([chunk, cbor])
  await ipfs.uploads.put(streamOf([chunk, cbor, root, malformed]), 1, t.signal)
  await ipfs.stop()
  ipfs = await startNode(folder)

  const get = t.mock.method(BlockStore.prototype, 'get')
  await pin(root.cid)
  assert.deepEqual(
    get.mock.calls.map((call) => String(call.arguments[0])),
    [root.cid]
  )
  await assert.rejects(pin(malformed.cid), { code: 'corrupt' })
  // The note is about another codec.
  await assert.rejects(pin(block(cbor.bytes, 0x70).cid), { code: 'corrupt' })
})
