/** Tests the list that keeps the blocks of a CAR file with a part of a DAG. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { decode } from '@ipld/dag-cbor'
import type { CID } from 'multiformats/cid'
import { block } from '../../../../ipfs/test/blocks.ts'
import { temporaryFolder } from '../../../../ipfs/test/embedded/embedded-node.ts'
import { CarBlocks } from '../../../src/content/upload/car-parts.ts'

it('lists each block once, also if the pages do not fit into memory', async () => {
  const sent = Array.from({ length: 40_000 }, (_, at) => block(Buffer.from(`block ${at}`)))
  using blocks = new CarBlocks(await temporaryFolder())
  for (const each of [...sent, ...sent.slice(0, 10)]) blocks.add(each)
  const pages = blocks.takeList('part')
  const root = decode<{ pages: CID[] }>(pages.pop()!.bytes)
  assert.equal(pages.length, 10)
  assert.deepEqual(
    root.pages.map(String),
    pages.map(({ cid }) => cid)
  )
  assert.deepEqual(
    pages.flatMap(({ bytes }) => decode<CID[]>(bytes).map(String)),
    sent.map(({ cid }) => cid)
  )
})
