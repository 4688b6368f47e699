import assert from 'node:assert/strict'
import { it } from 'node:test'
import { decode, encode } from '@ipld/dag-pb'
import { bytesOfName } from '@quorate/base/byte-names'
import * as fc from 'fast-check'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'
import { unpackCid } from '../../src/dag/cids.ts'
import { PbNode } from '../../src/dag/pb-node.ts'

const bytesOf = (length: number) => fc.uint8Array({ minLength: length, maxLength: length })
const cids = fc.oneof(
  bytesOf(32).map((digest) => CID.createV0(create(0x12, digest))),
  fc
    .tuple(fc.nat(600), fc.nat(600), bytesOf(3))
    .map(([codec, hash, digest]) => CID.createV1(codec, create(hash, digest)))
)
const links = fc.record(
  { Hash: cids, Name: fc.constantFrom('', 'a', 'é', '\ufeffa', '\ufffd'), Tsize: fc.maxSafeNat() },
  { requiredKeys: ['Hash'], noNullPrototype: true }
)
const blocks = fc
  .tuple(fc.option(fc.uint8Array({ maxLength: 3 })), links, fc.nat(3))
  .map(([Data, link, count]) => encode({ ...(Data && { Data }), Links: Array(count).fill(link) }))

/** The library replaces bytes that are not UTF-8, and drops a byte order mark. */
const asLibrary = (name: string | undefined) => name && new TextDecoder().decode(bytesOfName(name))

function outcome(read: () => unknown): unknown {
  try {
    return read()
  } catch {
    return 'malformed'
  }
}

it('reads and refuses the same blocks as the library, also with a changed byte or a lost end', async () => {
  const changes = fc.option(fc.tuple(fc.nat(), fc.oneof(fc.nat(32), fc.nat(255))))
  const outcomes = new Set<boolean>()
  const check = (whole: Uint8Array, change: [number, number] | null, lostBytes: number): void => {
    if (change !== null && whole.length > 0) whole[change[0] % whole.length] = change[1]
    const block = whole.subarray(0, Math.max(0, whole.length - lostBytes))
    const expected = outcome(() => {
      const { Data, Links } = decode(block)
      return [Data, Links.map(({ Hash, Name, Tsize = 0 }) => [String(Hash), Name, Tsize])]
    })
    const node = outcome(() => new PbNode(block))
    const linksOf = (from: PbNode) =>
      from.links().map((link, at) => [`${unpackCid(link)}`, asLibrary(from.name(at)), from.size(at)])
    assert.deepEqual(node instanceof PbNode ? [node.data, linksOf(node)] : node, expected)
    outcomes.add(expected === 'malformed')
  }
  await fc.assert(fc.property(blocks, changes, fc.constantFrom(0, 0, 0, 1, 2), check), { numRuns: 5000 })
  assert.equal(outcomes.size, 2)
})
