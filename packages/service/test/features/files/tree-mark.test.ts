/** A user's pin with the metadata key of a tree is an ordinary pin. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defaultPinOptions, isPrivate, type Pin } from '@quorate/client/api'
import { latestRoot } from '../../../src/pins/placement/latest-root.ts'
import { prepareUpdate } from '../../../src/pins/requests/pin-request.ts'
import { renewed } from '../../../src/pins/trash/local-trash.ts'
import { LINEAGE } from '../../../src/state/pins/marks.ts'
import { encodePin } from '../../../src/state/pins/pin-codec.ts'
import { openServer } from '../../pins/single-server.ts'
import { testCid, testPin } from '../../state/fixtures.ts'

const metadata = { [LINEAGE]: 'files' }
const likeTree = (number: number): Pin => testPin(number, { name: 'files', metadata })

it('is not moved or checked as the current root of the tree', async (t) => {
  const { consensus, trash } = await openServer(t)
  const head = { tree: '', revision: 0 }
  const version = { root: testCid(1), outer: undefined }
  const copies = { replicationFactorMin: -1, replicationFactorMax: -1 }
  const staged = { ...version, ...copies, timestampMs: 1000, allocations: [], from: [] }
  await consensus.commit({ kind: 'tree-stage', ...head, staged })
  const rest = { bytes: 7, freedBytes: 0, expiresAtMs: undefined, isUnlimited: false, editIds: [], releases: [] }
  await consensus.commit({ kind: 'tree-switch', ...head, ...version, ...rest })
  await consensus.logPins([encodePin(likeTree(2))], {})
  const latestFor = async (number: number) => (await latestRoot(trash.lookUp, likeTree(number), {}))?.cid
  // The third pin is an earlier root, which has no claim left.
  assert.deepEqual(await Promise.all([1, 2, 3].map(latestFor)), [testCid(1), undefined, testCid(1)])
})

it('keeps the key in an update and in the trash, and takes none from a tree', () => {
  const update = (source: Pin, given = {}) =>
    prepareUpdate(testCid(9), { ...defaultPinOptions, metadata: given }, source, undefined, 0).metadata
  assert.deepEqual(update(testPin(1, { name: 'photos', metadata })), metadata)
  assert.deepEqual(update(testPin(1), metadata), metadata)
  assert.deepEqual(update(likeTree(1)), {})
  assert.deepEqual(renewed(likeTree(1)).metadata, metadata)
  const upload = testPin(1, { name: 'upload', metadata: { [LINEAGE]: 'upload' }, expireAtMs: 1000 })
  assert.deepEqual(renewed({ ...upload, private: true }).metadata, {})
  assert.ok(isPrivate(renewed(upload)), 'an upload from before the cluster had private pins stays private too')
})
