/** Uploads that share a pin in Kubo must not harm each other. */

import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import type { IpfsBlock } from '../../src/connector.ts'
import { IpfsRequestError } from '../../src/errors.ts'
import { UploadPins } from '../../src/kubo/upload-pins.ts'
import { node, randomBlock, streamOf } from '../blocks.ts'
import { quiet } from '../embedded/embedded-node.ts'

describe('UploadPins', () => {
  const [first, second, invalid] = [randomBlock(), randomBlock(), randomBlock()]
  let pins: Map<string, readonly IpfsBlock[]>
  let whileStoring: () => void
  let uploads: UploadPins
  const put = (block: IpfsBlock, signal?: AbortSignal) => uploads.put(streamOf([block]), signal)
  const isProtected = async (block: IpfsBlock): Promise<boolean> => {
    await uploads.flush()
    return [...pins.values()].flat().includes(block)
  }

  beforeEach(() => {
    pins = new Map()
    whileStoring = () => undefined
    uploads = new UploadPins({
      lacks: async (cid) => cid === first.cid,
      async store(blocks, root, signal) {
        whileStoring()
        signal?.throwIfAborted()
        if (blocks.includes(invalid)) throw new IpfsRequestError('cannot decode a block')
        pins.set(root, blocks)
      },
      async unpin(roots) {
        for (const root of roots) pins.delete(root)
      },
      logger: quiet
    })
  })

  it('keeps a shared pin until its last upload is released', async () => {
    const [one, other] = await Promise.all([put(first), put(second)])
    assert.equal(pins.size, 1)
    one.release()
    one.release()
    assert.equal(await isProtected(second), true)
    other.release()
    assert.equal(await isProtected(second), false)
  })

  it('fails only the upload with an invalid block', async () => {
    const [valid] = await Promise.all([put(first), assert.rejects(put(invalid), /cannot decode/)])
    assert.equal(await isProtected(first), true)
    valid.release()
    assert.equal(await isProtected(first), false)
  })

  it('completes an upload when another one in its call is cancelled', async () => {
    const client = new AbortController()
    whileStoring = () => client.abort()
    const [kept] = await Promise.all([put(first), assert.rejects(put(second, client.signal), { name: 'AbortError' })])
    assert.equal(await isProtected(first), true)
    kept.release()
    assert.equal(await isProtected(first), false)
  })

  it('knows the uploads of one block without links, until they are released', async () => {
    const parent = node([second])
    const [upload] = await Promise.all([put(first), put(parent)])
    const leaf = { cid: first.cid, size: first.bytes.length, isNew: true }
    assert.deepEqual([uploads.leafOf(first.cid), uploads.leafOf(parent.cid)], [leaf, undefined])
    assert.equal(uploads.leafOf(first.cid)?.isNew, false)
    upload.release()
    assert.equal(uploads.leafOf(first.cid), undefined)
  })

  it('gives a large upload its own pin', async () => {
    const [small] = await Promise.all([put(first), put(randomBlock(1024 * 1024))])
    small.release()
    assert.equal(await isProtected(first), false)
  })
})
