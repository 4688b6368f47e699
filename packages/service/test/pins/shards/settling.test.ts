/** How `ShardClaims` gives imported roots their claims. `shard-claims.test.ts` follows whole uploads. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { claimOfRoot, ShardClaims } from '../../../src/pins/shards/shard-claims.ts'
import { claimOf } from '../../../src/state/pins/claims.ts'
import { SHARD_OF } from '../../../src/state/pins/marks.ts'
import { A, B, C, claim, copies, D, openWrites, pinOf, unpin } from '../../state/pins/write-fixtures.ts'
import { PEERS } from '../single-server.ts'

const ROOT = `root:${A}` as const
const failure = new Error('it fails')
const fail = () => Promise.reject(failure)
const root = (reference: string) => ({ type: 'meta-pin', reference, ...copies(1) }) as const
const shard = (reference?: string) =>
  ({ type: 'shard-pin', maxDepth: 1, reference, ...copies(1), metadata: { [SHARD_OF]: A } }) as const
/** The root C, whose shards are listed in the block D, which no peer has. */
const unreadable = [claim(C, root(D)), claim(D, { type: 'clusterdag-pin', reference: C })]

it('gives a shard the copies of its root unless IPFS Cluster has made it, and never an expiry', () => {
  const saved = pinOf(B, { ...shard(), ...copies(3), allocations: PEERS.slice(0, 3), expireAtMs: 1000 })
  for (const [factors, count] of [
    [copies(1, 2), 2],
    [copies(-1), 0]
  ] as const)
    assert.deepEqual(claimOfRoot(pinOf(C, factors), saved), {
      ...saved,
      ...factors,
      allocations: PEERS.slice(0, count),
      metadata: { [SHARD_OF]: C },
      expireAtMs: undefined
    })
  assert.deepEqual(claimOfRoot(pinOf(C), { ...saved, metadata: {} }), { ...saved, metadata: {}, expireAtMs: undefined })
})

it("keeps the operators' claims on shards while the list of any root cannot be read", async (t) => {
  const { apply, shards, stored } = await openWrites(t)
  await apply(claim(A, root(B)), claim(B, shard()), ...unreadable)
  assert.deepEqual(await shards.settle({}), { roots: new Map([[B, [A]]]), isInDoubt: true })
  assert.deepEqual(await stored(B), [`operators ${ROOT}`])
  await apply(unpin(C))
  assert.deepEqual([(await shards.settle({})).isInDoubt, await stored(B)], [false, [ROOT]])
})

it('reads the list of a root again only while it is incomplete, or after a change that may concern it', async (t) => {
  const { apply, shards } = await openWrites(t)
  const isRead = async () => (await shards.settle({})).roots.size > 0
  await apply(claim(A, root(B)), claim(B, shard(C), ROOT))
  assert.deepEqual([await isRead(), await isRead()], [true, true])
  await apply(claim(C, shard(), ROOT))
  assert.deepEqual([await isRead(), await isRead()], [true, false])
  await apply(claim(D), claim(C, shard(), ROOT))
  assert.equal(await isRead(), false)
  for (const change of [
    () => apply(claim(A, root(B))),
    () => apply({ kind: 'pin', pin: pinOf(D, shard()) }),
    () => shards.onChange({ type: 'restored' })
  ]) {
    await change()
    assert.deepEqual([await isRead(), await isRead()], [true, false])
  }
  await apply(claim(A, root(B)), claim(A))
  assert.deepEqual(await shards.settle({}), { roots: new Map(), isInDoubt: false })
})

it('finds the roots that were pinned before its start', async (t) => {
  const server = await openWrites(t)
  await server.apply(claim(A, root(B)), claim(B, shard()))
  const shards = new ShardClaims({ ...server, connector: { getBlock: fail } })
  assert.deepEqual((await shards.settle({})).roots, new Map([[B, [A]]]))
  assert.deepEqual(await server.stored(B), [ROOT])
})

it('settles a root again if it changes while its claims are committed, or if they fail', async (t) => {
  const { apply, shards, consensus, stored } = await openWrites(t)
  await apply(claim(A, root(B)), claim(B, shard()), claim(C, shard(), 'upload'))
  t.mock.method(consensus, 'logPins', fail, { times: 1 })
  await assert.rejects(shards.prepare(pinOf(A, root(B)), {}), failure)
  t.mock.method(consensus, 'logPins', () => apply(claim(A, root(C))), { times: 1 })
  await shards.settle({})
  await shards.settle({})
  assert.deepEqual(await stored(C), [`${ROOT} upload`])
})

it('writes the claim on a shard again only if a replication factor of the root has changed', async (t) => {
  const { apply, shards, state, log } = await openWrites(t)
  await apply(claim(A, root(B)), claim(B, shard(), ROOT))
  await shards.finish(A, [], {})
  assert.equal(log.length, 2)
  for (const factors of [copies(1, 2), copies(2)]) {
    await apply(claim(A, { ...root(B), ...factors }))
    await shards.finish(A, [], {})
    assert.partialDeepStrictEqual(claimOf(await state.claims(B), ROOT), factors)
  }
})

it('claims no shard for a root that is removed while its list is read', async (t) => {
  const { apply, shards, state, stored } = await openWrites(t)
  await apply(claim(A, root(B)), claim(B, shard(), 'upload'))
  const read = state.claims.bind(state)
  t.mock.method(state, 'claims', (cid: string) => apply(unpin(A)).then(() => read(cid)), { times: 1 })
  await shards.settle({})
  assert.deepEqual(await stored(B), ['upload'])
})

it('releases only the former shards that a replaced root no longer has', async (t) => {
  const { apply, shards, stored } = await openWrites(t)
  await apply(claim(B, shard(), ROOT), claim(C, shard(B), ROOT), claim(A, root(C)))
  const former = await shards.prepare(pinOf(A, root(C)), {})
  await apply(claim(A, root(B)))
  await shards.finish(A, former, {})
  assert.deepEqual(await stored(B, C), [ROOT, ''])
  await apply(claim(A))
  await shards.finish(A, former, {})
  assert.deepEqual(await stored(B), [''])
})

it('takes a root for whole unless a shard is known to be missing, and stops when it is aborted', async (t) => {
  const { apply, shards } = await openWrites(t)
  await apply(claim(B, shard()), ...unreadable)
  assert.deepEqual(await Promise.all([B, D, A].map((last) => shards.isWhole(pinOf(C, root(last)), {}))), [
    true,
    true,
    false
  ])
  assert.deepEqual(await shards.prepare(pinOf(C, root(D)), {}), [])
  const call = { signal: AbortSignal.abort() }
  await assert.rejects(shards.settle(call), { name: 'AbortError' })
  await assert.rejects(shards.finish(C, [], call), { name: 'AbortError' })
})
