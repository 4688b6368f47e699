import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { CID } from 'multiformats/cid'
import { isOnlyUse, takeBlockBuffer } from '../../src/dag/block-buffers.ts'
import { parseCid } from '../../src/dag/cids.ts'
import { type ContentRange, contentOf, runsOf } from '../../src/dag/file-content.ts'
import { type OpenFile, openEntry } from '../../src/dag/index.ts'
import { bytesOf, file, importAll, symlink } from '../import/uploads.ts'

const BYTES = 9_000_000
const content = bytesOf(BYTES, 'file')

/** The file, with blocks that do not end where the ranges do. */
async function open(options: Parameters<typeof importAll>[1]) {
  const { root, blocks } = await importAll([file('f', content)], options)
  const stored = new Map(blocks.map(({ cid, bytes }) => [cid, bytes]))
  const read: string[] = []
  const entry = await openEntry(parseCid(root), {
    async read(cid: CID) {
      read.push(cid.toString())
      const bytes = stored.get(cid.toString())
      if (bytes === undefined) throw new Error('the block is missing')
      return bytes
    }
  })
  return { entry: entry as OpenFile, read, stored }
}

describe('a file', () => {
  const ranges: readonly ContentRange[] = [
    {},
    { offset: 1_048_575, length: 2 },
    { offset: 3_000_000 },
    { offset: 1_048_576, length: 4_194_304 },
    { length: 5_000_001 },
    { offset: BYTES },
    { length: 0 }
  ]
  const forms: Parameters<typeof open>[0][] = [
    { chunker: 'size-262144' },
    { chunker: 'size-100000', rawLeaves: false },
    { chunker: 'rabin' },
    { chunker: 'size-5000' },
    { chunker: 'size-5000', layout: 'trickle' }
  ]
  for (const form of forms)
    it(`with ${JSON.stringify(form)} is read whole and in parts`, async () => {
      const { entry } = await open(form)
      for (const range of ranges) {
        const parts: Uint8Array[] = []
        for await (const part of contentOf(entry, range)) parts.push(part)
        const { offset = 0, length = BYTES } = range
        assert.ok(Buffer.concat(parts).equals(content.subarray(offset, offset + length)), JSON.stringify(range))
      }
    })

  it('cannot be read without one of its blocks, however deep it is', async () => {
    const { entry, stored } = await open({ chunker: 'size-5000' })
    const [lowest] = stored.keys()
    stored.delete(lowest!)
    await assert.rejects(async () => {
      for await (const _ of contentOf(entry));
    }, /the block is missing/)
    // By then, an unhandled rejection would have ended the process.
    await delay(10)
  })

  it('that is a symbolic link has its target as content', async () => {
    const { root, blocks } = await importAll([symlink('l', '../target')])
    const entry = await openEntry(parseCid(root), {
      async read() {
        return blocks[0]!.bytes
      }
    })
    const parts: Uint8Array[] = []
    for await (const part of contentOf(entry as OpenFile, { offset: 3 })) parts.push(part)
    assert.deepEqual([Buffer.concat(parts).toString(), (entry as OpenFile).size], ['target', 9])
  })

  it('releases a buffer that several blocks share only with the last of them', async () => {
    const { entry, stored } = await open({ chunker: 'size-100000' })
    const readEach = (cids: readonly CID[]) => {
      const blocks = cids.map((cid) => stored.get(cid.toString())!)
      const all = takeBlockBuffer(blocks.reduce((sum, { length }) => sum + length, 0))
      let end = 0
      return blocks.map(async (block) => {
        all.set(block, end)
        end += block.length
        return all.subarray(end - block.length, end)
      })
    }
    const released = new Set<ArrayBufferLike>()
    for await (const piece of contentOf({ ...entry, blocks: { ...entry.blocks, readEach } })) {
      assert.ok(!released.has(piece.buffer))
      if (isOnlyUse(piece)) released.add(piece.buffer)
    }
    assert.ok(released.size > 4 && released.size < 20, `${released.size} buffers for 90 blocks`)
  })

  it('comes in long runs only while its reader keeps up', async (t) => {
    const { entry } = await open({ chunker: 'size-262144' })
    let nowMs = 0
    t.mock.method(performance, 'now', () => nowMs)
    const longestRun = async (pauseMs: number): Promise<number> => {
      let longest = 0
      for await (const { length } of runsOf(entry)) [longest, nowMs] = [Math.max(longest, length), nowMs + pauseMs]
      return longest
    }
    assert.deepEqual([await longestRun(1), await longestRun(50)], [4, 1])
  })

  it('is not read much further than its reader is', async () => {
    const { entry, read } = await open({ chunker: 'size-262144' })
    const reader = contentOf(entry)
    await reader.next()
    await delay(50)
    assert.ok(read.length <= 12, `${read.length} of 36 blocks are read`)
    await reader.return(undefined)
  })
})
