import assert from 'node:assert/strict'
import { it } from 'node:test'
import { emptySeries } from '../../../src/features/names/versions/series-writer.ts'
import { whyNotReplaced } from '../../../src/pins/requests/why.ts'
import type { Operation } from '../../../src/state/log/ops.ts'
import { claimantOf } from '../../../src/state/names/series.ts'
import { DIRECT } from '../../state/owner-fixtures.ts'
import {
  A,
  addName,
  addOwner,
  B,
  C,
  claim,
  D,
  openWrites,
  ownerClaim,
  pinOf,
  replace,
  unpin
} from '../../state/pins/write-fixtures.ts'

const version = (id: string, cid: string): Operation => ({
  kind: 'series-write',
  series: { ...emptySeries(id, 1), pending: [{ cid, atMs: 1 }] },
  pin: pinOf(cid),
  scope: { claimant: claimantOf({ id }), ...(id.includes('/') && { bytes: 1 }) }
})

it('lists each kind of claim, and the names that point to the CID', async (t) => {
  const { apply, claimants, pins } = await openWrites(t)
  await apply(addOwner(), claim(A), replace(A, B), ownerClaim(A), claim(A, {}, 'upload'))
  await apply(version('one', A), version('a/two', A), addName('www', A), addName('other', B), addName('blog', A))
  assert.deepEqual(await claimants(A), ['version one', 'upload', `superseded ${B}`, 'owner a', 'owner-series a'])
  assert.deepEqual((await pins.claims(A)).names, ['blog', 'www'])
})

it('lists the trash while it retains content that the pins of the operators do not keep', async (t) => {
  const { apply, claimants, pins } = await openWrites(t)
  const now = t.mock.method(Date, 'now', () => 8999)
  for (const cid of [A, B, C]) await apply(claim(cid), unpin(cid))
  await apply(addOwner(), ownerClaim(A), claim(B, DIRECT), claim(C), claim(D))
  await apply({ ...unpin(D), removal: { removedAtMs: 1, keptUntilMs: undefined, by: '' } })
  const all = () => Promise.all([A, B, C, D].map(async (cid) => (await claimants(cid)).join()))
  assert.deepEqual(await all(), ['owner a,trash x', 'operators,trash x', 'operators', ''])
  assert.equal((await pins.claims(A)).claims[1]?.pin.expireAtMs, 9000)
  now.mock.mockImplementation(() => 9000)
  assert.deepEqual(await all(), ['owner a', 'operators', 'operators', ''])
})

it("keeps a pin from being replaced for a name of the same claimant, and for the operators' own versions", async (t) => {
  const { apply, state } = await openWrites(t)
  await apply(addOwner(), addName('www', A), addName('a/www', B), version('key', C), version('a/key', D))
  const staying = (owner?: string) => [A, B, C, D].filter((cid) => whyNotReplaced(state, cid, owner) !== undefined)
  assert.deepEqual([staying(), staying('a')], [[A, C], [B]])
})

it('lists the replacements in progress, with their owner and whether the old pin is still listed', async (t) => {
  const { apply, pins } = await openWrites(t)
  const claims = [{ pin: pinOf(D), bytes: 1, replaces: C, sharedBytes: 1 }]
  await apply(claim(A, { name: 'site' }), replace(A, B), addOwner(), ownerClaim(C), claim(C))
  await apply({ kind: 'owner-claim', owner: 'a', claims, isUnlimited: false })
  assert.deepEqual(
    new Set((await Array.fromAsync(pins.replacements())).flat()),
    new Set([
      { cid: A, name: 'site', successor: B, owner: '', isListed: false },
      { cid: C, name: '', successor: D, owner: 'a', isListed: true }
    ])
  )
})
