/** The command that changes a series: for the operators with and without claims, and for an owner. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { emptySeries } from '../../../src/features/names/versions/series-writer.ts'
import type { Operation } from '../../../src/state/log/ops.ts'
import { cidsOf, claimantOf } from '../../../src/state/names/series.ts'
import { MANAGED_BY } from '../../../src/state/pins/marks.ts'
import {
  A,
  addName,
  addOwner,
  B,
  C,
  claim,
  D,
  erase,
  largeClaims,
  nameOf,
  openWrites,
  pinOf,
  protect,
  REMOVAL,
  unpin
} from '../pins/write-fixtures.ts'

type Write = Extract<Operation, { kind: 'series-write' }>

async function open(t: TestContext, id: string, hasScope = true) {
  const server = await openWrites(t)
  const claimant = claimantOf({ id })
  const series = () => server.state.series().get(id)
  /** Builds a write that claims the first of the versions. */
  const write = (versions: readonly string[], retired: readonly string[] = [], more: Partial<Write> = {}): Write => ({
    kind: 'series-write',
    series: {
      ...(series() ?? emptySeries(id, 9)),
      versions: versions.map((cid) => ({ number: 1, cid, atMs: 1, by: '' })),
      retired
    },
    pin: versions[0] === undefined ? undefined : pinOf(versions[0], { metadata: { [MANAGED_BY]: 'version' } }),
    scope: hasScope ? { claimant, ...(id.includes('/') && { bytes: 1 }) } : undefined,
    removal: { ...REMOVAL, keptUntilMs: undefined },
    ...more
  })
  async function publish(...cids: readonly string[]): Promise<void> {
    for (const cid of cids) await server.apply(write([cid, ...(series() ? cidsOf(series()!) : [])]))
  }
  await server.apply(addOwner())
  return { ...server, claimant, series, write, publish }
}

for (const [title, prefix, hasScope] of [
  ['the operators without claims', '', false],
  ['the operators', '', true],
  ['an owner', 'a/', true]
] as const)
  describe(`a series of ${title}`, () => {
    const id = `${prefix}key`

    it('changes together with its name and its pin, or not at all', async (t) => {
      const { apply, attempt, write, state, series, pinned } = await open(t, id, hasScope)
      await apply(...erase(D), addName(id, C))
      const name = () => [...state.names().values()][0]!
      const { revision } = name()
      const valid = write([A], [], { name: nameOf(id, A, revision) })
      const refused = [
        { ...valid, series: { ...valid.series, revision: 1 } },
        { ...valid, name: nameOf(id, A, revision - 1) },
        write([D], [], { name: nameOf(id, D, revision) })
      ]
      assert.equal(await attempt(...refused), 'SERIES_CHANGED,NAME_CHANGED,CONTENT_ERASED')
      assert.deepEqual([await pinned(), series(), name().revision], [[], undefined, revision])
      await apply(valid)
      assert.deepEqual([await pinned(), cidsOf(series()!), name().published?.value], [[A], [A], `/ipfs/${A}`])
      assert.equal(await attempt({ ...valid, name: undefined }), 'SERIES_CHANGED')
    })

    it('releases retired content, unless it is a version again or a name of the same claimant points to it', async (t) => {
      const { apply, write, publish, series, pinned, state } = await open(t, id, hasScope)
      await publish(A, B, C, D)
      await apply(addName(`${prefix}own`, A), addName(prefix === '' ? 'a/other' : 'other', B))
      await apply(write([D], [A, B, C, D]))
      assert.deepEqual([new Set(await pinned()), series()?.retired], [new Set([A, D]), [A]])
      await apply({ kind: 'name-remove', id: nameOf(`${prefix}own`, A).id }, write([], [A, D]))
      assert.deepEqual([await pinned(), state.series().size], [[], 0])
    })

    it('loses a version whose claim is removed', async (t) => {
      const { apply, publish, series, claimant } = await open(t, id, hasScope)
      await publish(A, B)
      await apply(claim(B, {}, 'mirror:x'), unpin(B, 'mirror:x'), unpin(A, claimant))
      assert.deepEqual(cidsOf(series()!), [B])
    })
  })

for (const [id, heir] of [
  ['key', 'operators'],
  ['a/key', 'owner:a']
] as const)
  it(`leaves content that it drops without retiring it to ${heir}, also if a name points to it`, async (t) => {
    const { apply, write, publish, stored, series } = await open(t, id)
    await publish(A, B)
    await apply(addName(id, B), claim(C, {}, 'mirror:x'), write([], [C, D]))
    assert.deepEqual([await stored(A, B, C, D), series()], [[heir, heir, 'mirror:x', ''], undefined])
  })

it('leaves protected content to the operators when it is retired', async (t) => {
  for (const id of ['key', 'a/key']) {
    const { apply, write, publish, stored } = await open(t, id)
    await publish(A)
    await apply(protect(A), write([], [A]))
    assert.deepEqual(await stored(A), ['operators'])
  }
})

it('keeps the version of an owner when the operators remove their own pin of it', async (t) => {
  const { apply, publish, series } = await open(t, 'a/key')
  await publish(A)
  await apply(claim(A), unpin(A))
  assert.deepEqual(cidsOf(series()!), [A])
})

it('lists no version whose claim is refused', async (t) => {
  const { apply, attempt, write, series } = await open(t, 'key')
  const large = largeClaims(A, 12)
  await apply(...large)
  assert.deepEqual([await attempt(write([A], [], { pin: large[0]!.pin })), series()], ['TOO_MANY_CLAIMS', undefined])
})

it("changes the series of an owner only with that series' claimant, and adds versions only while the owner exists", async (t) => {
  const { attempt, write, state } = await open(t, 'b/key')
  const scopes = [undefined, { claimant: 'operators' }, { claimant: 'owner:a' }] as const
  for (const scope of scopes) assert.equal(await attempt(write([A], [], { scope })), 'INVALID_CLAIM')
  assert.equal(await attempt(write([A], [], { pin: undefined })), 'OWNER_NOT_FOUND')
  assert.deepEqual([await attempt(write([])), state.series().size], ['ok', 0])
})
