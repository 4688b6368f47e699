/** The reports of failures, which `test/e2e/owners/private-cids.e2e.ts` does not cause. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PinNotFoundError } from '@quorate/client/api'
import type { ClusterPeer } from '@quorate/ports'
import { OWNERS_PRIVATE_PIN } from '@quorate/rules'
import { belowAdmin } from '../src/below-admin.ts'

const V0 = 'QmRE7SM5EgjXQyaXAn89duKaN8v23iKpBe6DMAGQ8h4iDX'
const V1 = 'bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e'
const listOf =
  (...items: unknown[]) =>
  () =>
    ReadableStream.from(items)
const viewOf = (peer: object): ClusterPeer => belowAdmin(peer as ClusterPeer)

it('removes CIDs from alerts and from the messages in metrics, but not the IDs of peers', async () => {
  const value = JSON.stringify({ peer: V0, message: `${V0} lacks "${V1}". Unpin ${V0}` })
  const report = async () => ({ names: [], alerts: [{ value: `unpin ${V1}` }], metrics: [{ value }] })
  const { alerts, metrics } = await viewOf({ health: { report } }).health.report('backups')
  assert.equal(alerts[0]!.value, 'unpin (a CID)')
  assert.deepEqual(JSON.parse(metrics[0]!.value), { peer: V0, message: '(a CID) lacks "(a CID)". Unpin (a CID)' })
})

it('names a stalled pin only if it is known not to be private content of an owner', async () => {
  const names: Record<string, string> = { ours: 'site', theirs: OWNERS_PRIVATE_PIN }
  const allocation = async (cid: string) => {
    if (names[cid] === undefined) throw new PinNotFoundError()
    return { pin: { cid, name: names[cid] } }
  }
  const checks = async () => [{ stalledPins: ['ours', 'theirs', 'gone'].map((cid) => ({ cid })) }]
  const view = viewOf({ pins: { allocation }, health: { checks } })
  assert.deepEqual(await view.health.checks!({ local: true }), [{ stalledPins: [{ cid: 'ours' }] }])
})

it('lists no lost tree of an owner, no unexplained pin, and no copy of an unknown pin', async () => {
  const copy = (cid: string, createdMs: number) => ({
    cid,
    name: '',
    createdMs,
    peerMap: { a: { status: 'unpin_queued' } }
  })
  const view = viewOf({
    trees: { lost: listOf({ owner: 'bob' }, { owner: '' }) },
    audit: { unexplained: listOf({ peer: 'a', pin: { cid: V0 } }) },
    pins: { statusAll: listOf([copy(V0, 0), copy(V1, 1000)]) }
  })
  assert.deepEqual(await Array.fromAsync(view.trees.lost()), [{ owner: '' }])
  await assert.rejects(Array.fromAsync(view.audit.unexplained()), { code: 'role-missing' })
  assert.deepEqual(await Array.fromAsync(view.pins.statusAll({ local: false, filter: undefined })), [[copy(V1, 1000)]])
})
