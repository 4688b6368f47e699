/** The parser finds the same parts wherever the chunks of the body end. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { MultipartParser } from '../../src/api/multipart-parser.ts'

function parse(body: string, chunkBytes: readonly number[] = [body.length * 4]) {
  const parser = new MultipartParser('multipart/form-data; charset=utf-8; Boundary="b"')
  const parts: { filename: string; mediaType: string; content: string }[] = []
  const bytes = Buffer.from(body)
  for (let at = 0, count = 0; at < bytes.length; count++) {
    const chunk = bytes.subarray(at, at + chunkBytes[count % chunkBytes.length]!)
    at += chunk.length
    parser.push(chunk)
    for (;;) {
      const content = parser.content().toString()
      if (parts.length > 0) parts.at(-1)!.content += content
      const head = parser.isInPart ? undefined : parser.head()
      if (head === undefined) break
      parts.push({ ...head, content: '' })
    }
  }
  return { parts, isComplete: parser.isComplete }
}

describe('the multipart parser', () => {
  it('finds all parts, also if their content resembles a delimiter', async () => {
    const content = fc
      .array(fc.constantFrom('\r', '\n', '\r\n', '-', '--', '\r\n--', '\r\n--bx', 'x'))
      .map((pieces) => pieces.join(''))
    const sizes = fc.array(fc.integer({ min: 1, max: 90 }), { minLength: 1 })
    await fc.assert(
      fc.property(fc.array(content), sizes, fc.constantFrom('', 'preamble\r\n'), (contents, chunkBytes, preamble) => {
        const parts = contents.map((content, at) => ({ filename: `é${at}`, mediaType: 'a/b', content }))
        const texts = parts.map(
          ({ filename, content }) =>
            `--b\r\ncontent-type: A/b; x=y\r\nContent-Disposition: file; filename="${filename}"\r\n\r\n${content}\r\n`
        )
        assert.deepEqual(parse(`${preamble}${texts.join('')}--b--\r\nrest`, chunkBytes), { parts, isComplete: true })
      }),
      { numRuns: 300 }
    )
  })

  it('reads a file name in each form', () => {
    const forms = {
      'filename=a.txt': 'a.txt',
      'name="filename=x;"; FILENAME="a;b"': 'a;b',
      'filename="a\\"b\\\\c\\d"': 'a"b\\c\\d',
      'filename*=UTF-8\'\'%C3%A9; filename="e"': 'é',
      'name="file";\r\n filename="folded"': 'folded',
      'name="file"': ''
    }
    for (const [form, filename] of Object.entries(forms))
      assert.equal(
        parse(`--b\r\nContent-Disposition: form-data; ${form}\r\n\r\n\r\n--b--`).parts[0]?.filename,
        filename
      )
  })

  it('accepts an empty part that has no line break of its own', () => {
    const { parts, isComplete } = parse('--b\r\nContent-Type: a/b\r\n\r\n--b\r\n\r\nx\r\n--b--', [1])
    assert.deepEqual([parts.map(({ content }) => content), isComplete], [['', 'x'], true])
  })

  it('refuses headers that do not end', () => {
    assert.throws(() => parse(`--b\r\n${'x'.repeat(100_000)}`, [30_000]), /more than 81920 bytes/)
  })
})
