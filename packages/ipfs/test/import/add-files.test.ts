/** Adding files to an IPFS node: blocks arrive during the upload, are protected from garbage collection, and are released after an error. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type BlockStream, blocksIn, type IpfsBlock, type IpfsConnector } from '../../src/connector.ts'
import { IpfsRequestError } from '../../src/errors.ts'
import { addFiles } from '../../src/import/add-files.ts'
import { archiveOf } from '../../src/kubo/car-batch.ts'
import { randomBlock } from '../blocks.ts'
import { bytesOf, file, defaults as options, upload } from './uploads.ts'

/** A fake IPFS node that stores blocks in memory and can be made to fail. */
class FakeNode implements Pick<IpfsConnector, 'putBlocks'> {
  readonly blocks: IpfsBlock[] = []
  holds = 0
  failAfterBlocks = Number.POSITIVE_INFINITY

  async putBlocks(source: BlockStream, { signal }: { signal?: AbortSignal } = {}) {
    for await (const some of source) {
      signal?.throwIfAborted()
      if (this.blocks.length >= this.failAfterBlocks) throw new IpfsRequestError('the disk is full', 'no-space')
      this.blocks.push(...blocksIn(some))
    }
    signal?.throwIfAborted()
    this.holds++
    return {
      release: () => {
        this.holds--
      }
    }
  }
}

describe('addFiles', () => {
  it('returns the root when all blocks are stored, and protects them until they are released', async () => {
    const node = new FakeNode()
    const adding = addFiles({ entries: upload([file('f', bytesOf(3_000_000, 'a'))]), options, connector: node })
    const names: string[] = []
    for (;;) {
      const step = await adding.next()
      if (step.done !== true) {
        names.push(step.value.name)
        continue
      }
      assert.equal(node.blocks.at(-1)?.cid, step.value.root)
      assert.equal(node.blocks.length, 13)
      assert.equal(node.holds, 1)
      step.value.release()
      assert.equal(node.holds, 0)
      break
    }
    assert.deepEqual(names, ['f'])
  })

  it('returns the root of each CAR file, also of one in a directory', async () => {
    const [a, b, c] = [randomBlock(), randomBlock(), randomBlock()]
    const entries = upload([a, b, c].map((block) => file(`x/${block.cid}`, archiveOf([block]))))
    const adding = addFiles({ entries, options: { ...options, format: 'car' }, connector: new FakeNode() })
    let step = await adding.next()
    while (step.done !== true) step = await adding.next()
    assert.deepEqual([...step.value.others, step.value.root], [a.cid, b.cid, c.cid])
  })

  it('fails with the error of the node while the upload continues', async () => {
    const node = new FakeNode()
    node.failAfterBlocks = 3
    async function* endless() {
      for (;;) yield bytesOf(262_144, 'e')
    }
    const adding = addFiles({
      entries: upload([{ path: 'f', type: 'file', content: endless() }]),
      options,
      connector: node
    })
    await assert.rejects(adding.next(), { name: 'IpfsRequestError', message: 'the disk is full' })
    assert.equal(node.holds, 0)
  })

  it('fails with the error of the upload, and releases the blocks', async () => {
    const node = new FakeNode()
    async function* broken() {
      yield bytesOf(300_000, 'b')
      throw new RangeError('the connection was closed')
    }
    const adding = addFiles({
      entries: upload([{ path: 'f', type: 'file', content: broken() }]),
      options,
      connector: node
    })
    await assert.rejects(adding.next(), { name: 'RangeError' })
    assert.equal(node.holds, 0)
  })

  it('rejects an invalid option before it reads anything', async () => {
    let touched = false
    async function* entries() {
      touched = true
      yield file('a', 'a')
    }
    const adding = addFiles({ entries: entries(), options: { ...options, hash: 'md17' }, connector: new FakeNode() })
    await assert.rejects(adding.next(), { name: 'AddError', code: 'invalid-parameter' })
    assert.equal(touched, false)
  })

  it('releases the blocks and closes the upload if the caller stops early', async () => {
    const node = new FakeNode()
    let closed = false
    async function* entries() {
      try {
        yield file('a', 'a')
        yield file('b', 'b')
      } finally {
        closed = true
      }
    }
    const adding = addFiles({ entries: entries(), options, connector: node })
    await adding.next()
    await adding.return({ root: '', others: [], release: () => undefined })
    assert.equal(closed, true)
    assert.equal(node.holds, 0)
  })

  it('ends when the signal aborts', async () => {
    const given = new AbortController()
    async function* entries() {
      yield file('a', 'a')
      given.abort(new Error('the client has gone'))
      yield file('b', 'b')
    }
    const node = new FakeNode()
    const adding = addFiles({ entries: entries(), options, connector: node, signal: given.signal })
    await adding.next()
    await assert.rejects(adding.next(), /the client has gone/)
    assert.equal(node.holds, 0)
  })
})
