/** `updatingPin` of `@quorate/rules`, on the pins and the trash of a server. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { PinNotFoundError } from '@quorate/client/api'
import { updatingPin } from '@quorate/rules'
import type { Operation } from '../../../src/state/log/ops.ts'
import { DIRECT } from '../../state/owner-fixtures.ts'
import {
  A,
  addOwner,
  B,
  claim,
  copies,
  openWrites,
  ownerClaim,
  replace,
  unpin
} from '../../state/pins/write-fixtures.ts'

const failure = new Error('it fails')
const fail = () => Promise.reject(failure)
const old = claim(A, { name: 'old', ...copies(1) })
const removed = [old, unpin(A, 'operators', { keptUntilMs: 2 ** 45 })]
const replaced = [old, replace(A, B)]

async function open(t: TestContext, operations: readonly Operation[]) {
  const server = await openWrites(t)
  await server.apply(addOwner(), ...operations)
  const pins = {
    allocation: async (cid: string) => ({
      pin: (await server.pins.listed(cid)) ?? (await Promise.reject(new PinNotFoundError()))
    }),
    claims: (cid: string) => server.pins.claims(cid),
    unpin: (cid: string) => server.pins.unpin(cid)
  }
  const peer = { pins, trash: server.trash } as unknown as Parameters<typeof updatingPin>[0]
  return {
    ...server,
    api: pins,
    nameOfSource: () => updatingPin(peer, A, {}, async (pin) => pin?.name),
    failToUpdate: (before?: () => Promise<void>) =>
      assert.rejects(
        updatingPin(peer, A, {}, async () => (await before?.()) ?? fail()),
        failure
      )
  }
}

for (const [title, operations, name] of [
  ['a listed pin', [old], 'old'],
  ['a pin that the trash retains', removed, 'old'],
  ['a replaced pin', replaced, 'old'],
  ['a replaced pin that an owner has too', [...replaced, ownerClaim(A)], 'old'],
  [
    'the pin of a mirror, not from a replaced pin',
    [...replaced, claim(A, { name: 'copy', ...DIRECT }, 'mirror:x')],
    'copy'
  ],
  ['the pin of an owner, not from a removed pin', [...removed, ownerClaim(A)], ''],
  ['no pin after the retention period', [old, unpin(A)], undefined]
] as const)
  it(`starts from ${title}, and leaves the same claims if the update fails`, async (t) => {
    const { nameOfSource, failToUpdate, stored } = await open(t, operations)
    const before = await stored(A)
    await failToUpdate()
    assert.deepEqual(await stored(A), before)
    assert.equal(await nameOfSource(), name)
    assert.equal((await stored(A))[0]!.includes('operators'), name === 'old')
  })

it('restores a pin that an owner has replaced, or that is listed only for a tree', async (t) => {
  for (const [operations, holders] of [
    [removed, ['owner-superseded']],
    [
      [...replaced, ownerClaim(A)],
      ['tree', 'superseded', 'trash']
    ]
  ] as const) {
    const { api, nameOfSource } = await open(t, operations)
    t.mock.method(api, 'claims', async () => ({ claims: holders.map((holder) => ({ holder })) }))
    assert.equal(await nameOfSource(), 'old')
  }
})

it('does not remove a pin that it has not restored itself', async (t) => {
  const { world, apply, failToUpdate, stored } = await open(t, removed)
  world.hasRoom = false
  await failToUpdate(() => apply(old))
  assert.deepEqual(await stored(A), ['operators'])
})

it('reports the error of the update if the restored pin cannot be removed', async (t) => {
  const { api, failToUpdate } = await open(t, removed)
  t.mock.method(api, 'unpin', () => Promise.reject(new Error('no leader')))
  await failToUpdate()
})

it('fails if it cannot read the pin or its claims', async (t) => {
  const { api, nameOfSource } = await open(t, [old])
  t.mock.method(api, 'claims', fail)
  await assert.rejects(nameOfSource, failure)
  t.mock.restoreAll()
  t.mock.method(api, 'allocation', fail)
  await assert.rejects(nameOfSource, failure)
})
