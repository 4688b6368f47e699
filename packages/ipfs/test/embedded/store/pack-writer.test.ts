/** Tests the way of blocks from the memory of a pool into a pack, with and without the page cache. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { closeSync, constants, openSync, rmSync, statSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { PackBuffer } from '../../../src/embedded/store/pack-buffer.ts'
import { HEADER_BYTES, PAGE_BYTES, readBlock } from '../../../src/embedded/store/pack-format.ts'
import { searchPack } from '../../../src/embedded/store/pack-search.ts'
import { PackWriter } from '../../../src/embedded/store/pack-writer.ts'
import { openDirect, SEGMENT_BYTES, SegmentPool } from '../../../src/embedded/store/segment-pool.ts'
import { block as blockOf, multihashOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'

const KEY_BYTES = 34
let folder: string
let pool: SegmentPool

beforeEach(async () => {
  folder = await temporaryFolder()
  writeFileSync(join(folder, 'sample'), 'content')
  pool = new SegmentPool(join(folder, 'sample'))
})

afterEach(() => {
  pool.clear()
  rmSync(folder, { recursive: true })
})

/** Writes a group with one record of each size. Finds the blocks by their locations, and by reading the pack from its start. */
async function assertReadable(recordSizes: readonly number[]): Promise<void> {
  const path = join(folder, 'pack')
  const writer = new PackWriter(1, path)
  const file = openSync(path, 'r')
  try {
    const blocks = recordSizes.map((bytes) => randomBytes(bytes - HEADER_BYTES - KEY_BYTES))
    for (const block of blocks) {
      const group = new PackBuffer(pool)
      const key = Buffer.from(multihashOf(blockOf(block).cid), 'hex').toString('latin1')
      group.add(key, block)
      const start = await writer.append(group)
      const place = group.places.get(key)!
      group.clear()
      assert.ok(block.equals(readBlock(file, { ...place, pack: 1, offset: start + place.offset })!))
    }
    assert.equal(statSync(path).size, writer.bytes)
    const found = [...searchPack({ pack: 1, file, start: 0, end: writer.bytes, isKnown: () => false })].map(
      ({ bytes }) => bytes
    )
    assert.equal(found.length, blocks.length)
    assert.ok(blocks.every((block, at) => block.equals(found[at]!)))
  } finally {
    writer.close()
    closeSync(file)
  }
}

describe('PackWriter', () => {
  it('mixes small and large groups, also if the rest of a page has no room for a header', async () => {
    await assertReadable([0, 1, 9, 10, 11, 2000].flatMap((rest) => [PAGE_BYTES - rest, 2 * SEGMENT_BYTES - rest]))
  })

  it('writes through the cache if the system refuses the memory', async (t) => {
    t.mock.method(pool, 'take', () => Buffer.alloc(SEGMENT_BYTES + 1).subarray(1))
    await assertReadable([100, 1_500_000, 1_500_000, 100])
  })
})

describe('SegmentPool', () => {
  it('lends memory that can bypass the cache', (t) => {
    const file = openDirect(join(folder, 'sample'), constants.O_WRONLY)
    if (file === undefined) return t.skip('the file system has no direct writes')
    t.after(() => closeSync(file))
    assert.equal(writeSync(file, pool.take()), SEGMENT_BYTES)
  })

  it('uses its memory again, and frees it when it was not used for ten seconds', (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const segment = pool.take()
    pool.giveBack([segment])
    assert.equal(pool.take(), segment)
    t.mock.timers.tick(10_000)
    pool.clear()
    assert.equal(segment.length, SEGMENT_BYTES)
    pool.giveBack([segment])
    t.mock.timers.tick(10_000)
    assert.equal(segment.length, 0)
  })

  it('frees the memory of a burst when its last segment is back', () => {
    const [first, ...others] = Array.from({ length: 50 }, () => pool.take())
    pool.giveBack(others)
    assert.equal(first!.length, SEGMENT_BYTES)
    pool.giveBack([first!])
    assert.ok(others.every(({ length }) => length === 0))
  })
})
