/** Import of CAR archives, and the archives that the Kubo connector creates. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { encode } from '@ipld/dag-cbor'
import { CID } from 'multiformats/cid'
import { archiveOf, inBatches } from '../../src/kubo/car-batch.ts'
import { archive, block, collect, length, node, randomBlock, section, streamOf } from '../blocks.ts'
import { bytesOf, file, importAll } from './uploads.ts'

const importCar = (bytes: Uint8Array, options = {}) => importAll([file('a.car', bytes)], { format: 'car', ...options })

describe('importFiles of a CAR archive', () => {
  const leaf = randomBlock(1000)
  const root = node([leaf])

  it('yields its blocks unchanged, and its root with their total size', async () => {
    const imported = await importCar(archive([root.cid], [leaf, root]))
    assert.equal(imported.root, root.cid)
    assert.deepEqual(
      imported.blocks.map(({ cid }) => cid),
      [leaf.cid, root.cid]
    )
    assert.deepEqual(Buffer.from(imported.blocks[0]?.bytes ?? []), leaf.bytes)
    assert.equal(imported.outputs.length, 1)
    assert.equal(imported.outputs[0]?.bytes, leaf.bytes.length + root.bytes.length)
  })

  it('reports the size of the file if the root is a file', async () => {
    const made = await importAll([file('f', bytesOf(600_000, 'car'))])
    const imported = await importCar(archive([made.root], made.blocks))
    assert.equal(imported.outputs[0]?.size, 600_000)
    const raw = block(bytesOf(77, 'raw'))
    assert.equal((await importCar(archive([raw.cid], [raw]))).outputs[0]?.size, 77)
  })

  it('reads version 2, which is version 1 with a header and an index around it', async () => {
    const inner = archive([root.cid], [leaf, root])
    const pragma = Buffer.from('0aa16776657273696f6e02', 'hex')
    const header = Buffer.alloc(40)
    header.writeBigUInt64LE(BigInt(pragma.length + header.length + 9), 16)
    header.writeBigUInt64LE(BigInt(inner.length), 24)
    const bytes = Buffer.concat([pragma, header, Buffer.alloc(9), inner, Buffer.from('an index')])
    const imported = await importCar(bytes)
    assert.equal(imported.root, root.cid)
    assert.equal(imported.blocks.length, 2)
  })

  it('imports each file of the upload, and names the one that is not an archive', async () => {
    const other = randomBlock()
    const entries = () => [file('a.car', archive([leaf.cid], [leaf])), file('x/b.car', archive([other.cid], [other]))]
    const { outputs, root: last } = await importAll(entries(), { format: 'car' })
    assert.deepEqual(
      outputs.map(({ name, cid }) => [name, cid]),
      [
        ['a.car', leaf.cid],
        ['x/b.car', other.cid]
      ]
    )
    assert.equal(last, other.cid)
    await assert.rejects(importAll([...entries(), file('c', 'text')], { format: 'car' }), /"c" is not a CAR file/)
  })

  it('reports each root once, and takes an archive without one if asked to', async () => {
    const { outputs } = await importCar(archive([leaf.cid, root.cid, leaf.cid], [leaf, root]))
    assert.deepEqual(
      outputs.map(({ cid }) => cid),
      [leaf.cid, root.cid]
    )
    const rootless = await importCar(archive([], [leaf]), { needsNoRoot: true })
    assert.deepEqual([rootless.root, rootless.outputs.length, rootless.blocks.length], ['', 0, 1])
  })

  it('takes roots that are null or missing for an empty list', async () => {
    const blocks = archive([], [leaf]).subarray(archive([], []).length)
    const withHeader = (header: object) =>
      importCar(Buffer.concat([section(encode(header)), blocks]), { needsNoRoot: true })
    for (const header of [{ version: 1, roots: null }, { version: 1 }])
      assert.equal((await withHeader(header)).blocks.length, 1)
    await assert.rejects(withHeader({ version: 1, roots: 0 }), /its header is not valid/)
  })

  const refused: readonly [what: string, bytes: Uint8Array, options: object, code: string, message: RegExp][] = [
    ['no root', archive([], [leaf]), {}, 'invalid-content', /"a.car" has no root/],
    [
      'wrapping',
      archive([leaf.cid], [leaf]),
      { wrapWithDirectory: true },
      'invalid-parameter',
      /^cannot wrap a CAR file upload$/
    ],
    ['another version', archive([leaf.cid], [leaf], 3), {}, 'invalid-content', /version: 3/],
    ['something else', Buffer.from('not an archive at all'), {}, 'invalid-content', /not a CAR file/],
    ['nothing', Buffer.alloc(0), {}, 'invalid-content', /not a CAR file/],
    [
      'an archive that is cut off',
      archive([leaf.cid], [leaf]).subarray(0, -5),
      {},
      'invalid-content',
      /Unexpected end/
    ],
    [
      'a section without a CID',
      Buffer.concat([archive([leaf.cid], []), section(Buffer.from('zzz'))]),
      {},
      'invalid-content',
      /Invalid CID version/
    ],
    [
      'a section that claims to be huge',
      Buffer.concat([archive([leaf.cid], []), length(2 ** 40), CID.parse(leaf.cid).bytes, leaf.bytes]),
      {},
      'invalid-content',
      /more than a block/
    ]
  ]
  for (const [what, bytes, options, code, message] of refused) {
    it(`refuses ${what}`, async () => {
      await assert.rejects(importCar(bytes, options), { name: 'AddError', code, message })
    })
  }

  it('reads the archives that are created for Kubo', async () => {
    const [batch = [], ...more] = await collect(inBatches(streamOf([leaf, root])))
    assert.equal(more.length, 0)
    const imported = await importCar(archiveOf(batch))
    assert.deepEqual(
      imported.blocks.map(({ cid }) => cid),
      [leaf.cid, root.cid]
    )
  })

  it('creates archives of about 10 MB at most', async () => {
    const blocks = Array.from({ length: 20 }, () => randomBlock(1_000_000))
    const batches = await collect(inBatches(streamOf(blocks)))
    assert.deepEqual(
      batches.map(({ length: count }) => count),
      [9, 9, 2]
    )
  })
})
