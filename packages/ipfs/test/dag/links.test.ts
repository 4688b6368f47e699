/** Links and paths in IPLD data. `test/e2e/kubo/kubo-links.e2e.ts` compares the links with those of Kubo. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { encode as encodeCbor } from '@ipld/dag-cbor'
import * as fc from 'fast-check'
import type { IpfsBlock } from '../../src/connector.ts'
import { DAG_CBOR, DAG_JOSE, DAG_JSON, DAG_PB, GIT_RAW, MAX_BLOCK_BYTES, parseCid } from '../../src/dag/cids.ts'
import { linksOf } from '../../src/dag/links.ts'
import { resolvePath } from '../../src/dag/unixfs.ts'
import { block, node, randomBlock } from '../blocks.ts'

const links = (bytes: Uint8Array, codec: number) => linksOf(parseCid(block(bytes, codec).cid), bytes).map(String)
const leaf = randomBlock()
const link = parseCid(leaf.cid)

describe('the readers of links', () => {
  it('find a link between any two values', async () => {
    const property = fc.property(fc.jsonValue(), fc.uint8Array(), (value, bytes) => {
      const text = JSON.stringify(value).replaceAll('/', '.')
      assert.deepEqual(links(encodeCbor([JSON.parse(text), { link }, bytes]), DAG_CBOR), [leaf.cid])
      assert.deepEqual(links(Buffer.from(`[${text},{"/":{"a":{"/":"${link}"}}},${text},]`), DAG_JSON), [leaf.cid])
    })
    await fc.assert(property)
  })

  it('read a block that is nested as deeply as its size allows', () => {
    const depth = MAX_BLOCK_BYTES / 2 - 50
    const [open, close] = [Buffer.alloc(depth, 0x9f), Buffer.alloc(depth, 0xff)]
    assert.deepEqual(links(Buffer.concat([open, encodeCbor(link), close]), DAG_CBOR), [leaf.cid])
    assert.deepEqual(links(Buffer.concat([Buffer.alloc(depth, 0x81), encodeCbor(link)]), DAG_CBOR), [leaf.cid])
  })

  it('refuse lengths that the block does not have, and CIDs that take long to decode', () => {
    const blocks: [Uint8Array, number][] = [
      [Buffer.from('9bffffffffffffffff00', 'hex'), DAG_CBOR],
      [Buffer.from('5bffffffffffffffff00', 'hex'), DAG_JOSE],
      [Buffer.from('12ffffffff0f00', 'hex'), DAG_PB],
      [Buffer.from('tree 9\0 1 a\0short'), GIT_RAW],
      [Buffer.from(`{"/":"z${'2'.repeat(1_000_000)}"}`), DAG_JSON],
      [Buffer.from(`"${'\\"'.repeat(500_000)}`), DAG_JSON],
      [node([leaf]).bytes.subarray(0, 20), DAG_PB]
    ]
    for (const [bytes, codec] of blocks) assert.throws(() => links(bytes, codec), { code: 'corrupt' })
  })
})

describe('resolvePath', () => {
  const cborIn = block(encodeCbor({ leaf: link }), DAG_CBOR)
  const folder = node([cborIn], Uint8Array.of(8, 1))
  const json = block(Buffer.from(`{"b":[1,{"/":"${folder.cid}"}],"n":{"m":1}}`), DAG_JSON)
  // The number 1 takes two bytes.
  const cbor = block(Buffer.concat([Buffer.from('a2616e18016161', 'hex'), encodeCbor(parseCid(json.cid))]), DAG_CBOR)
  const jose = block(encodeCbor({ payload: parseCid(cbor.cid).bytes, signatures: [] }), DAG_JOSE)
  const all: IpfsBlock[] = [leaf, cborIn, folder, json, cbor, jose]
  const resolve = async (path: string) =>
    String(
      await resolvePath(path, async (cid) => all.find((it) => it.cid === `${cid}`)!.bytes, new AbortController().signal)
    )

  it('follows names through DAG-JOSE, DAG-CBOR, DAG-JSON and directories', async () => {
    assert.equal(await resolve(`/ipld/${cbor.cid}/a`), json.cid)
    assert.equal(await resolve(`/ipld/${folder.cid}/0`), cborIn.cid)
    assert.equal(await resolve(`/ipfs/${jose.cid.toUpperCase()}/link/a/b/1/0/leaf`), leaf.cid)
    assert.equal(await resolve(`/ipld/${cbor.cid}/a/n/m`), json.cid)
  })

  it('names the part of the path that does not exist', async () => {
    for (const path of ['x', 'n/x', 'a/x', 'a/b/2', 'a/b/length', 'a/__proto__']) {
      const message = new RegExp(`no link named "${path.split('/').at(-1)}"`)
      await assert.rejects(resolve(`/ipld/${cbor.cid}/${path}`), { code: 'not-found', message })
    }
  })
})
