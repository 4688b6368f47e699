import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { type BlockFrame, decodeFrames, encodeFrames } from '../../src/api/block-frames.ts'
import { DecodeError } from '../../src/api/json.ts'

async function* inChunks(bytes: Uint8Array, sizes: readonly number[]): AsyncGenerator<Uint8Array> {
  for (let [at, count] = [0, 0]; at < bytes.length; count++) {
    const size = sizes[count % sizes.length]!
    yield new Uint8Array(bytes.subarray(at, at + size))
    at += size
  }
}

const encode = async (frames: readonly BlockFrame[]) => Buffer.concat(await Array.fromAsync(encodeFrames(frames)))
const decode = async (bytes: Uint8Array, sizes = [1000]) =>
  (await Array.fromAsync(decodeFrames(inChunks(bytes, sizes)))).flat()

const content = fc.oneof(
  fc.constant(undefined),
  fc.uint8Array(),
  fc.integer({ min: 30_000, max: 70_000 }).map((length) => Uint8Array.from({ length }, (_, at) => at % 251))
)
const frames = fc.array(fc.record({ cid: fc.uint8Array(), bytes: content }, { noNullPrototype: true }))
const sizes = fc.array(fc.integer({ min: 1, max: 9 })).map((small) => [...small, 5000])

describe('frames of blocks', () => {
  it('are read as they were written, however the bytes are split', async () => {
    const property = fc.property(frames, sizes, async (written, split) =>
      assert.deepEqual(await decode(await encode(written), split), written)
    )
    await fc.assert(property, { numRuns: 60 })
  })

  it('stay whole if all memory is overwritten that was reported as unused', async () => {
    const overwrite = (bytes: Uint8Array) => void bytes.fill(0xee)
    const property = fc.property(frames, sizes, async (written, split) => {
      const parts = await Array.fromAsync(encodeFrames(structuredClone(written), overwrite))
      const read = await Array.fromAsync(decodeFrames(inChunks(Buffer.concat(parts), split), overwrite))
      assert.deepEqual(read.flat(), written)
    })
    await fc.assert(property, { numRuns: 30 })
  })

  it('are refused if they are cut off anywhere', async () => {
    const bytes = await encode([{ cid: Uint8Array.of(1, 2), bytes: Uint8Array.of(3, 4) }])
    for (let end = 1; end < bytes.length; end++) await assert.rejects(decode(bytes.subarray(0, end)), /in the middle/)
  })

  it('are refused by their head if they are too large', async () => {
    await assert.rejects(decode(Buffer.from('0001ffffffff', 'hex')), /4294967294 bytes, at most 2097152/)
    await assert.rejects(decode(Buffer.from('ffff00000000', 'hex')), /its CID has 65535 bytes/)
  })

  it('give frames or a DecodeError for any bytes', async () => {
    const property = fc.property(fc.uint8Array({ max: 1, size: 'medium' }), sizes, async (bytes, split) => {
      const read = await decode(bytes, split).catch((error: unknown) => assert.ok(error instanceof DecodeError))
      if (read !== undefined) assert.deepEqual(await encode(read), Buffer.from(bytes))
    })
    await fc.assert(property)
  })
})
