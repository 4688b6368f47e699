import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { Pin, TrashSelection } from '@quorate/client/api'
import { clusterClock } from '@quorate/rules'
import type { FoundContent } from '../../../src/pins/trash/kept-content.ts'
import { LocalTrash, type LocalTrashComponents, renewed } from '../../../src/pins/trash/local-trash.ts'
import { lineageFor, MIRRORED_FROM } from '../../../src/state/pins/marks.ts'
import { DIRECT } from '../../state/owner-fixtures.ts'
import {
  A,
  addOwner,
  B,
  C,
  claim,
  copies,
  D,
  erase,
  openWrites,
  ownerClaim,
  pinOf,
  unpin
} from '../../state/pins/write-fixtures.ts'
import { PEERS } from '../single-server.ts'

const ALL = { cids: [] }
const failure = new Error('it fails')
const fail = () => Promise.reject(failure)
const shard = (reference?: string) => ({ type: 'shard-pin', maxDepth: 1, reference }) as const
const root = (reference: string) => ({ type: 'meta-pin', reference, ...copies(1) }) as const
const cidsOf = (entries: readonly { readonly pin: Pin }[]) => new Set(entries.map(({ pin }) => pin.cid))

async function open(t: TestContext) {
  const server = await openWrites(t)
  /** What the peers answer about a CID. By default, the content is present. */
  const found = new Map<string, FoundContent>()
  const allocate = t.mock.fn<LocalTrashComponents['allocate']>(({ userAllocations }) => userAllocations)
  const content = {
    finder: () => async (pins: readonly Pin[]) =>
      pins.map(({ cid }): FoundContent => found.get(cid) ?? { content: 'present', peers: [] }),
    releaseUnrecorded: async () => undefined,
    releaseEverywhere: t.mock.fn(async () => {})
  }
  const trash = new LocalTrash({ ...server, allocate, content, connector: { getBlock: fail } })
  return {
    ...server,
    ...{ trash, found, allocate, content },
    remove: (cid: string, changes: Partial<Pin> = {}, removal = {}) =>
      server.apply(claim(cid, changes), unpin(cid, 'operators', removal)),
    listed: async (selection: TrashSelection) => cidsOf((await Array.fromAsync(trash.list(selection))).flat()),
    restore: async (selection: TrashSelection) => (await Array.fromAsync(trash.restore(selection))).flat(),
    purge: async (selection: TrashSelection) => cidsOf((await Array.fromAsync(trash.purge(selection))).flat()),
    entries: async () => cidsOf((await Array.fromAsync(server.state.trashPages())).flat())
  }
}

it('needs a quorum for everything but a list', async (t) => {
  const { raft, remove, listed, restore, purge } = await open(t)
  await remove(A)
  raft.onBarrier = fail
  for (const call of [restore, purge]) await assert.rejects(call(ALL), { name: 'ConsensusUnavailableError' })
  assert.deepEqual(await listed(ALL), new Set([A]))
})

it('lists the selected entries, without shards and content that is pinned again', async (t) => {
  const { apply, remove, listed } = await open(t)
  await remove(A)
  await remove(B, {}, { removedAtMs: 1001, by: 'y' })
  await remove(C, shard())
  await remove(D)
  await apply(addOwner(), ownerClaim(A), claim(B, DIRECT), claim(D, {}, 'mirror:x'))
  for (const [selection, expected] of [
    [ALL, [A, B]],
    [{ cids: [B, C] }, [B]],
    [{ ...ALL, sinceMs: 1001 }, [B]],
    [{ ...ALL, by: 'x' }, [A]],
    [{ cids: [A], by: 'y' }, []]
  ] as const)
    assert.deepEqual(await listed(selection), new Set(expected))
})

