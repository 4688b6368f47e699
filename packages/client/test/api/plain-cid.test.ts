/** The fast conversion of CIDs must give the same result as `multiformats`, or leave the CID to that library. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { cidFromBytes, cidToBytes, parseCid } from '@quorate/client/api'
import * as fc from 'fast-check'
import { CID } from 'multiformats/cid'
import { digestBytes } from '../../src/api/identifiers.ts'
import { plainCidToBytes } from '../../src/api/plain-cid.ts'

describe('CIDs between text and bytes', () => {
  const head = fc.constantFrom([1, 0x55, 0x12], [1, 0x70, 0x12], [1, 0x71, 0x13], [1, 0x55, 0], [1, 0xa9, 0x02, 0x12])
  const version0 = fc
    .uint8Array({ minLength: 32, maxLength: 32 })
    .map((digest) => Uint8Array.from([0x12, 0x20, ...digest]))
  const version1 = fc
    .tuple(head, fc.uint8Array({ maxLength: 150 }))
    .map(([numbers, digest]) =>
      Uint8Array.from([
        ...numbers,
        ...(digest.length < 128 ? [digest.length] : [(digest.length & 0x7f) | 0x80, 1]),
        ...digest
      ])
    )
  const anyCid = fc.oneof(version0, version1)

  it('have the same result as with the library', async () => {
    await fc.assert(
      fc.property(anyCid, (bytes) => {
        const text = CID.decode(bytes).toString()
        assert.equal(cidFromBytes(bytes), text)
        assert.deepEqual(cidToBytes(text), bytes)
        assert.equal(parseCid(text), text)
        assert.equal(digestBytes(text), CID.decode(bytes).multihash.size)
      })
    )
  })

  it('of version 0 are refused outside the range of SHA-256 multihashes, or with a letter that base 58 lacks', () => {
    const valid = cidFromBytes(Uint8Array.from([0x12, 0x20, ...new Uint8Array(32)]))
    assert.ok(plainCidToBytes(valid))
    const texts = [`Qm${'1'.repeat(44)}`, `Qm${'z'.repeat(44)}`, ...[...'0OIlé'].map((end) => valid.slice(0, -1) + end)]
    for (const text of texts) assert.equal(plainCidToBytes(text), undefined, text)
  })

  it('are refused if the library refuses them', async () => {
    const letters = fc.string({ unit: fc.constantFrom(...'abcdefghijklmnopqrstuvwxyz234567B=1é'), maxLength: 70 })
    const changed = fc.tuple(anyCid, fc.nat(), letters).map(([bytes, at, inserted]) => {
      const text = CID.decode(bytes).toString()
      return text.slice(0, at % text.length) + inserted + text.slice((at % text.length) + 1)
    })
    await fc.assert(
      fc.property(fc.oneof(letters, changed), (text) => {
        const bytes = plainCidToBytes(text)
        if (bytes !== undefined) assert.equal(CID.parse(text).toString(), text)
        assert.ok(bytes === undefined || CID.decode(bytes).toString() === text)
      }),
      { numRuns: 2000 }
    )
  })
})
