/** Compares the hash functions with CIDs that Kubo returns for the same bytes. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { CID } from 'multiformats/cid'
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
