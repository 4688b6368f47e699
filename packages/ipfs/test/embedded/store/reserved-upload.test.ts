import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { it } from 'node:test'
import { randomBlock } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { startNode } from './churn.ts'

for (const isRepeated of [true, false])
  it(`the upload of a removal ${isRepeated ? 'succeeds if a failed write was repeated' : 'fails if a block was lost'}`, async (t) => {
    const folder = await temporaryFolder()
    const node = await startNode(folder)
    t.after(() => node.stop().then(() => rm(folder, { recursive: true })))
    const full = Object.assign(new Error('no space left'), { code: 'ENOSPC' })
    const { mock: writes } = t.mock.method(node.blocks.packs, 'onSomeDisk')
    writes.mockImplementationOnce(() => Promise.reject(full))
    const block = { ...randomBlock(), isHashed: true }
    async function* source() {
      yield block
      await assert.rejects(node.blocks.commit(), { code: 'no-space' })
      if (isRepeated) yield block
    }
    const upload = node.uploads.put(source(), 1, t.signal, { whenFull: 'reserve' })
    await (isRepeated ? upload : assert.rejects(upload, { code: 'no-space' }))
    assert.equal(writes.callCount(), isRepeated ? 2 : 1)
  })
