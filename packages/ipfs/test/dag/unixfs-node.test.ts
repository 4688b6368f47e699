import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { encode } from '@ipld/dag-pb'
import type { CID } from 'multiformats/cid'
import { ByteCache } from '../../src/dag/byte-cache.ts'
import { DAG_PB, parseCid } from '../../src/dag/cids.ts'
import { walkPath } from '../../src/dag/unixfs-exporter.ts'
import type { UnixFsNode } from '../../src/dag/unixfs-node.ts'
import { block, collect, randomBlock } from '../blocks.ts'

const Hash = parseCid(randomBlock().cid)
const directory = (names: readonly string[]) =>
  block(encode({ Data: Uint8Array.of(8, 1), Links: names.map((Name) => ({ Name, Hash })) }), DAG_PB)

function source(blocks: readonly { cid: string; bytes: Uint8Array }[], maxBytes: number) {
  const asked: string[] = []
  async function* get(cid: CID) {
    asked.push(String(cid))
    yield blocks.find((each) => each.cid === String(cid))!.bytes
  }
  return { asked, get, cache: new ByteCache<UnixFsNode>(maxBytes) }
}

describe('the cache of decoded blocks', () => {
  it('counts names, and drops the directory that was used least recently', async () => {
    const directories = ['a', 'b', 'c'].map((letter) => directory(['f', letter.padStart(10_000, 'x')]))
    const huge = directory(['f', 'x'.repeat(50_000)])
    const blocks = source([...directories, huge], 50_000)
    const [a, b, c] = directories.map(({ cid }) => cid)
    for (const cid of [a, b, a, c, huge.cid, huge.cid, a, b]) {
      await collect(walkPath(`${cid}/f`, blocks))
      assert.ok(blocks.cache.bytes <= 50_000)
    }
    assert.deepEqual(blocks.asked, [a, b, c, huge.cid, huge.cid, b])
  })

  it('does not confuse a name with the same one after a byte order mark', async () => {
    const marked = directory(['\ufeffa'])
    const blocks = source([marked], 50_000)
    await assert.rejects(collect(walkPath(`${marked.cid}/a`, blocks)), { name: 'NotFoundError' })
    assert.equal((await collect(walkPath(`${marked.cid}/\ufeffa`, blocks))).length, 2)
  })
})
