import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { EMPTY_FOLDER, type TreeEdit } from '@quorate/ipfs'
import { builtInBytes, parseCid } from '@quorate/ipfs/dag'
import { TreeEditor } from '@quorate/ipfs/edit'
import { block } from '../../../../ipfs/test/blocks.ts'
import {
  decodePurgedFiles,
  entriesOfPurge,
  isPurgedBy,
  type PurgedEntry,
  purgedIn,
  withPurged
} from '../../../src/features/files/purged-files.ts'
import { MAX_PURGED_BYTES } from '../../../src/state/trees/stored-tree.ts'

const { signal } = new AbortController()
const blocks = new Map<string, Uint8Array>()
const read = async (cid: string) =>
  builtInBytes(parseCid(cid)) ?? blocks.get(cid) ?? Promise.reject(new Error(`no block ${cid}`))

type Files = Readonly<Record<string, string>>

/** Builds a tree from paths and their content. */
async function treeOf(files: Files): Promise<TreeEditor> {
  const editor = new TreeEditor(EMPTY_FOLDER, { read, signal })
  for (const [path, text] of Object.entries(files)) {
    const { cid, bytes } = block(Buffer.from(text))
    blocks.set(cid, bytes)
    await editor.apply([{ op: 'put', path, cid, parents: true } satisfies TreeEdit])
  }
  await editor.linkAt('/')
  for (const { cid, bytes } of editor.finish().blocks) blocks.set(cid, bytes)
  return editor
}

/** What a rollback to `older` leaves out, after `path` was removed from `before` and purged from `after`. */
async function leftOut(older: Files, before: Files, path: string, after: Files, removedAtMs = 2): Promise<string[]> {
  const cidAt = async (files: Files, at: string) => (await (await treeOf(files)).linkAt(at))?.cid
  const version = { path, removedAtMs, cid: (await cidAt(before, path))!, live: await cidAt(after, path) }
  const purged = decodePurgedFiles(withPurged(undefined, await entriesOfPurge(read, [version], signal)))
  assert.ok(isPurgedBy(purged)({ ...version, untilMs: 9 }))
  assert.ok(!isPurgedBy(purged)({ ...version, removedAtMs: removedAtMs + 1, untilMs: 9 }))
  return (await purgedIn(read, { root: (await cidAt(older, '/'))!, timestampMs: 1 }, purged, signal)).sort()
}

const many = (count: number): Files =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`/d/${at}`, `${at}`]))

describe('a rollback leaves out', () => {
  const cases: Record<string, [Parameters<typeof leftOut>, string[]]> = {
    'a purged file, but not its copy': [[{ '/a': 'x', '/b': 'x' }, { '/a': 'x' }, '/a', {}], ['/a']],
    'an earlier form of a purged file': [[{ '/a': 'x', '/b': 'y' }, { '/a': 'xx' }, '/a', { '/a': 'z' }], ['/a']],
    'a file that was moved into a purged folder': [[{ '/a': 'x', '/b': 'y' }, { '/t/u/a': 'x' }, '/t', {}], ['/a']],
    'a purged folder, but not its copy': [
      [{ '/d/a': 'x', '/e/a': 'x' }, { '/e/a': 'x' }, '/e', {}],
      ['/e', '/e/a']
    ],
    'nothing that was moved out of a purged folder': [
      [{ '/d/a': 'x', '/d/b': 'y' }, { '/d/a': 'x' }, '/d', { '/b': 'y' }],
      ['/d/a']
    ],
    'only the changed files of a folder that a sync has replaced': [
      [
        { '/d/a': 'x', '/d/s/b': 'y', '/d/s/c': 'z' },
        { '/d/a': 'x', '/d/s/b': 'y', '/d/s/c': 'z' },
        '/d',
        { '/d/a': 'x', '/d/s/b': 'y' }
      ],
      ['/d/s/c']
    ],
    'nothing for a version that was removed before': [[{ '/a': 'new' }, { '/a': 'old' }, '/a', { '/a': 'new' }, 1], []],
    'no other empty file': [[{ '/a': '' }, { '/b': '' }, '/b', {}], []],
    'a large purged folder as a whole': [[{ '/d/0': '0', '/e': 'x' }, many(1001), '/d', {}], ['/d']]
  }
  for (const [name, [steps, expected]] of Object.entries(cases))
    it(name, async () => assert.deepEqual(await leftOut(...steps), expected))
})

describe('the list of purged files', () => {
  it('records a version whose blocks are lost by its path', async () => {
    const { cid: root } = (await (await treeOf({ '/d/a': 'x' })).linkAt('/'))!
    const version = { path: '/d', cid: block(Buffer.from('lost')).cid, removedAtMs: 2, live: undefined }
    const purged = decodePurgedFiles(withPurged(undefined, await entriesOfPurge(read, [version], signal)))
    assert.deepEqual(await purgedIn(read, { root, timestampMs: 1 }, purged, signal), ['/d'])
  })

  it('stays within its limit, and says up to when it has forgotten removals', () => {
    const entries = Array.from({ length: 10_000 }, (_, at): PurgedEntry => [at, 0, 10_000 - at])
    const bytes = withPurged(withPurged(undefined, entries.slice(5000)), entries.slice(0, 5000))
    assert.ok(bytes.length <= MAX_PURGED_BYTES)
    const purged = decodePurgedFiles(bytes)
    assert.deepEqual(purged.entries, entries.slice(0, 10_000 - purged.forgottenMs))
    assert.ok(isPurgedBy(purged)({ path: '/any', cid: '', removedAtMs: purged.forgottenMs, untilMs: 0 }))
  })
})
