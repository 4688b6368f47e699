/** Tests the set of blocks that spills to disk, which protects the blocks of a large upload from a collection. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { CID } from 'multiformats/cid'
import { LargeBlockSet } from '../../../src/embedded/store/large-block-set.ts'
import { Scratch, ScratchFile } from '../../../src/embedded/store/scratch.ts'
import { block } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'

const cids = Array.from({ length: 4000 }, (_, at) => CID.parse(block(Buffer.from(`block ${at}`)).cid))
const [members, others] = [cids.slice(0, 3000), cids.slice(3000)]

for (const [disk, takesWrite] of [
  ['has room', () => true],
  ['is full', () => false],
  ['is full at times', (writes: number) => writes % 3 > 0]
] as const) {
  it(`forgets no block if the disk ${disk}`, async (t) => {
    const { write } = ScratchFile.prototype
    let writes = 0
    t.mock.method(ScratchFile.prototype, 'write', function (this: ScratchFile, bytes: Uint8Array, offset: number) {
      return takesWrite(++writes) && write.call(this, bytes, offset)
    })
    using set = new LargeBlockSet(new Scratch(await temporaryFolder(), () => 2 ** 30), 4096)
    assert.ok(members.every((cid) => set.add(cid)))
    assert.ok(writes > 2000)
    assert.ok(members.every((cid) => set.hasBytes(cid.multihash.bytes) && !set.add(cid)))
    assert.ok(!others.some((cid) => set.hasBytes(cid.multihash.bytes)))
  })
}

it('opens and writes no file after its disposal, when late blocks of an ended upload arrive', async (t) => {
  const scratch = new Scratch(await temporaryFolder(), () => 2 ** 30)
  const set = new LargeBlockSet(scratch, 4096)
  const [create, close] = [t.mock.method(scratch, 'create'), t.mock.method(ScratchFile.prototype, 'close')]
  for (const cid of members) set.add(cid)
  set[Symbol.dispose]()
  const write = t.mock.method(ScratchFile.prototype, 'write')
  for (const cid of cids) set.add(cid)
  assert.ok(close.mock.callCount() > 0)
  assert.deepEqual([create.mock.callCount(), write.mock.callCount()], [close.mock.callCount(), 0])
})
