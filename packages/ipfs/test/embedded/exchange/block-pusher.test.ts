/** Tests how the blocks of an upload share messages. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { decodeRecords, UPLOAD_ID_BYTES } from '../../../src/embedded/exchange/block-frames.ts'
import { BlockPusher, type BlockPusherComponents } from '../../../src/embedded/exchange/block-pusher.ts'
import { batchesOf, recordsOf } from '../../../src/embedded/receiving/block-batches.ts'
import { randomBlock } from '../../blocks.ts'

/** A link that is never full. */
const uplink = { admit: async () => {}, messageBytes: () => Infinity }

it('blocks wait until they fill a message, all calls are answered, or the upload ends', async (t) => {
  const blockCounts: number[] = []
  let answer = Promise.withResolvers<void>()
  const call = (_node: string, _method: string, parts: Uint8Array[]) => {
    blockCounts.push([...decodeRecords(Buffer.concat(parts).subarray(UPLOAD_ID_BYTES))].length)
    return answer.promise
  }
  const pusher = new BlockPusher(
    {
      rpc: { call, roundTripMs: () => 0 },
      uplink,
      direct: { put: () => undefined },
      held: { bytes: 0 }
    } as unknown as BlockPusherComponents,
    1,
    ['a']
  )
  const add = async (count: number) => {
    for (const block of Array.from({ length: count }, () => randomBlock(256 * 1024))) {
      pusher.add(recordsOf(block))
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

it('frees a block of its own when all nodes have it by a direct connection, and no other', async () => {
  const slow = Promise.withResolvers<void>()
  const put = (node: string) => (node === 'old' ? undefined : node === 'slow' ? slow.promise : Promise.resolve())
  const parts = {
    rpc: { call: async () => undefined },
    uplink,
    direct: { put },
    isTrusted: () => false,
    held: { bytes: 0 }
  }
  const push = (nodes: string[], isOwned: boolean) => {
    const { cid, bytes } = randomBlock(256 * 1024)
    new BlockPusher(parts as unknown as BlockPusherComponents, 1, nodes).add(
      recordsOf({ cid, bytes }),
      isOwned ? bytes : undefined
    )
    return bytes
  }
  const blocks = [push([], true), push(['fast', 'slow'], true), push(['fast', 'old'], true), push(['fast'], false)]
  const areFree = () => blocks.map(({ length }) => length === 0)
  await nextTurn()
  assert.deepEqual(areFree(), [true, false, false, false])
  slow.resolve()
  await nextTurn()
  assert.deepEqual(areFree(), [true, true, false, false])
})

it('passes a batch on as the same bytes, and frees it after the last node has it', async () => {
  const blocks = Array.from({ length: 100 }, () => randomBlock(1000))
  const [batch] = await Array.fromAsync(batchesOf(ReadableStream.from([blocks])))
  const slow = Promise.withResolvers<void>()
  const sent: Uint8Array[][] = []
  const put = (node: string, parts: Uint8Array[]) =>
    sent.push(parts) && node === 'slow' ? slow.promise : Promise.resolve()
  const parts = { uplink, direct: { put }, isTrusted: () => false, held: { bytes: 0 } }
  new BlockPusher(parts as unknown as BlockPusherComponents, 1, ['fast', 'slow']).add(recordsOf(batch!), batch!.bytes)
  await nextTurn()
  assert.equal(sent.length, 2)
  for (const [_id, ...records] of sent) {
    assert.deepEqual(
      records.map(({ buffer }) => buffer === batch!.bytes.buffer),
      [true]
    )
    assert.deepEqual(
      decodeRecords(records[0]!).map(({ cid }) => String(cid)),
      blocks.map(({ cid }) => cid)
    )
  }
  slow.resolve()
  await nextTurn()
  assert.equal(batch!.bytes.length, 0)
})

it('limits tiny blocks by the memory that they take, in a message and in the queue', async () => {
  const blockCounts: number[] = []
  const call = (_node: string, _method: string, parts: Uint8Array[]) => {
    blockCounts.push([...decodeRecords(Buffer.concat(parts).subarray(UPLOAD_ID_BYTES))].length)
    return Promise.withResolvers().promise
  }
  const held = { bytes: 0 }
  const parts = { rpc: { call }, uplink, direct: { put: () => undefined }, held }
  const pusher = new BlockPusher(parts as unknown as BlockPusherComponents, 1, ['a'])
  const { cid, bytes } = randomBlock(10)
  for (let count = 0; count < 5000; count++) pusher.add(recordsOf({ cid, bytes }))
  await nextTurn()
  assert.deepEqual(blockCounts, [1024, 1024, 1024, 1024])
  assert.equal(held.bytes, (5000 - 4096) * 1024)
})

it('ends an upload at a node only after its last message, which would otherwise open the upload again', async () => {
  const slow = Promise.withResolvers<void>()
  const calls: string[] = []
  const rpc = { call: async (node: string, method: string) => calls.push(`${method} ${node}`) }
  const direct = { put: (node: string) => (node === 'slow' ? slow.promise : Promise.resolve()) }
  const parts = { rpc, uplink, direct, held: { bytes: 0 } }
  const pusher = new BlockPusher(parts as unknown as BlockPusherComponents, 1, ['fast', 'slow'])
  const { cid, bytes } = randomBlock(10)
  pusher.add(recordsOf({ cid, bytes }))
  await nextTurn()
  pusher.end()
  assert.deepEqual(calls, ['end fast'])
  slow.resolve()
  await nextTurn()
  assert.deepEqual(calls, ['end fast', 'end slow'])
})
