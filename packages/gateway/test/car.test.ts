/** Which blocks a CAR file has. `test/e2e/kubo/car.e2e.ts` compares them with those of Kubo. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { after, describe, it } from 'node:test'
import { encode } from '@ipld/dag-cbor'
import { decode } from '@ipld/dag-pb'
import { blockKey, DAG_CBOR, RAW } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'
import { sha256 } from 'multiformats/hashes/sha2'
import { readCar, serveFiles } from './gateway-server.ts'

const files = Array.from({ length: 200 }, (_, at) => ({ path: `folder/${at}.txt`, content: `file ${at}` }))
const served = await serveFiles(files, { shardSplitThresholdBytes: 100 })
after(() => served.stop())
const blocksOf = async (path: string): Promise<string[]> =>
  readCar((await served.get(`/ipfs/${path}`)).body).map(String)

async function stored(code: number, bytes: Uint8Array): Promise<CID> {
  const cid = CID.createV1(code, await sha256.digest(bytes))
  served.blocks.set(blockKey(cid), bytes)
  served.committed.add(String(cid))
  return cid
}

function inlined(value: unknown): CID {
  const cid = CID.createV1(DAG_CBOR, identity.digest(encode(value)))
  served.committed.add(String(cid))
  return cid
}

describe('a CAR file with inlined nodes', () => {
  it('has the blocks below them, also if they are nested or the root', async () => {
    const leaf = await stored(RAW, Buffer.from('leaf'))
    const outer = inlined({ inner: inlined({ leaf }) })
    const root = await stored(DAG_CBOR, encode({ outer }))
    assert.deepEqual(await blocksOf(`${root}?format=car`), [root, leaf].map(String))
    assert.deepEqual(await blocksOf(`${outer}?format=car`), [String(leaf)])
    assert.deepEqual(await blocksOf(`${root}/outer/inner/leaf?format=car`), [root, leaf].map(String))
  })

  it('breaks off if a block below them is missing, also for a client of HTTP/1.0', async () => {
    const missing = CID.createV1(RAW, await sha256.digest(Buffer.from('missing')))
    const root = await stored(DAG_CBOR, encode([inlined([missing])]))
    await assert.rejects(served.get(`/ipfs/${root}?format=car`))
    const socket = connect(served.port, '127.0.0.1')
    socket.resume().write(`GET /ipfs/${root}?format=car HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n`)
    await assert.rejects(once(socket, 'end'), { code: 'ECONNRESET' })
  })
})

describe('a CAR file of a sharded directory', () => {
  const linksOf = (cid: string) => decode(served.blocks.get(blockKey(CID.parse(cid)))!).Links
  const shardsFrom = (cid: string): string[] => [
    cid,
    ...linksOf(cid).flatMap(({ Name, Hash }) => (Name?.length === 2 ? shardsFrom(String(Hash)) : []))
  ]

  it('has all shards and no file for the scope entity', async () => {
    const shards = shardsFrom(served.root)
    assert.ok(shards.length > 10)
    for (const query of ['dag-scope=entity', 'entity-bytes=0:10'])
      assert.deepEqual(await blocksOf(`${served.root}?format=car&${query}`), shards)
    assert.deepEqual(await blocksOf(`${served.root}?format=car&dag-scope=block`), [served.root])
  })

  it('has the shards along the path', async () => {
    const shard = shardsFrom(served.root)[1]!
    const { Name, Hash } = linksOf(shard).find((link) => link.Name!.length > 2)!
    assert.deepEqual(await blocksOf(`${served.root}/${Name!.slice(2)}?format=car`), [served.root, shard, String(Hash)])
  })
})
