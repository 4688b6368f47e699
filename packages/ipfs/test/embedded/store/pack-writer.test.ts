/** Tests the way of blocks from the memory of a pool into a pack. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { closeSync, openSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import * as fc from 'fast-check'
import { checksumOf } from '../../../src/embedded/store/checksum.ts'
import { PAGE_BYTES, PackBuffer } from '../../../src/embedded/store/pack-buffer.ts'
import { encodeHeader, HEADER_BYTES, readBlock } from '../../../src/embedded/store/pack-format.ts'
import { scanPack } from '../../../src/embedded/store/pack-scan.ts'
import { PackWriter } from '../../../src/embedded/store/pack-writer.ts'
import { SEGMENT_BYTES, SegmentPool } from '../../../src/embedded/store/segment-pool.ts'
import { block as blockOf, multihashOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'

const KEY_BYTES = 34
let folder: string
let pool: SegmentPool

beforeEach(async () => {
  folder = await temporaryFolder()
  pool = new SegmentPool()
})

afterEach(() => {
  pool.clear()
  rmSync(folder, { recursive: true })
})

/** Writes a group with one record of each size. Finds the blocks by their locations, and by reading the pack from its start. */
async function assertReadable(recordSizes: readonly number[], before?: Uint8Array): Promise<void> {
  const path = join(folder, 'pack')
  const writer = new PackWriter(1, path)
  const file = openSync(path, 'r')
  try {
    const blocks = recordSizes.map((bytes) => randomBytes(bytes - HEADER_BYTES - KEY_BYTES))
    for (const block of blocks) {
      if (before) await writer.append({ bytes: before.length, parts: () => [before] } as PackBuffer)
      const group = new PackBuffer(pool)
      const key = Buffer.from(multihashOf(blockOf(block).cid), 'hex').toString('latin1')
      group.add(key, block)
      const start = await writer.append(group)
      const place = group.places.get(key)!
      group.clear()
      assert.ok(block.equals(readBlock(file, { ...place, pack: 1, offset: start + place.offset })!))
    }
    assert.equal(statSync(path).size, writer.bytes)
    const found = [...scanPack({ pack: 1, file, start: 0, end: writer.bytes, isKnown: () => false })].map((record) =>
      record === 'damage' ? assert.fail('the pack is intact') : record.bytes
    )
    assert.equal(found.length, blocks.length)
    assert.ok(blocks.every((block, at) => block.equals(found[at]!)))
  } finally {
    writer.close()
    closeSync(file)
  }
}

describe('PackWriter', () => {
  it('mixes small and large groups', async () => {
    await assertReadable([100, SEGMENT_BYTES - 1, SEGMENT_BYTES, 2 * SEGMENT_BYTES + 1, 100])
  })

  it('writes the same bytes if a group bypasses the page cache, wherever it was expected to begin', async () => {
    const near = (bytes: number) => fc.integer({ min: bytes - PAGE_BYTES, max: bytes + 1 })
    const size = fc.oneof(fc.constantFrom(1, PAGE_BYTES, SEGMENT_BYTES), near(2 * SEGMENT_BYTES))
    const groups = fc.array(fc.tuple(size, fc.option(fc.nat(PAGE_BYTES))), { minLength: 2, maxLength: 3 })
    const content = randomBytes(2 * SEGMENT_BYTES + 1)
    const write = async (sizes: [number, number | null][]) => {
      const path = join(folder, 'pack')
      const writer = new PackWriter(1, path)
      const records: Uint8Array[] = []
      for (const [bytes, guess] of sizes) {
        const block = content.subarray(0, Math.max(0, bytes - HEADER_BYTES - 1))
        const group = new PackBuffer(pool, guess ?? writer.bytes)
        group.add('k', block)
        group.coldBytes = group.bytes
        await writer.append(group)
        assert.ok(block.equals(group.get('k')!))
        group.clear()
        records.push(encodeHeader('k', block.length, checksumOf(block)), block)
      }
      writer.close()
      assert.ok(readFileSync(path).equals(Buffer.concat(records)))
      rmSync(path)
    }
    await fc.assert(fc.property(groups, write), { numRuns: 20 })
  })

  it('finds the blocks between the padding of earlier releases', async () => {
    for (const zeros of [0, 1, 4000].map((bytes) => Buffer.alloc(bytes))) {
      const padding = Buffer.concat([encodeHeader('\0', zeros.length, ~checksumOf(zeros) >>> 0), zeros])
      await assertReadable([100, 1_500_000, 100], padding)
      rmSync(join(folder, 'pack'))
    }
  })
})

describe('SegmentPool', () => {
  it('uses its memory again, and gives it up when it was not used for ten seconds', (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const segment = pool.take()
    pool.giveBack([segment])
    assert.ok(pool.take() === segment)
    t.mock.timers.tick(10_000)
    pool.clear()
    pool.giveBack([segment])
    assert.ok(pool.take() === segment)
    pool.giveBack([segment])
    t.mock.timers.tick(10_000)
    assert.ok(pool.take().buffer !== segment.buffer)
  })

  it('gives up the memory of a burst when its last segment is back', () => {
    const segments = Array.from({ length: 50 }, () => pool.take())
    pool.giveBack(segments)
    const { buffer } = pool.take()
    assert.ok(segments.every((segment) => segment.buffer !== buffer))
  })
})
