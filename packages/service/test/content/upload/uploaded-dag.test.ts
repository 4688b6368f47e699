import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { CID } from 'multiformats/cid'
import { block, node } from '../../../../ipfs/test/blocks.ts'
import { UploadedDag } from '../../../src/content/upload/uploaded-dag.ts'

const leaves = [block(Buffer.from('raw')), node([], Buffer.from('chunk'))]
const below = node(leaves)
// The same bytes as a raw block have no links, and must not pass for the node.
const asRaw = block(below.bytes)
// No upload has all of its blocks.
const incomplete = node([below, node([])])
const other = node([leaves[0]!], Buffer.from('other'))
const top = node([below, other, asRaw])
const all = [...leaves, below, asRaw, other, top, incomplete]

it('finds a missing block in any order of arrival, and reads nothing if the upload is complete', async () => {
  const arrivals = fc.tuple(fc.shuffledSubarray(all, { minLength: all.length - 3 }), fc.subarray(all))
  const property = fc.property(arrivals, async ([first, again]) => {
    const sent = [...first, ...again.filter((each) => first.includes(each))]
    const dag = new UploadedDag()
    for (const { cid, bytes } of sent) dag.add(CID.parse(cid), bytes)
    let reads = 0
    const getBlock = async (cid: string) => {
      reads++
      return all.find((each) => each.cid === cid)!.bytes
    }
    const missing = await dag.findMissing({ cid: top.cid, mode: 'recursive' }, { getBlock }, {})
    const has = ({ bytes }: { bytes: Uint8Array }) => sent.some((each) => each.bytes === bytes)
    assert.equal(missing === undefined, [...leaves, below, other, top].every(has))
    if (first.length === all.length - 1 && !first.includes(incomplete)) assert.equal(reads, 0)
  })
  await fc.assert(property, { numRuns: 300 })
})
