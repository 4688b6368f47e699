/** Tests when a download gives the buffer of a batch of blocks back to the pool. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { takeBlockBuffer } from '../../src/dag/block-buffers.ts'
import { type BlockSource, contentOf, type OpenFile, openEntry, parseCid, returnPiece } from '../../src/dag/index.ts'
import { importWriteData } from '../../src/edit/write-data.ts'

it('reuses a buffer only after all its blocks are sent, whenever each of them arrives', async () => {
  const content = randomBytes(3_000_000)
  const stored = new Map<string, Uint8Array>()
  const { cid } = await importWriteData(
    ReadableStream.from([content]),
    { cidVersion: 0, hash: 'sha2-256', rawLeaves: false },
    async (block) => {
      stored.set(block.cid, Buffer.from(block.bytes))
    }
  )
  const download = async (waits: readonly number[]): Promise<void> => {
    let count = 0
    const readEach: NonNullable<BlockSource['readEach']> = (cids) => {
      const blocks = cids.map((one) => stored.get(one.toString())!)
      const buffer = takeBlockBuffer(Buffer.concat(blocks).length)
      let end = 0
      return blocks.map(async (block) => {
        buffer.set(block, end)
        end += block.length
        const view = buffer.subarray(end - block.length, end)
        for (let left = waits[count++ % waits.length]!; left > 0; left--) await turn()
        return view
      })
    }
    const file = await openEntry(parseCid(cid), { readEach, read: (one) => readEach([one])[0]! })
    const [sent, buffers] = [[] as Buffer[], new Set<ArrayBufferLike>()]
    for await (const piece of contentOf(file as OpenFile)) {
      sent.push(Buffer.from(piece))
      const { buffer } = piece
      returnPiece(piece)
      // Another request gets the buffer, if it is back in the pool.
      if (takeBlockBuffer(buffer.byteLength).fill(0).buffer === buffer) buffers.add(buffer)
    }
    assert.ok(Buffer.concat(sent).equals(content), 'the download has wrong bytes')
    assert.ok(buffers.size > 0, 'no buffer was reused')
  }
  await fc.assert(fc.asyncProperty(fc.array(fc.nat(3), { minLength: 1, maxLength: 8 }), download), { numRuns: 20 })
})
