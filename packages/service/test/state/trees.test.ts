/** The commands of trees: their claims, quotas and leftovers, and what other commands do with a tree's roots. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import * as fc from 'fast-check'
import { encodeOperation, type Operation } from '../../src/state/log/ops.ts'
import { decodeOperation } from '../../src/state/log/read-op.ts'
import { claimOf, isOfTree, OPERATORS, treeClaimant } from '../../src/state/pins/claims.ts'
import { lineageFor } from '../../src/state/pins/marks.ts'
import { cidToBytes } from '../../src/state/pins/pin-codec.ts'
import { openPinsetState, type PinsetState } from '../../src/state/pinset-state.ts'
import { REMEMBERED_SYNCS } from '../../src/state/trees/last-syncs.ts'
import {
  EMPTY_ROOT,
  rootsOf,
  type StagedVersion,
  treeIn,
  wasApplied,
  withEdits
} from '../../src/state/trees/stored-tree.ts'
import type { TreeOperation } from '../../src/state/trees/tree-ops.ts'
import { collect, commands, temporaryFolder, testCid, testPin } from './fixtures.ts'
import { CIDS, DIRECT, drawMoves, NO_LIMITS, OWNERS, readContents } from './owner-fixtures.ts'

type Switch = Extract<TreeOperation, { kind: 'tree-switch' }>

const [one, two, three] = CIDS as [string, string, string]
const scope = { claimant: OPERATORS } as const
const removal = { removedAtMs: 1000, keptUntilMs: 9000, by: 'x' }
const copies = (count: number) => ({ replicationFactorMin: count, replicationFactorMax: count })

const stage = (tree: string, revision: number, root: string, more: Partial<StagedVersion> = {}): TreeOperation => ({
  kind: 'tree-stage',
  tree,
  revision,
  staged: { root, ...copies(2), timestampMs: 1000, allocations: ['a', 'b'], from: ['a', 'b'], ...more }
})

const switchTo = (tree: string, revision: number, root: string, more: Partial<Switch> = {}): Switch => ({
  ...{ kind: 'tree-switch', tree, revision, root, bytes: 100 },
  ...{ editIds: [`edit ${revision}`], releases: [], isUnlimited: false, ...more }
})

async function open(t: TestContext) {
  // Hooks run in the order in which they were added, and the state must close before its folder is deleted.
  t.after(() => state.close())
  const state = await openPinsetState({ folder: await temporaryFolder(t) })
  const apply = async (...some: readonly Operation[]): Promise<string> => {
    const index = state.appliedIndex()
    const results = await state.apply(commands(index + 1, some), index + some.length)
    return results.map((result) => (result.ok ? 'ok' : result.code)).join()
  }
  const write = (tree: string, root: string, more: Partial<Switch> = {}): Promise<string> => {
    const { revision } = treeIn(state.trees(), tree)
    return apply(stage(tree, revision, root, { outer: more.outer }), switchTo(tree, revision, root, more))
  }
  const addOwner = (limits = {}) =>
    apply(
      { kind: 'owner-create', owner: 'a', limits: { ...NO_LIMITS, ...limits }, createdMs: 5 },
      { kind: 'owner-sweep', owner: 'a', swept: [] }
    )
  const pinned = async () => (await collect(state.list())).map(({ cid }) => cid).sort()
  return { state, apply, write, addOwner, pinned }
}

it('refuses a command of a tree that is cut off, longer or invalid, and any other command for its claims', () => {
  const kindOf = (bytes: Uint8Array): string => decodeOperation(bytes).kind
  const valid = [stage('a', 3, one, { outer: two }), switchTo('', 3, one, { releases: [two], expiresAtMs: 7 })]
  for (const operation of [...valid, { kind: 'tree-remove', tree: 'a', revision: 1 } as const]) {
    const bytes = encodeOperation(operation)
    assert.deepEqual(encodeOperation(decodeOperation(bytes) as TreeOperation), bytes)
    for (let length = 0; length < bytes.length; length++) assert.equal(kindOf(bytes.subarray(0, length)), 'error')
    assert.equal(kindOf(Buffer.concat([bytes, Buffer.of(0)])), 'error')
  }
  const invalid: Operation[] = [
    stage('No/name', 0, one),
    stage('', 0, one, { outer: one }),
    stage('', 0, one, copies(0)),
    switchTo('', 0, one, { editIds: Array<string>(257).fill('x') }),
    { kind: 'unpin', cid: one, scope: { claimant: 'tree:' } },
    { kind: 'pin', pin: testPin(1), scope: { ...scope, replaces: 'tree:' } }
  ]
  for (const operation of invalid) assert.equal(kindOf(encodeOperation(operation)), 'error')
})

it('switches only to the staged roots of the same revision, and leaves no trace of old roots', async (t) => {
  const { state, apply, write, pinned } = await open(t)
  assert.equal(await write('', one), 'ok,ok')
  const refused = await apply(stage('', 0, two), switchTo('', 1, two), stage('', 1, two), switchTo('', 1, three))
  assert.equal(refused, 'TREE_CHANGED,TREE_CHANGED,ok,TREE_CHANGED')
  await apply({ kind: 'tree-stage', tree: '', revision: 1 })
  assert.deepEqual(await pinned(), [one])
  await write('', two, { outer: three })
  assert.deepEqual([await pinned(), await collect(state.trashPages())], [[two, three].sort(), []])
  assert.equal((await state.latestRoot(lineageFor('', true)))?.cid, three)
  assert.deepEqual(
    ['edit 1', 'edit 2'].map((id) => wasApplied(treeIn(state.trees(), ''), id, 0)),
    [true, false]
  )
})

it('says when it no longer knows whether an edit was applied', () => {
  const ids = Array.from({ length: 512 }, (_id, at) => `${at}`)
  const tree = { ...treeIn(new Map(), ''), edits: withEdits(withEdits(new Uint8Array(0), ['first'], 1), ids, 2) }
  assert.deepEqual([wasApplied(tree, 'first', 0), wasApplied(tree, 'other', 2)], [undefined, false])
})

it('keeps the root whatever happens to a snapshot, and a protected snapshot when the tree moves on', async (t) => {
  const { state, apply, write, pinned } = await open(t)
  await write('', one)
  const unpin = { kind: 'unpin', cid: one, scope, removal } as const
  const replace = { kind: 'replace', old: one, successor: two, pin: testPin(2), scope } as const
  assert.equal(await apply(unpin, { kind: 'unpin', cid: one }, replace), 'PIN_NEEDED,PIN_NEEDED,PIN_NEEDED')
  await apply({ kind: 'pin', pin: testPin(1, { ...DIRECT, ...copies(1), allocations: ['a'] }), scope })
  assert.equal(await apply(unpin, { kind: 'batch', pins: [], unpins: [cidToBytes(one)], scope }), 'ok,ok')
  const { mode, allocations } = (await state.get(one))!
  assert.deepEqual([mode, allocations], ['recursive', ['a', 'b']])
  await apply({ kind: 'protect', cid: one, protected: true })
  assert.equal(await write('', two), 'ok,ok')
  assert.deepEqual(await pinned(), [one, two].sort())
  assert.deepEqual(claimOf(await state.claims(one), OPERATORS)?.metadata, {})
})

it('follows a move of the current root, and changes the copies only at the switch', async (t) => {
  const { state, apply, write } = await open(t)
  const holders = async (cid: string) => (await state.get(cid))!.allocations.join('')
  await write('', one)
  await apply(
    stage('', 1, two),
    { kind: 'reallocate', cid: one, from: ['a', 'b'], to: ['a', 'c'] },
    switchTo('', 1, two)
  )
  assert.equal(await holders(two), 'ac')
  const fewer = stage('', 2, two, { ...copies(1), allocations: ['c'], from: ['a', 'c'] })
  await apply(fewer, stage('', 2, two, { ...copies(-1), allocations: [], from: ['a', 'c'] }))
  assert.equal(await holders(two), '')
  await apply(fewer)
  assert.equal(await holders(two), 'ac')
  await apply(switchTo('', 2, two))
  assert.equal(await holders(two), 'c')
})

it('judges the quota after the uploads have ended, and never refuses a removal', async (t) => {
  const { state, apply, write, addOwner } = await open(t)
  await addOwner({ quotaBytes: 150, maxCopies: 2 })
  const upload = { pin: testPin(3, { expireAtMs: 9000 }), bytes: 100, isUnpinned: true }
  await apply({ kind: 'owner-claim', owner: 'a', claims: [upload], isUnlimited: false })
  assert.equal(await write('a', one, { bytes: 151, releases: [three] }), 'ok,OVER_QUOTA')
  assert.equal(state.owners.all.get('a')!.unpinned, 1)
  assert.equal(await write('a', one, { bytes: 140, releases: [three, three] }), 'ok,ok')
  const { bytes, unpinned, leftovers } = state.owners.all.get('a')!
  assert.deepEqual([bytes, unpinned, leftovers], [140, 0, 0])
  assert.equal(
    await apply(stage('a', 1, two, copies(3)), stage('a', 1, two, copies(-1))),
    'INVALID_CLAIM,INVALID_CLAIM'
  )
  await apply({ kind: 'owner-set', owner: 'a', limits: { quotaBytes: 10, maxCopies: 1 } })
  assert.equal(await write('a', two, { bytes: 130 }), 'ok,ok')
  assert.equal(await write('a', one, { bytes: 135, isUnlimited: true }), 'ok,ok')
})

it('records only large removals as leftovers, and removes an owner only without files', async (t) => {
  const { state, apply, write, addOwner, pinned } = await open(t)
  const left = () => [state.owners.all.get('a')!.leftoverBytes, state.owners.all.get('a')!.abandoned]
  await addOwner({ quotaBytes: 1e6 })
  await write('a', one, { bytes: 5000 })
  await write('a', two, { bytes: 5000, freedBytes: 900 })
  assert.deepEqual(left(), [0, 0])
  assert.equal(await apply({ kind: 'owner-remove', owner: 'a' }), 'OWNER_IN_USE')
  await write('a', EMPTY_ROOT)
  assert.deepEqual(left(), [5000, 0])
  const swept = [{ cid: two, index: (await state.owners.content('a', two))!.left!.index, remains: false }]
  assert.equal(await apply({ kind: 'owner-sweep', owner: 'a', swept }, { kind: 'owner-remove', owner: 'a' }), 'ok,ok')
  assert.deepEqual([await pinned(), state.trees().size], [[], 0])
})

it('cancels staged versions at an erasure, and never stages the erased CID', async (t) => {
  const { apply, write, pinned } = await open(t)
  await write('', one)
  await apply(stage('', 1, two))
  const denial = { cid: three, path: '', reason: '', by: 'admin', deniedAtMs: 1000 }
  const erase = { kind: 'erase', erased: three, endings: [{ cid: one }], isComplete: true, isRepeat: false } as const
  await apply({ kind: 'erase-begin', denial, endings: [] }, erase)
  assert.equal(await apply(switchTo('', 1, two), stage('', 1, three)), 'TREE_CHANGED,CONTENT_ERASED')
  assert.deepEqual(await pinned(), [one])
})

it('has exactly the claims of its versions after any commands, in any batches and after a snapshot', async (t) => {
  const cid = fc.constantFrom(...CIDS)
  const edits = fc.record({ tree: fc.constantFrom('', ...OWNERS), root: cid, release: cid, kind: fc.nat(7) })
  const summary = async (state: PinsetState) => [state.digest(), await readContents(state), new Map(state.trees())]
  for (let seed = 1; seed <= 4; seed++) {
    const [{ state, apply }, batched, restored] = [await open(t), await open(t), await open(t)]
    const log: Operation[] = OWNERS.map((owner) => ({ kind: 'owner-create', owner, limits: NO_LIMITS, createdMs: 5 }))
    await apply(...log)
    const drawn = await fc.sample(edits, { seed, numRuns: 100 })
    for (const [at, move] of (await drawMoves(seed, drawn.length)).entries()) {
      const { tree, root, release, kind } = drawn[at]!
      const { revision, staged } = treeIn(state.trees(), tree)
      let own = stage(tree, revision, root, { outer: kind === 1 ? testCid(7) : undefined })
      if (kind === 0) own = { kind: 'tree-remove', tree, revision }
      else if (staged && kind > 2)
        own = switchTo(tree, revision, staged.root, { outer: staged.outer, releases: [release], bytes: kind * 2e6 })
      for (const operation of [own, move(await readContents(state))].flatMap((each) => each ?? [])) {
        log.push(operation)
        await apply(operation)
      }
      const { pins, owned } = await readContents(state)
      const found = [...pins.values()].flatMap(({ claims }) => claims.filter(isOfTree))
      const wanted = [...state.trees().values()].flatMap(({ id, current, staged }) =>
        [...new Set([...rootsOf(current), ...rootsOf(staged)])].map((each) => `${treeClaimant(id)} ${each}`)
      )
      assert.deepEqual(found.map(({ claimant, pin }) => `${claimant} ${pin.cid}`).sort(), wanted.sort())
      assert.equal(state.count(), pins.size)
      for (const { name, bytes, supersededBytes } of state.owners.all.values()) {
        const sizes = owned.flatMap((each) => (each.owner === name ? each.bytes - (each.newer?.sharedBytes ?? 0) : []))
        assert.equal(
          bytes + supersededBytes,
          sizes.reduce((sum, size) => sum + size, treeIn(state.trees(), name).bytes)
        )
      }
    }
    while (log.length > 0) await batched.apply(...log.splice(0, 7))
    const snapshot = await state.snapshot()
    await restored.state.restore(snapshot.index, snapshot.chunks(t.signal))
    await snapshot.close()
    assert.deepEqual(await summary(batched.state), await summary(state))
    assert.deepEqual((await summary(restored.state)).slice(0, 2), (await summary(state)).slice(0, 2))
    assert.deepEqual([...restored.state.trees().keys()].sort(), [...state.trees().keys()].sort())
  }
})

it('records the last syncs with the switch, up to a limit, for each tree, and until the tree is removed', async (t) => {
  const [{ state, apply, write, addOwner }, restored] = [await open(t), await open(t)]
  const sync = (destination: string, job: string) => ({ destination, result: 'result', job })
  const jobs = (from: PinsetState, tree: string, ...paths: string[]) =>
    Array.fromAsync(paths, async (path) => (await from.lastSync(tree, path))?.job)
  await addOwner({ quotaBytes: 150 })
  await write('', one, { syncs: [sync('x', 'operator')] })
  await write('a', one, { syncs: [sync('x', 'first'), sync('y', 'first')] })
  await write('a', two, { syncs: [sync('x', 'second')] })
  assert.notEqual(await write('a', three, { bytes: 200, syncs: [sync('x', 'over the quota')] }), 'ok,ok')
  await write('a', one)
  const snapshot = await state.snapshot()
  await restored.state.restore(snapshot.index, snapshot.chunks(t.signal))
  await snapshot.close()
  assert.deepEqual(await jobs(restored.state, 'a', 'x', 'y', 'z'), ['second', 'first', undefined])

  const many = Array.from({ length: REMEMBERED_SYNCS.owner - 1 }, (_, at) => sync(String(at), 'many'))
  await write('a', two, { syncs: many })
  assert.deepEqual(await jobs(state, 'a', 'x', 'y', '0'), ['second', undefined, 'many'])
  assert.equal(await write('a', one, { syncs: [sync('x', 'é'.repeat(65))] }), 'ok,MALFORMED')
  assert.equal(await apply({ kind: 'tree-remove', tree: 'a', revision: treeIn(state.trees(), 'a').revision }), 'ok')
  assert.deepEqual(
    [await jobs(state, 'a', 'x'), await jobs(state, '', 'x', '0')],
    [[undefined], ['operator', undefined]]
  )
})

it('keeps the list of purged files across changes and a snapshot, until the tree is removed', async (t) => {
  const [{ state, apply, write }, restored] = [await open(t), await open(t)]
  const purged = new Uint8Array(24).fill(7)
  await write('', one)
  const record = (revision: number) => ({ kind: 'tree-purged', tree: '', revision, purged }) as const
  assert.equal(await apply(record(0), record(1)), 'TREE_CHANGED,ok')
  await write('', two)
  const snapshot = await state.snapshot()
  await restored.state.restore(snapshot.index, snapshot.chunks(t.signal))
  await snapshot.close()
  assert.deepEqual(Buffer.from((await restored.state.purgedFrom(''))!), Buffer.from(purged))
  await apply({ kind: 'tree-remove', tree: '', revision: 2 })
  assert.equal(await state.purgedFrom(''), undefined)
})
