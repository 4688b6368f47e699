/** Compares the hash functions with CIDs that Kubo returns for the same bytes. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { CID } from 'multiformats/cid'
import { cidText } from '../../src/dag/cid-text.ts'
import { hashFunctionNamed, matchesCid } from '../../src/dag/cids.ts'

/** What `printf abc | ipfs block put --mhtype <name>` prints. */
const cidsOfAbc = {
  'blake2b-256': 'bafk2bzacec653aj4mnbds4rrohxt73uyk6nzjfsohoy4wpscojrmrqdi2urrs',
  'blake2b-160': 'bafkzjzaccq4eezhwo3zzknueaur7fbesdtogrnuenm',
  blake3: 'bafkr4ideg6z2yocgkez77nr3outtvdnvjdcvqrs5phnqh7jvtrwnlpm5qu',
  'keccak-256': 'bafkrwicoansxv2sfvfh4pvd3vatmrvthydi6nyz2msqdn3ce6wh2cllmiu'
}

describe('the hash functions', () => {
  for (const [name, text] of Object.entries(cidsOfAbc)) {
    it(`${name} verifies a block of Kubo`, () => {
      const cid = CID.parse(text)
      assert.equal(hashFunctionNamed(name)?.code, cid.multihash.code)
      assert.ok(matchesCid(cid, Buffer.from('abc')))
      assert.ok(!matchesCid(cid, Buffer.from('abd')))
    })
  }
})

describe('the text of a CID', () => {
  it('is that of the library', () => {
    const examples = [0, 255].map((byte): [Uint8Array<ArrayBuffer>] => [new Uint8Array(32).fill(byte)])
    fc.assert(
      fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), (digest) => {
        const cid = CID.decode(Uint8Array.of(0x12, 32, ...digest))
        for (const each of [cid, cid.toV1()]) assert.equal(cidText(each), each.toString())
      }),
      { seed: 1, examples }
    )
  })
})
