import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ByteReader } from '@quorate/base'
import * as fc from 'fast-check'
import { CID } from 'multiformats/cid'
import { decodePresences, encodeWants, requestsOf } from '../../../src/embedded/transport/bitswap-frames.ts'
import { randomBlock } from '../../blocks.ts'

const cid = CID.parse(randomBlock().cid)

describe('the frames of bitswap', () => {
  it('separate the requests of a message from its answers', async () => {
    const entry = fc.constantFrom(undefined, 0, 1)
    const property = fc.property(fc.array(entry), fc.constantFrom('have', 'block', 'cancel'), (types, request) => {
      const wants = encodeWants([cid], request)
      const presences = types.map((type) => {
        const fields = [0x0a, cid.bytes.length, ...cid.bytes, ...(type === undefined ? [] : [0x10, type])]
        return Uint8Array.of(0x22, fields.length, ...fields)
      })
      const message = Buffer.concat([...presences, new ByteReader(wants).bytes()])
      assert.deepEqual([...requestsOf(message)], [wants])
      assert.deepEqual(
        Array.from(decodePresences(message), (presence) => [presence.cid.toString(), presence.has]),
        types.map((type) => [cid.toString(), type !== 1])
      )
    })
    await fc.assert(property, { numRuns: 100 })
  })
})
