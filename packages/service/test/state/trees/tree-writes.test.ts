/** The holders, limits and leftovers of the roots of a tree. `../trees.test.ts` covers sequences of commands. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { Operation } from '../../../src/state/log/ops.ts'
import { EMPTY_ROOT, type StagedVersion, treeIn } from '../../../src/state/trees/stored-tree.ts'
import { DIRECT } from '../owner-fixtures.ts'
import {
  A,
  addName,
  addOwner,
  B,
  C,
  claim,
  copies,
  D,
  LARGE,
  largeClaims,
  openWrites,
  protect
} from '../pins/write-fixtures.ts'

type Switch = Extract<Operation, { kind: 'tree-switch' }>

/** The peers are single letters, so that `ab` stands for two holders. */
async function open(t: TestContext, id = '') {
  const server = await openWrites(t)
  const tree = () => treeIn(server.state.trees(), id)
  const head = () => ({ tree: id, revision: tree().revision })
  const stage = (root: string, more: Partial<StagedVersion> = {}): Operation => ({
    kind: 'tree-stage',
    ...head(),
    staged: { root, ...copies(2), timestampMs: 1500, allocations: [...'ab'], from: [...'ab'], ...more }
  })
  const switchTo = (root: string, more: Partial<Switch> = {}): Switch => ({
    ...{ kind: 'tree-switch', ...head(), root, bytes: 100, editIds: [], releases: [], isUnlimited: false },
    ...more
  })
  return {
    ...server,
    tree,
    head,
    stage,
    switchTo,
    write: (root: string, more: Partial<Switch> = {}) =>
      server.apply(stage(root, { outer: more.outer }), switchTo(root, more)),
    holders: async (cid: string) => (await server.state.get(cid))?.allocations.join('')
  }
}

describe('the holders of a root', () => {
  it('follow the current root only if it has moved and the leader has not chosen others', async (t) => {
    const { apply, stage, switchTo, write, holders } = await open(t)
    for (const [from, chosen, moved, expected] of [
      ['ab', 'ba', 'ac', 'ac'],
      ['ab', 'ad', 'ac', 'ad'],
      ['ab', 'ab', 'ba', 'ab'],
      ['ab', 'ab', '', 'ab'],
      ['', '', 'ac', '']
    ] as const) {
      await write(A)
      await apply(stage(B, { outer: C, from: [...from], allocations: [...chosen] }))
      await apply(
        { kind: 'reallocate', cid: A, from: [...(await holders(A))!], to: [...moved] },
        switchTo(B, { outer: C })
      )
      assert.deepEqual([await holders(B), await holders(C)], [expected, expected], `${from} ${chosen} ${moved}`)
    }
  })

  it('stay as repair has chosen them for a staged root', async (t) => {
    const { apply, stage, switchTo, write, holders } = await open(t)
    await write(A)
    await apply(stage(B), { kind: 'reallocate', cid: B, from: [...'ab'], to: [...'ad'] }, switchTo(B))
    assert.equal(await holders(B), 'ad')
  })

  it('gain those of a staged version, and lose them when it is cancelled', async (t) => {
    const { apply, stage, head, write, holders, state } = await open(t)
    await write(A)
    for (const from of ['ab', '']) {
      await apply(stage(A, { ...copies(3), allocations: [...'bcd'], from: [...from] }))
      assert.deepEqual([await holders(A), (await state.get(A))?.replicationFactorMin], ['abcd', 3])
      await apply({ kind: 'tree-stage', ...head() })
      assert.deepEqual([await holders(A), (await state.get(A))?.replicationFactorMin], [from || 'abcd', 2])
    }
  })

  it('include those of another claim', async (t) => {
    const { apply, write, holders } = await open(t)
    await apply(claim(A, { ...copies(1), allocations: ['z'] }))
    for (const _time of [1, 2]) await write(A)
    assert.deepEqual(new Set(await holders(A)), new Set('abz'))
  })

  it('are all peers while too few are known, and none for sharded content', async (t) => {
    const { apply, stage, holders } = await open(t)
    for (const [cid, options, chosen, expected] of [
      [A, copies(2), 'a', ''],
      [B, copies(2), 'ab', 'ab'],
      [C, { ...copies(2), type: 'meta-pin', reference: A }, 'ab', ''],
      [D, copies(-1), 'ab', '']
    ] as const) {
      await apply(claim(cid, options), stage(cid, { allocations: [...chosen] }))
      assert.equal(await holders(cid), expected)
    }
    await apply(stage(EMPTY_ROOT, { allocations: ['a'] }))
    assert.equal(await holders(EMPTY_ROOT), 'a')
  })
})

