import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { decodeText, decodeWithLineFeeds, splitLines } from '@quorate/client/api'
import * as fc from 'fast-check'

async function* chunksOf(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}

describe('text', () => {
  it('has the same lines with any line end and Unicode encoding, in chunks of any size', async () => {
    const line = fc.string({ unit: fc.constantFrom(...'a ü€上😀\ufffd'), maxLength: 6 }).map((text) => `#${text}`)
    const encode = fc.constantFrom(
      (text: string) => Buffer.from(text),
      (text: string) => Buffer.from(`\ufeff${text}`),
      (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le'),
      (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16()
    )
    const form = [encode, fc.constantFrom('\n', '\r\n', '\r')] as const
    await fc.assert(
      fc.property(fc.array(line), ...form, fc.integer({ min: 1, max: 40 }), async (lines, bytesOf, end, size) => {
        const bytes = bytesOf(lines.join(end))
        assert.equal(decodeText(bytes), lines.join(end))
        const read: string[] = []
        for await (const some of splitLines(chunksOf(bytes, size), 100)) read.push(...some)
        assert.deepEqual(read, lines)
      }),
      { numRuns: 300 }
    )
  })

  it('is refused with the name of its encoding if it mixes encodings, or is UTF-16 without a mark', () => {
    assert.throws(() => decodeText(Buffer.from('# one', 'utf16le')), /UTF-16 without a byte order mark/)
    assert.throws(() => decodeText(Buffer.from('\ufeff\udc00', 'utf16le')), /not valid UTF-16LE/)
    assert.throws(() => decodeText(Buffer.concat([Buffer.from('ü\n'), Buffer.from('ü', 'latin1')])), /not valid UTF-8/)
  })

  it('is Windows-1252, and not Latin-1, if it is not UTF-8', async () => {
    const bytes = Buffer.from(`Büro\n${String.fromCharCode(0x80, 0x84, 0x9f)}ü`, 'latin1')
    assert.equal(decodeText(bytes), 'Büro\n€„Ÿü')
    for (const size of [1, 2, 100])
      assert.deepEqual((await Array.fromAsync(splitLines(chunksOf(bytes, size), 100))).flat(), ['Büro', '€„Ÿü'])
  })

  it('is read up to its first invalid byte, so that the caller can name the line', async () => {
    for (const bytes of [
      Buffer.from('one\rtwo\xff\rthree', 'latin1'),
      Buffer.from('\ufeffone\rtwo\udc00\rthree', 'utf16le')
    ]) {
      let text = ''
      await assert.rejects(async () => {
        for await (const part of decodeWithLineFeeds(chunksOf(bytes, 100))) text += part
      }, TypeError)
      assert.equal(text, 'one\ntwo')
    }
  })
})
