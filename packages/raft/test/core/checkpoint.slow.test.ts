/** A core that is restored from a checkpoint must behave like the original, whenever the checkpoint was made. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { deserialize, serialize } from 'node:v8'
import * as fc from 'fast-check'
import { captureCore, restoreCore } from '../../src/core/raft.ts'
import type { Effect, RaftCore } from '../../src/core/types.ts'
import { groupChecksum, RandomGroup } from './random-group.ts'

/** Serializes and deserializes a value, as storing it in a file would. */
function copyOf(core: RaftCore): RaftCore {
  return restoreCore(deserialize(serialize(captureCore(core))), groupChecksum)
}

/** Serialized entries are equal, but not the same objects. So this compares their text. */
const bytesOf = (value: unknown): Buffer => serialize(structuredClone(value))

describe('a core restored from a checkpoint', () => {
  it('does what the original does, whenever the checkpoint was taken', async () => {
    const seen = new Set<string>()
    const roles = new Set<string>()
    const property = fc.property(
      fc.integer({ min: 0, max: 2 ** 31 }),
      fc.integer({ min: 1, max: 40 }),
      (seed, every) => {
        const group = new RandomGroup(seed)
        const copies = new Map<string, RaftCore>()
        group.onStep = (id, input, nowMs, core, step) => {
          // Makes a new checkpoint regularly, because an old one that works says nothing about the current state.
          if (group.prng.between(0, every) < 1) {
            copies.set(id, copyOf(core))
            roles.add(core.status(nowMs).role)
          }
          const effects = step()
          const copy = copies.get(id)
          for (const { type } of effects) seen.add(type)
          if (copy === undefined) return
          const same: Effect[] = []
          copy.step(input, nowMs, same)
          assert.deepEqual(same, effects)
        }
        for (let i = 0; i < 2500; i++) group.act()
        for (const { id, core } of group.nodes) {
          const copy = copies.get(id)
          if (copy !== undefined)
            assert.ok(bytesOf(captureCore(copy)).equals(bytesOf(captureCore(core))), `state of ${id}`)
        }
      }
    )
    // The example has all the effects below, which the random runs may lack.
    await fc.assert(property, { numRuns: 12, examples: [[93, 1]] })
    // The run must include these effects to prove anything.
    for (const type of ['install-snapshot', 'compact', 'read-ready', 'transferred', 'config-changed', 'proposed']) {
      assert.ok(seen.has(type), `no run has the effect ${type}`)
    }
    assert.deepEqual([...roles].sort(), ['candidate', 'follower', 'leader', 'pre-candidate'])
  })
})
