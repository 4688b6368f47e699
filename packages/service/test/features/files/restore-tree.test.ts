/** Which changes bring a saved tree into the present one. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { EMPTY_FOLDER } from '@quorate/ipfs'
import type { Change } from '../../../src/features/files/change.ts'
import { restoreTree } from '../../../src/features/files/restore-tree.ts'
import { type Content, cidOf, MemoryFolders, pastOf, type SavedContent } from './memory-folders.ts'

const SAVED = { a: 'x' }
const FOLDER = `restored-${cidOf(SAVED).slice(-8)}`
const LATER_MS = 4e12

interface Case {
  readonly present?: Content
  readonly presentPast?: SavedContent[]
  readonly revision?: number
  readonly saved?: Content
  readonly savedPast?: SavedContent[]
  readonly factors?: [number, number]
  readonly keepMs?: number
  readonly failing?: string[]
}

/** `steps` has what was completed, in order. */
function start({
  present = {},
  presentPast,
  revision = 1,
  saved = SAVED,
  savedPast,
  factors = [1, 2],
  keepMs,
  failing
}: Case) {
  const folders = new MemoryFolders()
  const outerOf = (files: Content, past?: SavedContent[]) => past && folders.add({ files, removed: pastOf(past) })
  const [steps, sent] = [[] as string[], [] as Change[]]
  const step = async (name: string): Promise<undefined> => {
    await turn()
    if (failing?.includes(name)) throw new Error(`${name} has failed`)
    steps.push(name)
  }
  const record = { root: folders.add(present), outerRoot: outerOf(present, presentPast), revision }
  const parts = {
    connector: folders.connector,
    copies: { wait: () => step('wait') },
    link: {
      read: async () => ({ ...record, replicationFactorMin: 1, replicationFactorMax: 2 }),
      keep: () => step('keep'),
      claim: () => step('claim').then(() => ({ holders: ['h'], minimum: 1 }))
    },
    send: (change: Change) => step(change.copies ? 'copies' : 'change').then(() => sent.push(change)),
    repair: () => step('repair').then(() => [])
  }
  const cid = outerOf(saved, savedPast) ?? folders.add(saved)
  const copies = { replicationFactorMin: factors[0], replicationFactorMax: factors[1] }
  const restore = (isOuter = savedPast !== undefined) =>
    restoreTree(parts as never, { tree: '', cid, isOuter, copies, keepMs }, new AbortController().signal)
  return { restore, cid, steps, sent }
}

it('replaces only an empty tree, and only after the content has its copies', async () => {
  const { restore, cid, steps, sent } = start({})
  assert.deepEqual(await restore(), { outcome: 'restored', note: '' })
  assert.deepEqual(steps, ['claim', 'wait', 'change'])
  const edits = [{ op: 'put', path: '/', cid, overwrite: 'any', ifCid: EMPTY_FOLDER }]
  assert.deepEqual(sent, [{ isRewrite: true, placed: ['h'], removed: [], edits, releases: [cid] }])
})

it('changes nothing without the copies, or for an outer root without files', async () => {
  const { restore, sent } = start({ failing: ['wait'] })
  await assert.rejects(restore(), /wait has failed/)
  await assert.rejects(restore(true), /not the outer root/)
  assert.deepEqual(sent, [])
})

const places: Record<string, [Case, path: string | undefined]> = {
  'adds nothing for an empty backup': [{ present: { k: 'y' }, saved: {} }, undefined],
  'adds nothing that an earlier restore has added': [{ present: { [FOLDER]: SAVED } }, undefined],
  'adds nothing that an earlier restore has under another name': [{ present: { 'restored-1': SAVED } }, undefined],
  'adds a folder although another folder has the same content': [{ present: { copy: SAVED } }, `/${FOLDER}`],
  'does not replace the changed folder of an earlier restore': [{ present: { [FOLDER]: 'y' } }, `/${FOLDER}-2`]
}
for (const [name, [init, path]] of Object.entries(places))
  it(name, async () => {
    const { restore, cid, sent } = start(init)
    assert.equal((await restore()).outcome, path ? 'restored' : 'present')
    assert.deepEqual(
      sent.map(({ edits }) => edits),
      path ? [[{ op: 'put', path, cid }]] : []
    )
  })

it('gives the saved settings only to a tree that is new or is replaced', async () => {
  const settings: Case = { factors: [2, 2], keepMs: 0 }
  const cases: [Case, string[]][] = [
    [settings, ['copies', 'keep', 'claim']],
    [{ factors: [1, 3] }, ['copies', 'claim']],
    [{ ...settings, saved: {}, revision: 0 }, ['copies', 'keep', 'repair']],
    [{ ...settings, saved: {} }, ['repair']],
    [{ ...settings, present: { k: 'y' } }, ['claim']]
  ]
  for (const [init, expected] of cases) {
    const { restore, steps } = start(init)
    await restore()
    assert.deepEqual(steps.slice(0, expected.length), expected, JSON.stringify(init))
  }
  const { outcome, note } = await start({ ...settings, failing: ['copies', 'keep'] }).restore()
  assert.equal(outcome, 'restored')
  assert.match(note, /copies has failed.*keep has failed/)
})

it('adds the removed files that have not expired, and that the tree lacks', async () => {
  const [equal, shared, lacking] = [LATER_MS, LATER_MS + 1, LATER_MS + 2]
  const both: SavedContent[] = [
    [equal, '/a', 1, 'x'],
    [shared, '/a', 2, 'x']
  ]
  const savedPast: SavedContent[] = [...both, [shared, '/a', 3, 'y'], [lacking, '/a', 4, 'z'], [1000, '/a', 5, 'x']]
  const { restore, sent } = start({ present: SAVED, presentPast: both, savedPast })
  assert.equal((await restore()).outcome, 'restored')
  const removed = [
    { op: 'put', path: `/${lacking}`, cid: cidOf({ '%2Fa': { 4: 'z' } }) },
    { op: 'put', path: `/${shared}/%2Fa/3`, cid: cidOf('y'), parents: true }
  ]
  assert.deepEqual(
    sent.map((change) => [change.edits, change.removed]),
    [[undefined, removed]]
  )
})

it('adds 64 removed files at once, and ends its claim with the last change', async () => {
  const savedPast = Array.from({ length: 128 }, (_, at): SavedContent => [LATER_MS + at, '/a', 1, 'x'])
  const { restore, cid, sent } = start({ savedPast })
  await restore()
  assert.deepEqual(
    sent.map(({ removed, edits, releases }) => [removed!.length, edits?.length, releases]),
    [
      [64, undefined, undefined],
      [64, 1, [cid]]
    ]
  )
})
