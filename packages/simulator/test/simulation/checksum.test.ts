/** The simulator must compute the same checksum as real nodes. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { crc32 } from 'node:zlib'
import * as fc from 'fast-check'
import { checksum } from '../../src/raft/checksum.ts'

describe('the checksum of simulated entries', () => {
  it('equals that of zlib, with any seed', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), fc.nat(0xffff_ffff), (bytes, seed) => {
        assert.equal(checksum(bytes, seed), crc32(bytes, seed))
      })
    )
  })
})
