import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { RAW, SHA2_256 } from '../../../src/dag/cids.ts'
import { blockVerifier } from '../../../src/embedded/exchange/verify-block.ts'

const bytes = randomBytes(300_000).subarray(7)
const cid = CID.createV1(RAW, Digest.create(SHA2_256, hash('sha256', bytes, 'buffer')))

it('gives the pool only so many blocks at a time, and finds wrong bytes in both places', async () => {
  const verify = blockVerifier(2)
  for (let round = 0; round < 2; round++) {
    const results = [bytes, bytes.subarray(1), bytes, bytes.subarray(1)].map((block) => verify(cid, block))
    assert.deepEqual(results.slice(2), [true, false])
    assert.ok(results[1] instanceof Promise)
    assert.deepEqual(await Promise.all(results), [true, false, true, false])
  }
})
