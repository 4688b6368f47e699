import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { framedAnswerType, namesFramedAnswer } from '../../src/api/answer-frames.ts'
import { withFramedAnswers } from '../../src/framed-transport.ts'

/** Builds a frame as the manual describes it. */
function frame(kind: string, content: string | Uint8Array = ''): Buffer {
  const prefix = Buffer.alloc(5, kind)
  prefix.writeUInt32BE(Buffer.byteLength(content), 1)
  return Buffer.concat([prefix, Buffer.from(content)])
}
const head = frame('H', '{"status":206,"headers":{"etag":"é"}}')
const end = frame('E', '{"trailers":{"x-stream-error":"late"}}')

async function read(bytes: Uint8Array, chunkBytes = bytes.length) {
  async function* body() {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
  }
  const send = withFramedAnswers(async () => ({
    status: 200,
    header: () => framedAnswerType,
    body: body(),
    trailer: () => undefined
  }))
  const endpoint = { origin: 'http://peer', socketPath: undefined, verifyCertificate: true }
  const answer = await send({ method: 'GET', endpoint, target: '/', headers: {}, signal: new AbortController().signal })
  const content = Buffer.concat(await Array.fromAsync(answer.body))
  return [answer.status, answer.header('ETag'), content, answer.trailer('X-Stream-Error')]
}

describe('a framed answer', () => {
  const contents = fc.array(fc.uint8Array({ maxLength: 20 }), { maxLength: 5 })
  const encode = (pieces: Uint8Array[]): Buffer =>
    Buffer.concat([frame('K'), head, ...pieces.flatMap((piece) => [frame('D', piece), frame('K')]), end])
  const chunkSizes = fc.integer({ min: 1, max: 300 })

  it('is read whole, however it is split', () =>
    fc.assert(
      fc.asyncProperty(contents, chunkSizes, async (pieces, size) => {
        assert.deepEqual(await read(encode(pieces), size), [206, 'é', Buffer.concat(pieces), 'late'])
      }),
      { seed: 1 }
    ))

  it('never looks complete if it is cut, and counts as unreachable before its head', async () => {
    const whole = encode([Buffer.from('abc'), end])
    for (let length = 0; length < whole.length; length++) {
      const code = length < 5 + head.length ? 'unreachable' : 'broken-off'
      await assert.rejects(read(whole.subarray(0, length)), { name: 'TransportError', code })
    }
  })

  it('is refused if its frames are invalid, too long or out of order', async () => {
    for (const frames of [
      [end],
      [frame('D', 'a')],
      [head, head],
      [head, frame('X')],
      [head, end, frame('K')],
      [Buffer.from('H\xff\xff\xff\xff', 'latin1')],
      [frame('H', 'null')],
      [frame('H', '{"status":200,"headers":{"a":1}}')],
      [head, frame('E', '{')],
      [head, frame('E', '{}')]
    ])
      await assert.rejects(read(Buffer.concat(frames)), { name: 'DecodeError' })
  })

  it('fails only with the errors of the client, whatever follows its head', () =>
    fc.assert(
      fc.asyncProperty(fc.constantFrom(...'KHDE'), fc.uint8Array(), chunkSizes, async (kind, rest, size) => {
        const bytes = Buffer.concat([head, Buffer.from(`${kind}\0\0\0`), rest])
        await assert.rejects(read(bytes, size), { name: /^(?:Decode|Transport)Error$/ })
      }),
      { seed: 1 }
    ))

  it('is asked for only by its own name', () => {
    for (const accept of [`a/b, ${framedAnswerType.toUpperCase()};q=0.5`, framedAnswerType])
      assert.ok(namesFramedAnswer(accept), accept)
    for (const accept of [undefined, '*/*', `${framedAnswerType}0`, `${framedAnswerType}; q=0`])
      assert.ok(!namesFramedAnswer(accept), accept)
  })
})
