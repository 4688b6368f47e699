import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { ByteReader, ByteWriter, MalformedError, readWhole } from '../src/byte-codec.ts'

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

it('writes integers in little endian, and lengths as varints', () => {
  const writer = new ByteWriter(1).u8(1).u16(0x0302).u32(0x87060504).u48(0x8d0c8b0a0908).varint(300).string('ü')
  assert.equal(hex(writer.finish()), '01' + '0203' + '04050687' + '08090a8b0c8d' + 'ac02' + '02c3bc')
})

it('refuses a number that does not fit', () => {
  for (const value of [-1, 2 ** 53])
    for (const method of ['u16', 'u32', 'u48', 'varint'] as const)
      assert.throws(() => new ByteWriter()[method](value), RangeError)
  assert.throws(() => new ByteWriter().u48(2 ** 48), RangeError)
})

it('reads what was written, and nothing shorter or longer', async () => {
  const upTo = (bits: number) => fc.integer({ min: 0, max: 2 ** bits - 1 })
  const read = (reader: ByteReader) => [reader.u16(), reader.u32(), reader.u48(), reader.varint(), reader.string()]
  await fc.assert(
    fc.property(upTo(16), upTo(32), upTo(48), upTo(53), fc.string({ unit: 'grapheme' }), (a, b, c, d, text) => {
      const bytes = Uint8Array.from(new ByteWriter(0).u16(a).u32(b).u48(c).varint(d).string(text).finish())
      assert.deepEqual(readWhole(bytes, read), [a, b, c, d, text])
      assert.equal(readWhole(Uint8Array.of(...bytes, 0), read), undefined)
      for (let end = 0; end < bytes.length; end++) assert.equal(readWhole(bytes.subarray(0, end), read), undefined)
    }),
    { numRuns: 100 }
  )
})

it('skips a varint of 64 bits, but does not read it', () => {
  const negative = Buffer.from('ffffffffffffffffff01', 'hex')
  const reader = new ByteReader(negative)
  reader.skipVarint()
  assert.equal(reader.remaining, 0)
  assert.throws(() => new ByteReader(negative).varint(), MalformedError)
  assert.throws(() => new ByteReader(Buffer.alloc(11, 0xff)).skipVarint(), MalformedError)
})
