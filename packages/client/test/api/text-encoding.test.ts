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
      (text: string) => Buffer.from(text, 'utf16le'),
      (text: string) => Buffer.from(text, 'utf16le').swap16()
    )
    const form = [encode, fc.constantFrom('', '\ufeff'), fc.constantFrom('\n', '\r\n', '\r')] as const
    await fc.assert(
      fc.property(fc.array(line), ...form, fc.integer({ min: 1, max: 40 }), async (lines, bytesOf, mark, end, size) => {
        const bytes = bytesOf(mark + lines.join(end))
        assert.equal(decodeText(bytes), lines.join(end))
        const read: string[] = []
        for await (const some of splitLines(chunksOf(bytes, size), 100)) read.push(...some)
        assert.deepEqual(read, lines)
      }),
      { numRuns: 300 }
    )
  })

  it('may be UTF-16 without a mark that begins with a bullet, or has many emoji', () => {
    for (const text of ['• one', '#😀😀']) {
      assert.equal(decodeText(Buffer.from(text, 'utf16le')), text)
      assert.equal(decodeText(Buffer.from(text, 'utf16le').swap16()), text)
    }
  })

  it('is Windows-1252, and not Latin-1, in the lines that are not UTF-8', () => {
    const high = Array.from({ length: 32 }, (_, at) => 0x80 + at)
    const bytes = Buffer.concat([Buffer.from('Büro \ufffd\n'), Buffer.from(high), Buffer.from('\rü')])
    assert.equal(decodeText(bytes), 'Büro \ufffd\n€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ\rü')
  })

  it('is read up to its first invalid byte, so that the caller can name the line', async () => {
    for (const bytes of [
      Buffer.from('one\rtwo\xff\rthree', 'latin1'),
      Buffer.from('one\rtwo\udc00\rthree', 'utf16le')
    ]) {
      let text = ''
      await assert.rejects(async () => {
        for await (const part of decodeWithLineFeeds(chunksOf(bytes, 100))) text += part
      }, TypeError)
      assert.equal(text, 'one\ntwo')
    }
  })
})
