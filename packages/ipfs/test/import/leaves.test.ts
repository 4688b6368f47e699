/** Compares the chunks and leaves with those of `ipfs-unixfs-importer`. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { importBytes } from 'ipfs-unixfs-importer'
import { fixedSize } from 'ipfs-unixfs-importer/chunker'
import { balanced, trickle } from 'ipfs-unixfs-importer/layout'
import { matchesCid, parseCid } from '../../src/dag/cids.ts'
import { type PutBlock, UnixfsWriter } from '../../src/import/unixfs.ts'
import { streamOf } from '../blocks.ts'

const uploads = fc.record({
  // Around the sizes at which a length needs another byte.
  chunkSize: fc.constantFrom(121, 122, 127, 128, 16_375, 16_376, 16_383, 16_384, 40_000),
  pieceSizes: fc.array(fc.oneof(fc.nat(50_000), fc.constantFrom(0, 128, 40_000)), { maxLength: 3 }),
  layout: fc.constantFrom('balanced', 'trickle'),
  cidVersion: fc.constantFrom(0, 1),
  rawLeaves: fc.boolean()
})

/** Takes the bytes away, as the connector of the embedded node does. */
const put: PutBlock = async ({ cid, bytes, isTransferable }) => {
  assert.ok(matchesCid(parseCid(cid), bytes))
  if (isTransferable === true) bytes.fill(0)
}

it('a file gets the CID and the size that the library gives it', async () => {
  const property = fc.property(uploads, async ({ chunkSize, pieceSizes, ...options }) => {
    const pieces = pieceSizes.map((bytes) => randomBytes(bytes))
    const writer = new UnixfsWriter({ ...options, chunker: `size-${chunkSize}`, hash: '' })
    const { cid, dagBytes } = await writer.file(streamOf(pieces), put, () => undefined)
    const isBalanced = options.layout === 'balanced'
    const expected = await importBytes(
      Buffer.concat(pieces),
      { put: (key) => key },
      {
        ...options,
        chunker: fixedSize({ chunkSize }),
        layout: (isBalanced ? balanced : trickle)({ maxChildrenPerNode: 174 }),
        leafType: isBalanced ? 'file' : 'raw',
        reduceSingleLeafToSelf: isBalanced
      }
    )
    assert.deepEqual([String(cid), dagBytes], [String(expected.cid), Number(expected.size)])
  })
  await fc.assert(property, { numRuns: 200 })
})