describe('a switch', () => {
  it('needs both staged roots', async (t) => {
    const { attempt, stage, switchTo, tree } = await open(t)
    assert.equal(
      await attempt(stage(A, { outer: B }), switchTo(A), switchTo(A, { outer: C })),
      'TREE_CHANGED,TREE_CHANGED'
    )
    assert.equal(tree().current, undefined)
  })

  it('ends only the upload claims that it lists, and names the successor of each old root', async (t) => {
    const { apply, write, stored, changes } = await open(t)
    await write(A, { outer: B })
    await apply(claim(C, {}, 'upload'), claim(D, {}, 'upload'), claim(EMPTY_ROOT))
    const removed: unknown[] = []
    changes.follow((change) => void (change.type === 'unpin' && removed.push([change.cid, change.successor])))
    await write(C, { outer: D, releases: [C, EMPTY_ROOT] })
    assert.deepEqual(await stored(C, D, EMPTY_ROOT), ['tree:', 'tree: upload', 'operators'])
    await write(A, { releases: [D] })
    assert.deepEqual(removed, [
      [A, C],
      [B, D],
      [C, A],
      [D, A]
    ])
  })

  it('leaves a protected root to the operators, unless another claim keeps all of it', async (t) => {
    const { apply, write, stored } = await open(t)
    await write(A, { outer: B })
    await apply(claim(A, DIRECT, 'mirror:x'), claim(B, {}, 'mirror:x'), protect(A), protect(B))
    await write(C)
    assert.deepEqual(await stored(A, B), ['operators mirror:x', 'mirror:x'])
  })

  it('records the size and the expiry, and keeps the retention period, which needs no revision', async (t) => {
    const { apply, write, tree, state } = await open(t)
    const keep = (keepMs: number | undefined): Operation => ({ kind: 'tree-keep', tree: '', revision: 99, keepMs })
    await apply(keep(1), keep(undefined))
    assert.equal(state.trees().size, 0)
    await apply(keep(7))
    await write(A, { expiresAtMs: 8 })
    assert.partialDeepStrictEqual(tree(), { revision: 1, bytes: 100, expiresAtMs: 8, keepMs: 7 })
    await write(EMPTY_ROOT)
    assert.equal(tree().bytes, 0)
  })
})

describe('the tree of an owner', () => {
  it('needs its owner, and may keep but not raise copies above the limit', async (t) => {
    const { apply, attempt, stage, switchTo } = await open(t, 'a')
    assert.equal(await attempt(stage(A)), 'OWNER_NOT_FOUND')
    await apply(addOwner({ maxCopies: 3 }))
    assert.equal(await attempt(stage(A, copies(1, 4))), 'INVALID_CLAIM')
    await apply(stage(A, copies(3)), switchTo(A), { kind: 'owner-set', owner: 'a', limits: { maxCopies: 1 } })
    assert.deepEqual([await attempt(stage(B, copies(3))), await attempt(stage(B, copies(4)))], ['ok', 'INVALID_CLAIM'])
  })

  it('gets no new claim on a full pin, unlike the tree of the operators', async (t) => {
    const { apply, attempt, stage, write } = await open(t, 'a')
    await apply(addOwner(), ...largeClaims(A, 12))
    await write(A)
    await apply(claim(A, LARGE))
    await write(A)
    await write(B)
    assert.equal(await attempt(stage(A)), 'TOO_MANY_CLAIMS')
    await apply({ ...stage(A), tree: '', revision: 0 } as Operation)
  })

  it('records a leftover at the old outer root if a change frees more than a thousandth of the quota, or 1 MiB', async (t) => {
    for (const [quotaBytes, limit] of [
      [1e7, 1e4],
      [0, 2 ** 20]
    ] as const) {
      const { apply, write, state } = await open(t, 'a')
      const left = async (cid: string) => (await state.owners.content('a', cid))?.left?.bytes
      await apply(addOwner({ quotaBytes }))
      await write(A, { bytes: 3 * limit })
      await write(B, { outer: C, bytes: 2 * limit })
      await write(D, { bytes: 2 * limit, freedBytes: limit + 1 })
      await write(EMPTY_ROOT, { freedBytes: 9 * limit })
      assert.deepEqual(await Promise.all([A, B, C, D].map(left)), [undefined, undefined, limit + 1, 2 * limit])
    }
  })

  it('leaves a leftover when it is removed, even if it is empty', async (t) => {
    const { apply, write, head, state } = await open(t, 'a')
    await apply(addOwner())
    for (const [root, outer, bytes] of [
      [A, B, 100],
      [EMPTY_ROOT, undefined, 1]
    ] as const) {
      await write(root, { outer })
      await apply({ kind: 'tree-remove', ...head() })
      assert.equal((await state.owners.content('a', outer ?? root))?.left?.bytes, bytes)
    }
  })

  it('stays if the removal of its owner is refused, and is otherwise removed with its staged version', async (t) => {
    const { apply, attempt, stage, stored, state } = await open(t, 'a')
    const remove = { kind: 'owner-remove', owner: 'a' } as const
    await apply(addOwner(), stage(A), addName('a/www', B))
    assert.deepEqual([await attempt(remove), await stored(A)], ['OWNER_IN_USE', ['tree:a']])
    await apply({ kind: 'name-remove', id: 'awww' }, remove)
    assert.deepEqual([await stored(A), state.trees().size], [[''], 0])
  })
})
