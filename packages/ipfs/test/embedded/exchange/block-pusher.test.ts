/** Tests how the blocks of an upload share messages. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { CID } from 'multiformats/cid'
import { decodeRecords, UPLOAD_ID_BYTES } from '../../../src/embedded/exchange/block-frames.ts'
import { BlockPusher, type BlockPusherComponents } from '../../../src/embedded/exchange/block-pusher.ts'
import { randomBlock } from '../../blocks.ts'

it('blocks wait until they fill a message, all calls are answered, or the upload ends', async (t) => {
  const blockCounts: number[] = []
  let answer = Promise.withResolvers<void>()
  const call = (_node: string, _method: string, parts: Uint8Array[]) => {
    blockCounts.push([...decodeRecords(Buffer.concat(parts).subarray(UPLOAD_ID_BYTES))].length)
    return answer.promise
  }
  const pusher = new BlockPusher(
    { rpc: { call }, direct: { put: () => undefined }, held: { bytes: 0 } } as unknown as BlockPusherComponents,
    1,
    ['a']
  )
  const add = async (count: number) => {
    for (const { cid, bytes } of Array.from({ length: count }, () => randomBlock(256 * 1024))) {
      assert.equal(pusher.add(CID.parse(cid), bytes), true)
      await nextTurn()
    }
  }
  await add(7)
  assert.deepEqual(blockCounts, [1, 4])

  answer.resolve()
  answer = Promise.withResolvers()
  await nextTurn()
  await add(3)
  assert.deepEqual(blockCounts, [1, 4, 2])

  const finished = pusher.finish(1, t.signal)
  await nextTurn()
  assert.deepEqual(blockCounts, [1, 4, 2, 3])
  answer.resolve()
  await finished
})
