/** How frames of yamux are read. The other tests of this package use the decoder over real connections. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { YamuxDecoder } from '../../src/library-patches/bounded-yamux.ts'

const [DATA, WINDOW_UPDATE] = [0, 1]
const [SYN, FIN] = [1, 4]

function header(type: number, flag: number, stream: number, length: number): Buffer {
  const bytes = Buffer.from([0, type, 0, flag, 0, 0, 0, stream, 0, 0, 0, 0])
  bytes.writeUInt32BE(length, 8)
  return bytes
}

/** What a frame means for its stream, in order. */
const effects = (stream: number, flag: number, content: Iterable<number | string>): string[] =>
  [...(flag & SYN ? ['open'] : []), ...content, ...(flag & FIN ? ['end'] : [])].map((effect) => `${stream}: ${effect}`)

describe('YamuxDecoder', () => {
  it('keeps the order of data and flags, wherever the bytes are split', async () => {
    const frame = fc.record({
      stream: fc.nat(3),
      flag: fc.constantFrom(0, SYN, FIN, SYN | FIN),
      content: fc.oneof(fc.uint8Array({ maxLength: 40 }), fc.nat())
    })
    await fc.assert(
      fc.property(fc.array(frame), fc.integer({ min: 1, max: 100 }), (frames, step) => {
        const bytes = Buffer.concat(
          frames.flatMap(({ stream, flag, content }) =>
            typeof content === 'number'
              ? [header(WINDOW_UPDATE, flag, stream, content)]
              : [header(DATA, flag, stream, content.length), content]
          )
        )
        const decoder = new YamuxDecoder()
        const seen: string[] = []
        for (let at = 0; at < bytes.length; at += step) {
          for (const { header, data } of decoder.emitFrames(bytes.subarray(at, at + step))) {
            if (data !== undefined) assert.equal(header.length, data.byteLength)
            seen.push(...effects(header.streamID, header.flag, data?.subarray() ?? [`window ${header.length}`]))
          }
        }
        const sent = frames.flatMap(({ stream, flag, content }) =>
          effects(stream, flag, typeof content === 'number' ? [`window ${content}`] : content)
        )
        assert.deepEqual(seen, sent)
      })
    )
  })

  it('does not let a few bytes of one stream keep a large message in memory', () => {
    const message = Buffer.concat([
      header(DATA, 0, 1, 1),
      Buffer.of(7),
      header(DATA, 0, 3, 500_000),
      Buffer.alloc(500_000)
    ])
    const [few, many] = [...new YamuxDecoder().emitFrames(message)].flatMap(({ data }) => [...data!])
    assert.deepEqual([few![0], few!.buffer.byteLength], [7, 1])
    assert.ok(many!.buffer === message.buffer)
  })

  it('rejects another version', () => {
    assert.throws(() => [...new YamuxDecoder().emitFrames(Buffer.alloc(12, 7))], /its version is 7/)
  })
})
