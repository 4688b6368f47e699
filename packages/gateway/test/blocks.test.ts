/** What clients that verify content ask for: single blocks, documents, and CAR files with options. */

import assert from 'node:assert/strict'
import { after, describe, it } from 'node:test'
import { encode } from '@ipld/dag-cbor'
import { blockKey, DAG_CBOR, DAG_JSON, RAW } from '@quorate/ipfs/dag'
import type { BlockReader } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { BlockLocator } from '../src/block-locator.ts'
import { readCar, serveFiles } from './gateway-server.ts'

const { get, root, cids, blocks, pinned, onMembers, stop } = await serveFiles([
  { path: 'top/inner/a', content: 'the same' },
  { path: 'top/inner/b', content: 'the same' }
])
after(stop)
const cidOf = async (codec: number, bytes: Uint8Array) => CID.createV1(codec, await sha256.digest(bytes))

async function pin(codec: number, bytes: Uint8Array): Promise<CID> {
  const cid = await cidOf(codec, bytes)
  blocks.set(blockKey(cid), bytes)
  pinned.add(cid.toString())
  return cid
}

describe('documents in the gateway', async () => {
  const json = await pin(DAG_JSON, Buffer.from(`{"files":[{"/":"${root}"}]}`))
  const cbor = await pin(DAG_CBOR, encode({ next: { json } }))

  it('sends a block as it is, with a type that the client accepts', async () => {
    for (const [Accept, type] of [
      ['*/*', 'application/vnd.ipld.dag-cbor'],
      ['application/vnd.ipld.dag-json, application/cbor', 'application/cbor'],
      ['text/html;q=0.1, application/cbor', 'application/cbor']
    ] as const) {
      const { headers, body } = await get(`/ipfs/${cbor}`, { Accept })
      assert.deepEqual([headers['content-type'], body], [type, Buffer.from(blocks.get(blockKey(cbor))!)])
    }
    assert.match(String((await get(`/ipfs/${cbor}`, { Accept: 'text/html' })).body), /A block of dag-cbor/)
    assert.equal((await get(`/ipfs/${cbor}?format=dag-json`)).status, 406)
    assert.equal(String((await get(`/ipfs/${root}/inner/a`, { Accept: 'application/json' })).body), 'the same')
  })

  it('follows links, and tells a value from a missing field', async () => {
    assert.equal(String((await get(`/ipfs/${cbor}/next/json/files/0/inner/a`)).body), 'the same')
    assert.equal((await get(`/ipfs/${cbor}/next`)).status, 501)
    for (const name of ['none', 'constructor']) assert.equal((await get(`/ipfs/${cbor}/${name}`)).status, 404)
  })
})

describe('blocks in the gateway', () => {
  it('sends a part of a block, which all pages may read', async () => {
    const { status, body, headers } = await get(`/ipfs/${root}/inner/a?format=raw`, { Range: 'bytes=4-' })
    assert.deepEqual([status, String(body), headers['access-control-allow-origin']], [206, 'same', '*'])
  })

  it('repeats blocks in a CAR file on request, and the query counts more than Accept', async () => {
    const Accept = 'application/vnd.ipld.car; version=2, application/vnd.ipld.car; dups=y; q=0.5'
    const [twice, once] = [await get(`/ipfs/${root}`, { Accept }), await get(`/ipfs/${root}?car-dups=n`, { Accept })]
    assert.deepEqual([readCar(twice.body).length, readCar(once.body).length], [4, 3])
    assert.notEqual(twice.headers.etag, once.headers.etag)
    assert.equal((await get(`/ipfs/${root}?format=car&car-order=up`)).status, 400)
  })

  it('takes the blocks of a root that is not a pin only from members, and verifies them', async () => {
    const [inner, file] = [cids.get('top/inner')!, cids.get('top/inner/a')!]
    assert.equal((await get(`/ipfs/${inner}?format=raw`)).status, 404)
    onMembers.set(blockKey(inner), blocks.get(blockKey(inner))!)
    assert.equal((await get(`/ipfs/${inner}?format=raw`)).status, 200)
    onMembers.set(blockKey(file), Buffer.from('another'))
    assert.equal((await get(`/ipfs/${inner}/a`)).status, 404)
    onMembers.set(blockKey(file), blocks.get(blockKey(file))!)
    assert.equal(String((await get(`/ipfs/${inner}/a`)).body), 'the same')
  })

  it('reports a search that times out as 504, unless the root turns out to be a pin', async (t) => {
    const gateway = await serveFiles([
      { path: 'top/inner/a', content: 'inside' },
      { path: 'top/new/b', content: 'new' }
    ])
    t.after(gateway.stop)
    const [inner, fresh] = [gateway.cids.get('top/inner/a')!, gateway.cids.get('top/new/b')!]
    for (const cid of [inner, fresh]) gateway.unanswered.add(blockKey(cid))
    gateway.committed.add(fresh.toString())
    const [content, providers, pin] = await Promise.all(
      [`/ipfs/${inner}`, `/routing/v1/providers/${inner}`, `/ipfs/${fresh}`].map((path) => gateway.get(path))
    )
    gateway.unanswered.clear()
    assert.deepEqual([content!.status, content!.headers['cache-control'], providers!.status], [504, 'no-store', 504])
    assert.match(String(content!.body), /a member has not answered/)
    assert.equal(String(pin!.body), 'new')
    gateway.onMembers.set(blockKey(inner), gateway.blocks.get(blockKey(inner))!)
    assert.equal(String((await gateway.get(`/ipfs/${inner}`)).body), 'inside')
  })

  it('asks the members in few rounds for a flood of unknown CIDs, and refuses the rest', async () => {
    let rounds = 0
    const { signal } = new AbortController()
    const read: BlockReader['read'] = async function* (_purpose, asked) {
      rounds++
      for (const cid of asked) yield { cid, bytes: undefined }
    }
    const locator = new BlockLocator({ read }, signal)
    const unknown = await Promise.all(Array.from({ length: 1100 }, (_, at) => cidOf(RAW, Buffer.from(String(at)))))
    const results = await Promise.allSettled(unknown.map((cid) => locator.get(cid, signal)))
    assert.equal(rounds, 4 + 1024 / 32)
    assert.equal(results.filter(({ status }) => status === 'rejected').length, 1100 - 1024 - 4)
  })
})

it('skips the ranges that lie outside a file or block', async () => {
  for (const query of ['', '?format=raw']) {
    const part = await get(`/ipfs/${root}/inner/a${query}`, { Range: 'bytes=100-, -0,0-1' })
    assert.deepEqual([part.status, String(part.body)], [206, 'th'])
    assert.equal((await get(`/ipfs/${root}/inner/a${query}`, { Range: 'bytes=100-,8-9' })).status, 416)
  }
})

it('obeys If-Match in every format', async () => {
  const document = await pin(DAG_CBOR, encode([1]))
  for (const path of [
    `${root}/`,
    `${document}`,
    ...['raw', 'car', 'tar'].map((format) => `${root}?format=${format}`)
  ]) {
    const statusOf = async (tag: string) => (await get(`/ipfs/${path}`, { 'If-Match': tag })).status
    const etag = (await get(`/ipfs/${path}`)).headers.etag!
    const expected = [412, 200, etag.startsWith('W/') ? 412 : 200]
    assert.deepEqual([await statusOf('"other"'), await statusOf('*'), await statusOf(etag)], expected, path)
  }
})
