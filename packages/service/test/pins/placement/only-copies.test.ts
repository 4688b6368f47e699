/** When a peer that is down may be removed. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { GlobalPinInfo, PinClaim, TrackerStatus } from '@quorate/client/api'
import { refuseLossWith } from '../../../src/pins/placement/only-copies.ts'
import { testCid } from '../../state/fixtures.ts'
import { pinOf } from '../../state/pins/write-fixtures.ts'

/** The status of a pin on the other peer. */
const copy = (at: number, status: TrackerStatus, metadata = {}) =>
  ({
    cid: testCid(at),
    metadata,
    peerMap: { down: { status: 'cluster_error' }, other: { status } }
  }) as unknown as GlobalPinInfo

function check(page: readonly GlobalPinInfo[] | Error, claims: readonly PinClaim[] = []) {
  async function* statuses() {
    if (page instanceof Error) throw page
    yield page
  }
  const pins = { claims: async (cid: string) => ({ cid, claims, names: [] }) }
  return refuseLossWith('down', { statuses, pins, handOver: undefined }, {})
}
const refusal = (text: string) => ({ code: 'content-at-risk', message: new RegExp(`${text}.*--allow-loss down`) })

it('refuses if a pin has no other copy, or if that is unknown', async () => {
  await check([copy(1, 'pinned'), copy(2, 'sharded'), copy(3, 'unpinning')])
  const page = [copy(1, 'remote'), copy(2, 'pinning'), copy(3, 'pinned')]
  await assert.rejects(check(page), refusal(`2 pins: ${testCid(1)}, ${testCid(2)}\\. Nothing was removed`))
  await assert.rejects(check(new Error('the list broke off')), refusal('the list broke off'))
})

it('refuses for a tree only if none of its versions has another copy', async () => {
  const metadata = { 'quorate-tree': 'files' }
  const versions = [copy(1, 'pinning', metadata), copy(2, 'pinned', metadata), copy(3, 'pinning', metadata)]
  await check(versions)
  await assert.rejects(check([versions[0]!, copy(2, 'pinned', { 'quorate-tree': 'outer' })]), refusal('1 pin: '))
  const byUser = [{ holder: 'operators', id: '', pin: pinOf(testCid(1), { metadata }) }]
  await assert.rejects(check(versions, byUser), refusal('2 pins: '))
})
