/** The line that `state export` writes for the root of the tree in a cluster with owners. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ApiError, type Pin } from '@quorate/client/api'
import { withSnapshot } from '../../src/cli/state-command.ts'
import { EMPTY_ROOT as root } from '../../src/state/trees/stored-tree.ts'
import { pinOfTree } from '../../src/state/trees/tree-writes.ts'

const tree = pinOfTree('', { root, replicationFactorMin: 1, replicationFactorMax: 1, timestampMs: 0 }, root)
const lineWith = (pin: Pin | undefined): Promise<Pin> =>
  withSnapshot(
    { allocation: async () => ({ pin: pin ?? assert.fail(new ApiError('pin-not-found', 'no pin')), stale: false }) },
    tree
  )

it('keeps the options of a snapshot of the root, unless they would keep less than the tree', async () => {
  const snapshot = { ...tree, name: 'snapshot', metadata: { day: 'Monday' }, protected: true }
  assert.deepEqual(await lineWith(snapshot), { ...snapshot, metadata: { day: 'Monday', ...tree.metadata } })
  for (const pin of [undefined, { ...snapshot, expireAtMs: 1 }, { ...snapshot, mode: 'direct' as const }])
    assert.deepEqual(await lineWith(pin), tree)
})
