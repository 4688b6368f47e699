import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { LaneQueue } from '../../../src/pins/tracker/lane-queue.ts'
import { queuedOperation, type StoredOperation } from '../../../src/pins/tracker/operation.ts'
import { testPin } from '../../state/fixtures.ts'

const pin = testPin(1)
const keyOf = (due: number): string => `/s/fresh/${String(due).padStart(4, '0')}/${due}`

/** A queue over a database in memory whose reads take some turns. */
function laneOf(dues: readonly number[]) {
  const stored = new Map<string, StoredOperation>()
  const store = (due: number): StoredOperation => ({ id: String(due), operation: queuedOperation('pin', pin, due) })
  for (const due of dues) stored.set(keyOf(due), store(due))
  const sorted = (): string[] => [...stored.keys()].toSorted()
  const queue = new LaneQueue(
    {
      async keys({ gte, lte, limit }) {
        const found = sorted().filter((key) => key >= gte && key <= lte)
        await Promise.resolve()
        return found.slice(0, limit)
      },
      async operations(keys) {
        await Promise.resolve()
        return keys.map((key) => stored.get(key))
      }
    },
    { first: '/s/fresh/', last: '/s/fresh0' }
  )
  return {
    queue,
    add(due: number) {
      stored.set(keyOf(due), store(due))
      queue.changed(keyOf(due), stored.get(keyOf(due)))
    },
    remove(due: number) {
      if (stored.delete(keyOf(due))) queue.changed(keyOf(due), undefined)
    },
    first: (skip: ReadonlySet<string>): string | undefined =>
      sorted()
        .map((key) => key.slice(key.lastIndexOf('/') + 1))
        .find((id) => !skip.has(id))
  }
}

describe('the queue of a lane', () => {
  it('returns the first operation that is not skipped, whatever changes between and during its reads', async () => {
    const due = fc.nat({ max: 300 })
    const step = fc.record({ kind: fc.constantFrom('add', 'remove', 'skip', 'next', 'next with changes'), due })
    await fc.assert(
      fc.property(fc.array(due, { maxLength: 200 }), fc.array(step, { maxLength: 60 }), async (dues, steps) => {
        const lane = laneOf(dues)
        const skipped = new Set<string>()
        const next = async () => (await lane.queue.first(1, (id) => skipped.has(id)))[0]?.id
        for (const { kind, due } of steps) {
          if (kind === 'add') lane.add(due)
          else if (kind === 'remove') lane.remove(due)
          else if (kind === 'skip') skipped.add(String(due))
          else if (kind === 'next with changes') {
            const reading = next()
            lane.add(due)
            lane.remove(due + 1)
            await Promise.resolve()
            lane.add(due + 2)
            await reading
          }
          assert.equal(await next(), lane.first(skipped))
        }
      }),
      { numRuns: 300 }
    )
  })
})
