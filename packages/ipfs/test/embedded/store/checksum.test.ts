/** Packs must stay readable with and without the optional package. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { crc32 } from 'node:zlib'
import * as fc from 'fast-check'
import { checksumOf } from '../../../src/embedded/store/checksum.ts'

it('the checksum of any part of a buffer is the CRC-32 of zlib', async () => {
  const bytes = randomBytes(300_000)
  await fc.assert(
    fc.property(fc.nat(100), fc.nat(bytes.length), (start, end) => {
      const part = bytes.subarray(start, end)
      assert.equal(checksumOf(part), crc32(part))
    })
  )
})