it('tells the tracker to keep content until the retention period is over, and when a root was staged', async (t) => {
  const { apply, remove, trash } = await open(t)
  await remove(A, DIRECT)
  await remove(B, {}, { keptUntilMs: undefined })
  const now = t.mock.method(Date, 'now', () => 8999)
  assert.deepEqual(
    [(await trash.lookUp(A)).kept, (await trash.lookUp(B)).kept],
    [{ untilMs: 9000, mode: 'direct' }, undefined]
  )
  now.mock.mockImplementation(() => 9000)
  assert.deepEqual(await trash.lookUp(A), { pin: undefined, kept: undefined })
  const stage = (revision: number, cid: string, timestampMs: number) =>
    ({
      kind: 'tree-stage',
      tree: '',
      revision,
      staged: { root: cid, ...copies(-1), timestampMs, allocations: [], from: [] }
    }) as const
  await apply(
    stage(0, C, 1),
    { kind: 'tree-switch', tree: '', revision: 0, root: C, bytes: 1, editIds: [], releases: [], isUnlimited: false },
    stage(1, D, 2)
  )
  const answers = await Promise.all([A, C, D].map((cid) => trash.lookUp(cid, { lineage: lineageFor('', false) })))
  assert.deepEqual(
    answers.map(({ latest, versionAtMs }) => [latest?.cid, versionAtMs]),
    [
      [C, 0],
      [C, 1],
      [C, 2]
    ]
  )
})

describe('a restore', () => {
  it('renews the timestamp, and drops the marks and an expiry that may have passed', (t) => {
    t.mock.method(clusterClock, 'now', () => 4000)
    t.mock.method(clusterClock, 'latest', () => 5000)
    const metadata = { [MIRRORED_FROM]: 'x', own: 'y' }
    for (const [before, expireAtMs] of [
      [5000, undefined],
      [5001, 5001]
    ])
      assert.deepEqual(
        renewed(pinOf(A, { metadata, expireAtMs: before })),
        pinOf(A, { metadata: { own: 'y' }, expireAtMs, timestampMs: 4000 })
      )
  })

  it('prefers the peers that have the content, and reports each pin on its own', async (t) => {
    const { remove, restore, found, allocate, state } = await open(t)
    const [p, q, r] = PEERS as [string, string, string]
    await remove(A, { ...copies(3), allocations: [p, q], name: 'a', expireAtMs: 1000 })
    await remove(B)
    await remove(C, copies(1))
    found.set(A, { content: 'present', peers: [r, q] }).set(B, { content: 'collected', peers: [p] })
    allocate.mock.mockImplementationOnce(() => {
      throw failure
    }, 1)
    assert.deepEqual(await restore({ cids: [A, A, B, C] }), [
      { cid: A, name: 'a', content: 'present', hadExpired: true, error: '' },
      { cid: B, name: '', content: 'collected', hadExpired: false, error: '' },
      { cid: C, name: '', content: 'unknown', hadExpired: false, error: failure.message }
    ])
    assert.deepEqual(allocate.mock.calls[0]!.arguments[0].existing?.allocations, [r, q])
    assert.deepEqual(await Promise.all([A, B, C].map(async (cid) => (await state.get(cid))?.allocations)), [
      [q, r, p],
      [],
      undefined
    ])
  })

  it('gives a reason for each CID that it skips', async (t) => {
    const { apply, remove, restore } = await open(t)
    const reason = async (cid: string) => (await restore({ cids: [cid], by: 'y' })).map(({ error }) => error).join()
    assert.match(await reason(A), /not in the trash/)
    await apply(claim(A))
    assert.match(await reason(A), /pinned already/)
    await apply(unpin(A), claim(A, DIRECT))
    assert.match(await reason(A), /not asked for/)
    await apply(claim(A))
    assert.match(await reason(A), /pinned already/)
    await remove(B, shard())
    assert.match(await reason(B), /Restore the root/)
    await apply(...erase(C))
    assert.match(await reason(C), /erased/)
  })

  it("widens a direct pin, and takes a mirror's copy only if the CID is named", async (t) => {
    const { apply, remove, restore, state, stored } = await open(t)
    for (const cid of [A, B, C]) await remove(cid)
    await apply(claim(A, DIRECT), claim(B, {}, 'mirror:x'))
    await restore(ALL)
    assert.deepEqual([(await state.get(A))?.mode, await stored(B, C)], ['recursive', ['mirror:x', 'operators']])
    await restore({ cids: [B] })
    assert.deepEqual(await stored(B), ['operators mirror:x'])
  })

  it('does not overwrite a pin that is committed just before it, and fails with its command', async (t) => {
    const { apply, remove, restore, consensus, state } = await open(t)
    await remove(A)
    const commit = consensus.logPins.bind(consensus)
    const logPins = t.mock.method(consensus, 'logPins', fail)
    await assert.rejects(restore(ALL), failure)
    logPins.mock.mockImplementation((...all: Parameters<typeof commit>) =>
      apply(claim(A, { name: 'first' })).then(() => commit(...all))
    )
    await restore(ALL)
    assert.equal((await state.get(A))?.name, 'first')
  })

  it('of sharded content reports its worst shard, and ends a direct pin only if all shards are present', async (t) => {
    const { apply, remove, restore, found, state } = await open(t)
    const outcome = async () =>
      (await restore({ cids: [A] })).map(({ content, error }) => (error ? 'refused' : content)).join()
    await remove(A, root(B))
    await remove(B, shard(C))
    await apply(claim(A, DIRECT))
    assert.equal(await outcome(), 'refused')
    await remove(C, shard())
    found.set(C, { content: 'unknown', peers: [] })
    assert.deepEqual([await outcome(), (await state.get(A))?.type, await state.get(B)], ['refused', 'pin', undefined])
    found.clear()
    assert.deepEqual([await outcome(), (await state.get(A))?.type, state.count()], ['present', 'meta-pin', 3])
    await apply(unpin(A))
    found.set(C, { content: 'unknown', peers: [] })
    assert.equal(await outcome(), 'unknown')
    await remove(A, root(D))
    assert.equal(await outcome(), 'collected')
  })

  it('of sharded content fails if the list of its shards cannot be read', async (t) => {
    const { remove, restore, pinned } = await open(t)
    await remove(A, root(B))
    await remove(B, { type: 'clusterdag-pin', reference: A })
    assert.deepEqual([(await restore(ALL)).map(({ error }) => error !== ''), await pinned()], [[true], []])
  })
})

