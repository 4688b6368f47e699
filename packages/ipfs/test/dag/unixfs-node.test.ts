import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { encode } from '@ipld/dag-pb'
import { orUndefined } from '@quorate/base'
import * as fc from 'fast-check'
import { UnixFS } from 'ipfs-unixfs'
import type { CID } from 'multiformats/cid'
import { ByteCache } from '../../src/dag/byte-cache.ts'
import { DAG_PB, parseCid } from '../../src/dag/cids.ts'
import { findEntry } from '../../src/dag/unixfs-directory.ts'
import { decodeNode, readNode, type UnixFsNode } from '../../src/dag/unixfs-node.ts'
import { block, randomBlock } from '../blocks.ts'

const Hash = parseCid(randomBlock().cid)
const directory = (names: readonly string[]) =>
  block(encode({ Data: Uint8Array.of(8, 1), Links: names.map((Name) => ({ Name, Hash })) }), DAG_PB)

function source(blocks: readonly { cid: string; bytes: Uint8Array }[], maxBytes: number) {
  const asked: string[] = []
  async function read(cid: CID) {
    asked.push(String(cid))
    return blocks.find((each) => each.cid === String(cid))!.bytes
  }
  return { asked, read, cache: new ByteCache<UnixFsNode>(maxBytes) }
}

describe('the cache of decoded blocks', () => {
  it('counts names, and drops the directory that was not used again', async () => {
    const directories = ['a', 'b', 'c'].map((letter) => directory(['f', letter.padStart(10_000, 'x')]))
    const huge = directory(['f', 'x'.repeat(50_000)])
    const blocks = source([...directories, huge], 50_000)
    const [a, b, c] = directories.map(({ cid }) => cid)
    for (const cid of [a, b, a, c, huge.cid, huge.cid, a, b]) {
      await findEntry(parseCid(cid!), 'f', blocks)
      assert.ok(blocks.cache.bytes <= 50_000)
    }
    assert.deepEqual(blocks.asked, [a, b, c, huge.cid, huge.cid, b])
  })

  it('does not confuse a name with the same one after a byte order mark', async () => {
    const marked = directory(['\ufeffa'])
    const blocks = source([marked], 50_000)
    assert.equal(await findEntry(parseCid(marked.cid), 'a', blocks), undefined)
    assert.equal(`${await findEntry(parseCid(marked.cid), '\ufeffa', blocks)}`, `${Hash}`)
  })
})

it('takes the fast path for a leaf only if the decoder agrees, also with a changed byte or a lost end', async () => {
  const contentOf = (node: UnixFsNode | Uint8Array | undefined) =>
    node instanceof Uint8Array || node?.type !== 'file' ? undefined : [[...node.data], node.size, node.links, node.mode]
  const contents = fc.uint8Array({ maxLength: 200, size: 'max' })
  const changes = fc.option(fc.tuple(fc.integer({ min: -3, max: 8 }), fc.nat(255)), { freq: 2 })
  const check = async (data: Uint8Array, change: [number, number] | null, lostBytes: number): Promise<void> => {
    const whole = encode({ Data: new UnixFS({ type: 'file', data }).marshal(), Links: [] })
    if (change !== null) whole[(whole.length + change[0]) % whole.length] = change[1]
    const leaf = block(whole.subarray(0, whole.length - lostBytes), DAG_PB)
    const node = await readNode(source([leaf], 0), parseCid(leaf.cid))
    assert.deepEqual(contentOf(node), contentOf(orUndefined(() => decodeNode(parseCid(leaf.cid), leaf.bytes))))
    if (change === null && lostBytes === 0) assert.deepEqual(contentOf(node), [[...data], data.length, [], undefined])
  }
  await fc.assert(fc.property(contents, changes, fc.constantFrom(0, 0, 0, 1, 2), check), { numRuns: 500 })
})
