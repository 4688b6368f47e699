import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Pin } from '@quorate/client/api'
import * as fc from 'fast-check'
import { replaces, unite } from '../../../../src/features/move-in/ipfs-cluster/unite.ts'
import { decodePin, encodePin } from '../../../../src/state/pins/pin-codec.ts'
import { testCid, testPin } from '../../../state/fixtures.ts'

/** Offers the lists one after the other. */
async function united(lists: readonly (readonly Uint8Array[])[], pinset = new Map<string, Pin>()) {
  const commit = async (records: readonly Uint8Array[]): Promise<void> => {
    for (const { pin } of records.map(decodePin)) pinset.set(pin.cid, pin)
  }
  for (const list of lists)
    await unite(list, { get: async (cid) => pinset.get(cid), wasUnited: async () => false, commit }, {})
  return pinset
}

describe('the union of pinsets', () => {
  it('takes the newer pin, and within one second the one that keeps more', () => {
    const pin = testPin(1)
    const weaker: Partial<Pin>[] = [
      { timestampMs: pin.timestampMs - 1_000 },
      { expireAtMs: 4_000_000_000_000 },
      { mode: 'direct', maxDepth: 0 },
      { replicationFactorMin: 1, replicationFactorMax: 1, allocations: ['a'] }
    ]
    for (const changes of weaker) {
      assert.ok(replaces(pin, testPin(1, changes)))
      assert.ok(!replaces(testPin(1, changes), pin))
    }
    assert.ok(replaces(testPin(1, { timestampMs: pin.timestampMs + 1_000, maxDepth: 0, mode: 'direct' }), pin))
  })

  it('has every CID, and does not depend on the order of the peers or on repeats', async () => {
    const version = fc.record({
      name: fc.constantFrom('', 'a', 'b'),
      timestampMs: fc.constantFrom(1_000, 2_000),
      expireAtMs: fc.constantFrom(undefined, 5_000, 6_000)
    })
    const pinset = fc.uniqueArray(fc.tuple(fc.nat(3), version), { selector: ([number]) => number })
    const property = fc.property(fc.array(pinset, { maxLength: 4 }), async (pinsets) => {
      const lists = pinsets.map((pins) => pins.map(([number, changes]) => encodePin(testPin(number, { ...changes }))))
      const result = await united(lists)
      assert.deepEqual(new Set(result.keys()), new Set(pinsets.flat().map(([number]) => testCid(number))))
      assert.deepEqual(await united([...lists.toReversed(), ...lists]), result)
    })
    await fc.assert(property, { numRuns: 50 })
  })

  it('takes nothing of a batch with a damaged or oversized pin', async () => {
    for (const bad of [Uint8Array.of(1, 2, 3), encodePin(testPin(2, { name: 'x'.repeat(10_000) }))]) {
      const pinset = new Map<string, Pin>()
      await assert.rejects(united([[encodePin(testPin(1)), bad]], pinset))
      assert.equal(pinset.size, 0)
    }
  })
})