describe('a purge', () => {
  it('deletes entries that are not listed only if nothing is selected, and then tells the peers', async (t) => {
    const { apply, remove, purge, entries, content } = await open(t)
    await remove(B, shard())
    await remove(C)
    await apply(claim(C))
    for (const selection of [{ cids: [A, B, C] }, { ...ALL, sinceMs: 0 }, { ...ALL, by: 'x' }]) {
      await remove(A)
      assert.deepEqual([await purge(selection), await entries()], [new Set([A]), new Set([B, C])])
    }
    content.releaseEverywhere.mock.mockImplementation(fail)
    await assert.rejects(purge(ALL), failure)
    assert.equal((await entries()).size, 0)
  })

  it('fails with its command, and then releases nothing', async (t) => {
    const { remove, purge, consensus, content } = await open(t)
    await remove(A)
    t.mock.method(consensus, 'commit', fail)
    await assert.rejects(purge(ALL), failure)
    assert.equal(content.releaseEverywhere.mock.callCount(), 0)
  })

  it('of a root leaves its shards if the list of another root in the trash cannot be read', async (t) => {
    const { remove, purge, entries } = await open(t)
    await remove(A, root(B))
    await remove(B, shard())
    await remove(C, root(D))
    await remove(D, { type: 'clusterdag-pin', reference: C })
    await purge({ cids: [A] })
    assert.deepEqual(await entries(), new Set([B, C, D]))
  })
})
