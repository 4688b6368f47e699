/** Owners and their claims in the state that a backup reads and restores. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { defaultPinOptions, type Pin } from '@quorate/client/api'
import type { SavedClaim } from '@quorate/ports'
import { lineOf, readLine } from '../../../src/features/backups/saved-pins.ts'
import { MANAGED_BY } from '../../../src/state/pins/marks.ts'
import { openServer, type SingleServer } from '../../pins/single-server.ts'
import { testCid } from '../../state/fixtures.ts'

const pinOf = (number: number, more: Partial<Pin> = {}): Pin => ({
  ...defaultPinOptions,
  ...{ cid: testCid(number), type: 'pin', allocations: [], maxDepth: -1, reference: undefined, timestampMs: 1000 },
  ...{ replicationFactorMin: 1, replicationFactorMax: 1, ...more }
})
const claimOf = (owner: string, number: number, more?: Partial<Pin>): SavedClaim => ({
  owner,
  pin: pinOf(number, more),
  bytes: 10
})
const rowOf = (owner: string, quota: number) => ({
  version: 1,
  owner,
  record: { name: owner, quota, max_pins: 1, created: '2026-01-01T00:00:00Z' }
})

async function openWithOwners(t: TestContext): Promise<SingleServer> {
  const server = await openServer(t)
  assert.deepEqual(
    await server.backups.restoreOwners(JSON.stringify([rowOf('a', 5), rowOf('b', 5)]), { signal: t.signal }),
    []
  )
  return server
}

it('restores more claims than one command holds, and answers each in its place', async (t) => {
  const { backups, state, log } = await openWithOwners(t)
  const claims = Array.from({ length: 1500 }, (_, at) => claimOf(['a', 'b', 'a', 'none'][at % 4]!, at >> 1))
  const outcomes = async () =>
    (await backups.restoreClaims(claims, { signal: t.signal })).map((one) =>
      one instanceof Error ? one.message : [one.pin.cid, one.isNew]
    )
  const expected = (isNew: boolean) =>
    claims.map(({ owner, pin }) => (owner === 'none' ? 'there is no owner "none"' : [pin.cid, isNew]))
  assert.deepEqual(await outcomes(), expected(true))
  assert.partialDeepStrictEqual(state.owners.all.get('a'), { pins: 750, bytes: 7500, quotaBytes: 5, maxPins: 1 })
  const { length } = log
  assert.deepEqual(await outcomes(), expected(false))
  assert.equal(log.length, length)
})

it('does not take the claim of an owner for a version of the operators', async (t) => {
  const { backups, claimants } = await openWithOwners(t)
  await backups.restoreClaims([claimOf('a', 1)], { signal: t.signal })
  await backups.restorePins([pinOf(1, { metadata: { [MANAGED_BY]: 'publish' } })], { signal: t.signal })
  assert.deepEqual(await claimants(testCid(1)), ['operators', 'owner a'])
})

it('widens the direct pin of an owner, which keeps its name', async (t) => {
  const { backups, state } = await openWithOwners(t)
  await backups.restoreClaims([claimOf('a', 1, { mode: 'direct', maxDepth: 0, name: 'present' })], { signal: t.signal })
  assert.deepEqual(await backups.claimed([{ owner: 'a', cid: testCid(1) }], { signal: t.signal }), [undefined])
  await backups.restoreClaims([{ ...claimOf('a', 1, { name: 'saved' }), bytes: 99 }], { signal: t.signal })
  assert.partialDeepStrictEqual(await state.owners.pin('a', testCid(1)), {
    pin: { name: 'present', mode: 'recursive' },
    bytes: 99
  })
})

it('says which limits it has not restored', async (t) => {
  const { backups, state } = await openWithOwners(t)
  const notes = await backups.restoreOwners(JSON.stringify([rowOf('a', 6), { version: 1, owner: 'c' }]), {
    signal: t.signal
  })
  assert.match(notes.join('\n'), /^the backup lacks the limits of the owner c.*\nthe owner a keeps its limits.*$/)
  assert.equal(state.owners.all.get('a')?.quotaBytes, 5)
})

it('refuses rows and lines that it cannot read', async (t) => {
  const { backups, log } = await openServer(t)
  for (const row of [
    null,
    { version: 2, owner: 'a' },
    rowOf('A/b', 1),
    rowOf('a', -1),
    { ...rowOf('a', 1), pending: 7 }
  ])
    await assert.rejects(
      backups.restoreOwners(JSON.stringify([rowOf('fine', 1), row]), { signal: t.signal }),
      /cannot read the owners/
    )
  assert.equal(log.length, 0)
  const line = JSON.parse(lineOf(claimOf('a', 1)))
  for (const change of [{ owner: undefined }, { owner: '' }, { bytes: -1 }, { bytes: undefined }])
    assert.throws(() => readLine(JSON.stringify({ ...line, ...change })), /owner|bytes/)
})
