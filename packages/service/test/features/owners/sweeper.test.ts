import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Strays } from '../../../src/features/owners/strays.ts'
import { Sweeper, type SweeperComponents } from '../../../src/features/owners/sweeper.ts'
import { LINEAGE } from '../../../src/state/pins/marks.ts'
import { UNRECORDED_VERSIONS } from '../../../src/state/trees/tree-writes.ts'
import { until } from '../../cluster/consensus/fakes.ts'
import { testCid, testPin } from '../../state/fixtures.ts'

it("deletes the old roots of an owner's tree except for the newest hundred, and none of the operators", async (t) => {
  const owner = { name: 'ann', isCounted: true, quotaBytes: 0, leftovers: 0, abandoned: 0 }
  const discarded: string[] = []
  const unpin = (number: number, lineage: string) => ({
    type: 'unpin',
    pin: testPin(number, { metadata: { [LINEAGE]: lineage } })
  })
  const sweeper = new Sweeper({
    state: {
      owners: { all: new Map([['ann', owner]]), having: () => [] },
      trashPages: () => [],
      appliedIndex: () => 7
    },
    strays: new Strays(() => undefined),
    isLeader: () => true,
    log: { canSweep: () => true },
    members: { list: () => [{ id: 'a', status: 'alive' }] },
    pins: {
      follow(listener: (change: object) => void) {
        for (let number = 0; number < UNRECORDED_VERSIONS; number++) {
          listener(unpin(number, `files:${'a'.repeat(24)}`))
          listener(unpin(UNRECORDED_VERSIONS + number, 'files'))
        }
        return () => undefined
      }
    },
    async discardAt(_peer: string, { roots, listedAt }: { roots: { cid: string }[]; listedAt: number }) {
      assert.equal(listedAt, 7)
      discarded.push(...roots.map(({ cid }) => cid))
      return { remaining: [], canDelete: true }
    }
  } as unknown as SweeperComponents)
  sweeper.start()
  t.after(() => sweeper.stop())
  await until(() => discarded.length > 0)
  assert.deepEqual(
    discarded,
    Array.from({ length: UNRECORDED_VERSIONS - 100 }, (_, number) => testCid(number))
  )
})
