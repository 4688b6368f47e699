import assert from 'node:assert/strict'
import { PassThrough, Readable } from 'node:stream'
import { describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { chunkGroups } from '../src/chunk-groups.ts'

describe('chunkGroups', () => {
  it('yields all chunks in their order, in fewer steps', async () => {
    const chunks = Array.from({ length: 1000 }, (_, at) => Buffer.from(String(at)))
    const groups = await Array.fromAsync(chunkGroups(Readable.from(chunks)))
    assert.deepEqual(groups.flat(), chunks)
    assert.ok(groups.length < 100)
  })

  for (const bytes of [1, 64 * 1024]) {
    it(`stops reading chunks of ${bytes} bytes while its reader waits, and leaves the stream open`, async () => {
      let count = 0
      const endless = new Readable({
        objectMode: true,
        read() {
          count++
          this.push(Buffer.alloc(bytes))
        }
      })
      for await (const _group of chunkGroups(endless)) {
        for (let turn = 0; turn < 20; turn++) await nextTurn()
        break
      }
      assert.ok(count < 600 && count * bytes < 4e6, `${count} chunks`)
      assert.deepEqual([endless.destroyed, endless.isPaused(), endless.listenerCount('data')], [false, true, 0])
    })
  }

  it('throws if the stream breaks off', async () => {
    const stream = new PassThrough()
    const reading = Array.fromAsync(chunkGroups(stream))
    stream.write('some')
    await nextTurn()
    stream.destroy()
    await assert.rejects(reading, { code: 'ERR_STREAM_PREMATURE_CLOSE' })
  })
})
