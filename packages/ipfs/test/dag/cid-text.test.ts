import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'
import { cidText } from '../../src/dag/cid-text.ts'
import { SHA2_256 } from '../../src/dag/cids.ts'

it('writes a CID of either version as the library does', async () => {
  const check = (digest: Uint8Array): void => {
    const cid = CID.createV0(create(SHA2_256, digest))
    assert.deepEqual([cidText(cid), cidText(cid.toV1())], [cid.toString(), cid.toV1().toString()])
  }
  for (const byte of [0, 255]) check(new Uint8Array(32).fill(byte))
  await fc.assert(fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), check))
})
